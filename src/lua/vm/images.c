/* images.c: a table beside a list in the order of use. An image's bytes are the numbers of the
 * lines that differ from the base, these lines, and what lies behind the base. */
#include "src/lua/vm/images.h"

#include "base/memory.h"
#include "base/table.h"

struct images {
    struct table *table;
    struct image *newest, *oldest;
    uint64_t size, size_max;
};

enum { LINE = 64 };
_Static_assert(sizeof(struct image) % LINE == 0, "the padding completes a cache line");

static uint32_t count_changed(const char *region, const struct image *base) {
    uint32_t count = 0;
    for (uint64_t at = 0; at < base->size; at += LINE)
        count += memcmp(region + at, base->bytes + at, LINE) != 0;
    return count;
}

static uint64_t size_of_numbers(uint32_t count) {
    return (count * sizeof(uint32_t) + LINE - 1) & ~(uint64_t)(LINE - 1);
}

struct image *image_create(const void *region, uint64_t begin, uint64_t size,
                           const struct image *base) {
    CHECK(size % LINE == 0 && begin <= size && (base == NULL || base->size <= begin));
    const char *from = region;
    uint32_t count = base == NULL ? 0 : count_changed(from, base);
    uint64_t shared = base == NULL ? 0 : base->size;
    uint64_t held = size_of_numbers(count) + (uint64_t)count * LINE + size - begin;
    struct image *image = memory_allocate(sizeof(*image) + held);
    *image = (struct image){.begin = begin, .size = size, .held = held, .line_count = count};
    uint32_t *numbers = (uint32_t *)(void *)image->bytes;
    char *to = image->bytes + size_of_numbers(count);
    for (uint64_t at = 0; at < shared; at += LINE) {
        if (memcmp(from + at, base->bytes + at, LINE) == 0) continue;
        *numbers++ = (uint32_t)(at / LINE);
        memcpy(to, from + at, LINE);
        to += LINE;
    }
    memcpy(to, from + begin, size - begin);
    return image;
}

void image_restore(const struct image *image, const struct image *base, void *region) {
    char *to = region;
    const uint32_t *numbers = (const uint32_t *)(const void *)image->bytes;
    const char *from = image->bytes + size_of_numbers(image->line_count);
    if (image != base) memcpy(to, base->bytes, base->size);
    for (uint32_t i = 0; i < image->line_count; i++, from += LINE)
        memcpy(to + (uint64_t)numbers[i] * LINE, from, LINE);
    memcpy(to + image->begin, from, image->size - image->begin);
}

static struct bytes name_of(const void *entry) {
    const struct image *image = entry;
    return bytes_of(image->name, sizeof(image->name));
}

struct images *images_create(uint64_t size_max) {
    struct images *images = memory_allocate_zeroed(sizeof(*images));
    images->table = table_create(name_of, 0);
    images->size_max = size_max;
    return images;
}

static void unlink_image(struct images *images, struct image *image) {
    *(image->newer == NULL ? &images->newest : &image->newer->older) = image->older;
    *(image->older == NULL ? &images->oldest : &image->older->newer) = image->newer;
}

static void link_newest(struct images *images, struct image *image) {
    image->newer = NULL;
    image->older = images->newest;
    *(images->newest == NULL ? &images->oldest : &images->newest->newer) = image;
    images->newest = image;
}

static void drop(struct images *images, struct image *image) {
    unlink_image(images, image);
    table_remove(images->table, table_find(images->table, name_of(image)));
    images->size -= image->held;
    memory_release(image);
}

void images_remove(struct images *images, struct bytes name) {
    struct image *image = table_get(images->table, name);
    if (image != NULL) drop(images, image);
}

void images_shrink(struct images *images, uint64_t size) {
    while (images->size > size)
        drop(images, images->oldest);
}

void images_clear(struct images *images) {
    while (images->oldest != NULL)
        drop(images, images->oldest);
}

void images_destroy(struct images *images) {
    if (images == NULL) return;
    images_clear(images);
    table_destroy(images->table);
    memory_release(images);
}

const struct image *images_find(struct images *images, struct bytes name) {
    struct image *image = images->newest; /* most likely */
    if (image != NULL && bytes_equal(name, name_of(image))) return image;
    image = table_get(images->table, name);
    if (image != NULL) {
        unlink_image(images, image);
        link_newest(images, image);
    }
    return image;
}

void images_add(struct images *images, struct bytes name, struct image *image) {
    CHECK(name.size == sizeof(image->name));
    memcpy(image->name, name.data, name.size);
    (void)table_add(images->table, image);
    link_newest(images, image);
    images->size += image->held;
    /* The new one stays, however large it is. */
    while (images->size > images->size_max && images->oldest != image)
        drop(images, images->oldest);
}

uint64_t images_size(const struct images *images) {
    return images->size;
}
