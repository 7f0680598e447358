// Distances between vectors, with WebAssembly SIMD or without. The arguments need no alignment.
#ifdef __wasm_simd128__
#include <wasm_simd128.h>
#else
#include "scalar_lanes.h"
#endif

#define EXPORT(name) __attribute__((export_name(name)))

typedef float unaligned_float __attribute__((aligned(1)));
typedef unsigned long long unaligned_word __attribute__((aligned(1)));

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

// What `bounds` compares codes with. With the norm n of a code and the cosine c for its number of
// different bits, the bound is base + square * n * n - (product * n + cosine) * c.
typedef struct {
  double base, square, product, cosine;
  // The number of bits, a multiple of 128.
  double bits;
  // The bits, and then a cosine as a float for each number from 0 to `bits`.
  unsigned long long words[];
} Query;

// Finds the codes of a block (see code_blocks.ts) whose bound is at most `limit`. Writes the offset
// of the id and the bound of each, and returns their number.
EXPORT("bounds")
int bounds(const Query *query, const unsigned char *block, int bytes, double limit, double *found) {
  int words = (int)query->bits / 64, count = 0;
  const float *cosines = (const float *)(query->words + words);
  for (const unsigned char *end = block + bytes; block < end; block += 5 + 8 * words) {
    const unaligned_word *code = (const unaligned_word *)(block + 5);
    unsigned long long different = 0;
    // On x86, SIMD has no instruction that counts bits.
#pragma clang loop vectorize(disable)
    for (int at = 0; at < words; at += 2) {
      different += __builtin_popcountll(query->words[at] ^ code[at]);
      different += __builtin_popcountll(query->words[at + 1] ^ code[at + 1]);
    }
    double norm = *(const unaligned_float *)(block + 1);
    double bound = query->base + query->square * norm * norm -
                   (query->product * norm + query->cosine) * cosines[different];
    if (!(bound <= limit)) continue;
    found[2 * count] = block[0];
    found[2 * count++ + 1] = bound;
  }
  return count;
}
