// Distances between vectors, with WebAssembly SIMD. The arguments need no alignment.
#include <wasm_simd128.h>

#define EXPORT(name) __attribute__((export_name(name)))

typedef float unaligned_float __attribute__((aligned(1)));

static inline v128_t product(v128_t a, v128_t b) { return wasm_f32x4_mul(a, b); }

static inline v128_t squared_difference(v128_t a, v128_t b) {
  v128_t difference = wasm_f32x4_sub(a, b);
  return wasm_f32x4_mul(difference, difference);
}

// The sum of `term` over all components. Two partial sums let the additions overlap.
static inline __attribute__((always_inline)) float
sum_of(v128_t (*term)(v128_t, v128_t), const unaligned_float *a, const unaligned_float *b, int count) {
  v128_t even = wasm_f32x4_splat(0), odd = even;
  int at = 0;
  for (; at + 8 <= count; at += 8) {
    even = wasm_f32x4_add(even, term(wasm_v128_load(a + at), wasm_v128_load(b + at)));
    odd = wasm_f32x4_add(odd, term(wasm_v128_load(a + at + 4), wasm_v128_load(b + at + 4)));
  }
  for (; at < count; at++) {
    even = wasm_f32x4_add(even, term(wasm_v128_load32_zero(a + at), wasm_v128_load32_zero(b + at)));
  }
  v128_t sums = wasm_f32x4_add(even, odd);
  return wasm_f32x4_extract_lane(sums, 0) + wasm_f32x4_extract_lane(sums, 1) +
         wasm_f32x4_extract_lane(sums, 2) + wasm_f32x4_extract_lane(sums, 3);
}

EXPORT("dot") float dot(const unaligned_float *a, const unaligned_float *b, int count) {
  return sum_of(product, a, b, count);
}

EXPORT("squaredDistance")
float squared_distance(const unaligned_float *a, const unaligned_float *b, int count) {
  return sum_of(squared_difference, a, b, count);
}

// The number of different bits. `bytes` is a multiple of 16, and at most 32,768.
EXPORT("hamming") int hamming(const char *a, const char *b, int bytes) {
  v128_t sums = wasm_i16x8_splat(0);
  for (int at = 0; at < bytes; at += 16) {
    v128_t ones = wasm_i8x16_popcnt(wasm_v128_xor(wasm_v128_load(a + at), wasm_v128_load(b + at)));
    sums = wasm_i16x8_add(sums, wasm_u16x8_extadd_pairwise_u8x16(ones));
  }
  sums = wasm_u32x4_extadd_pairwise_u16x8(sums);
  return wasm_i32x4_extract_lane(sums, 0) + wasm_i32x4_extract_lane(sums, 1) +
         wasm_i32x4_extract_lane(sums, 2) + wasm_i32x4_extract_lane(sums, 3);
}
