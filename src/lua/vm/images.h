/* images.h: copies of a region's used part, found by name: those that were used last are kept.
 *
 * A program's heap begins like the base image, and the compiler leaves many free blocks after it.
 * So an image holds only the lines of 64 bytes that differ from the base and are in use. Between
 * the base and the program may be an unused gap.
 *
 * Ownership: images_add() takes the image over; what images_find() lends is valid until the next
 * call that adds or drops an image. */
#pragma once

#include "base/bytes.h"
#include "base/sha1.h"
#include "src/lua/vm/heap.h"

struct image {
    struct image *newer, *older; /* of those that are kept */
    char name[SHA1_TEXT_SIZE];
    uint64_t size;       /* of the part of the region that it restores */
    uint64_t held;       /* bytes of it that are held */
    uint32_t span_count; /* of the sequences of lines that it holds */
    /* Puts `bytes` at the start of a cache line when jemalloc allocates the image. Other
     * allocators align less, so the type must not require that alignment. */
    char padding[52];
    _Alignas(16) char bytes[];
};

/* Of the first `size` bytes there, a multiple of 64; released by whoever has it, or by
 * images_add(). `base`: what the region began as, up to the gap that ends at `begin`; NULL for the
 * base itself, which has none. */
struct image *image_create(const struct heap *heap, uint64_t begin, uint64_t size,
                           const struct image *base);
/* The region becomes what it was. */
void image_restore(const struct image *image, const struct image *base, struct heap *heap);

struct images; /* Opaque. */

struct images *images_create(void);
void images_destroy(struct images *images);                                /* NULL is allowed. */
const struct image *images_find(struct images *images, struct bytes name); /* or NULL */
/* Its name must not be there. */
void images_add(struct images *images, struct bytes name, struct image *image);
void images_remove(struct images *images, struct bytes name); /* if it is there */
/* Drops the least recently used images until at most `size` bytes are left. */
void images_shrink(struct images *images, uint64_t size);
void images_clear(struct images *images);
uint64_t images_size(const struct images *images);
