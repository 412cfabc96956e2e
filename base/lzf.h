/* lzf.h: the LZF compression of strings in Redis's RDB files (format: Marc Lehmann's LibLZF).
 *
 * A head byte below 32 announces 1 to 32 literal bytes. Any other is a copy of what was put out
 * before: its upper three bits are the length less 2 (7: another byte adds to it), its lower five
 * and a last byte how far back, less 1. So a copy is 3 to 264 bytes from at most 8192 bytes back.
 *
 * Pure: the output depends on the input alone (LibLZF's own also on what its stack held). */
#pragma once

#include "base/bytes.h"

enum { LZF_HASH_BITS = 13 };
#define LZF_INPUT_MAX ((size_t)1 << 30)
/* No compressed byte stands for more than this many: a bound on what a given size can claim. */
enum { LZF_RATIO_MAX = 88 };
/* Bytes: how far back a copy can reach, and the most input that one step takes. */
enum { LZF_DISTANCE_MAX = 1 << 13, LZF_STEP_MAX = 33 };

/* What the compressor reuses from call to call; 32 KiB. A zeroed one is ready too. */
struct lzf {
    uint32_t base; /* places up to this are of earlier inputs */
    uint32_t places[1 << LZF_HASH_BITS];
};

/* Costs nothing: the first call clears the places. */
void lzf_init(struct lzf *lzf);

/* Compresses into at most out_max bytes; returns how many, or 0 if it would take more. Requires
 * in.size <= LZF_INPUT_MAX. */
size_t lzf_compress(struct lzf *lzf, struct bytes in, char *out, size_t out_max);

/* Exactly out_size bytes; false if the input is no compressed form of that many. */
bool lzf_decompress(struct bytes in, char *out, size_t out_size) MUST_USE;
/* Continues after the first *done bytes of `out`, and advances *in and *done. It stops before a
 * step that is cut off or does not fit. False if a copy reaches back too far. */
bool lzf_decompress_some(struct bytes *in, char *out, size_t *done, size_t out_size) MUST_USE;
