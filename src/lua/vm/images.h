/* images.h: copies of a region's used part, found by name: those that were used last are kept.
 *
 * Most of what a program's image has stands in the base image too. So it holds only the lines of 64
 * bytes that differ there, and all that lies behind. Between the two may be a gap, which is
 * nobody's.
 *
 * Ownership: images_add() takes the image over; what images_find() lends is valid until the next
 * call that adds or drops an image. */
#pragma once

#include "base/bytes.h"
#include "base/sha1.h"

struct image {
    struct image *newer, *older; /* of those that are kept */
    char name[SHA1_TEXT_SIZE];
    uint64_t begin, size; /* of what lies behind the base: its offsets in the region */
    uint64_t held;        /* bytes of it that are held */
    uint32_t line_count;  /* of those that differ from the base */
    /* Puts `bytes` at the start of a cache line when jemalloc allocates the image. Other
     * allocators align less, so the type must not require that alignment. */
    char padding[44];
    _Alignas(16) char bytes[];
};

/* Of the first `size` bytes there, a multiple of 64; released by whoever has it, or by
 * images_add(). `base`: what the region began as, up to the gap that ends at `begin`; NULL for the
 * base itself, which has none. */
struct image *image_create(const void *region, uint64_t begin, uint64_t size,
                           const struct image *base);
/* The region becomes what it was. */
void image_restore(const struct image *image, const struct image *base, void *region);

struct images; /* Opaque. */

struct images *images_create(uint64_t size_max); /* bytes, of all together */
void images_destroy(struct images *images);      /* NULL is allowed. */
const struct image *images_find(struct images *images, struct bytes name); /* or NULL */
/* Its name must not be there. */
void images_add(struct images *images, struct bytes name, struct image *image);
void images_remove(struct images *images, struct bytes name); /* if it is there */
/* Drops the least recently used images until at most `size` bytes are left. */
void images_shrink(struct images *images, uint64_t size);
void images_clear(struct images *images);
uint64_t images_size(const struct images *images);
