// The operations of wasm_simd128.h that kernels.c uses, for a module without SIMD. The compiler
// computes each lane alone, in the same order, so both modules return the same bits.
typedef float v128_t __attribute__((vector_size(16), aligned(1)));

#define wasm_f32x4_splat(x) ((v128_t){x, x, x, x})
#define wasm_f32x4_add(a, b) ((a) + (b))
#define wasm_f32x4_sub(a, b) ((a) - (b))
#define wasm_f32x4_mul(a, b) ((a) * (b))
#define wasm_f32x4_extract_lane(a, lane) ((a)[lane])
#define wasm_v128_load(address) (*(const v128_t *)(address))
#define wasm_v128_load32_zero(address) ((v128_t){*(address), 0, 0, 0})
