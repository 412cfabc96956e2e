/* images.c: a table beside a list in the order of use. An image's bytes are its spans, and then
 * their lines. */
#include "src/lua/vm/images.h"

#include "base/memory.h"
#include "base/table.h"

struct images {
    struct table *table;
    struct image *newest, *oldest;
    uint64_t size;
};

enum { LINE = 64 };
_Static_assert(sizeof(struct image) % LINE == 0, "the padding completes a cache line");

struct span {
    uint32_t first, count; /* lines */
};

static uint64_t size_of_spans(uint32_t count) {
    return (count * sizeof(struct span) + LINE - 1) & ~(uint64_t)(LINE - 1);
}

static const char *lines_of(const struct image *image) {
    return image->bytes + size_of_spans(image->span_count);
}

/* The rest of a free block is as arbitrary as the memory above the heap's top. */
static void omit_free_block(void *is_kept, uint64_t begin, uint64_t end) {
    uint64_t first = (begin + LINE - 1) / LINE, last = end / LINE;
    if (first < last) memset((bool *)is_kept + first, false, last - first);
}

/* Returns a flag for each line, and one more that is false. The caller releases them. */
static bool *choose_lines(const struct heap *heap, uint64_t begin, uint64_t size,
                          const struct image *base) {
    bool *is_kept = memory_allocate_zeroed(size / LINE + 1);
    memset(is_kept + begin / LINE, true, (size - begin) / LINE);
    if (base == NULL) return is_kept;
    const char *original = lines_of(base);
    for (uint64_t at = 0; at < base->size; at += LINE)
        is_kept[at / LINE] = memcmp((const char *)heap + at, original + at, LINE) != 0;
    heap_visit_unused(heap, omit_free_block, is_kept);
    return is_kept;
}

struct image *image_create(const struct heap *heap, uint64_t begin, uint64_t size,
                           const struct image *base) {
    CHECK(size % LINE == 0 && begin <= size && (base == NULL || base->size <= begin));
    bool *is_kept = choose_lines(heap, begin, size, base);
    uint32_t line_count = (uint32_t)(size / LINE), kept_count = 0, span_count = 0;
    for (uint32_t line = 0; line < line_count; line++) {
        kept_count += is_kept[line];
        span_count += is_kept[line] & !is_kept[line + 1];
    }
    uint64_t held = size_of_spans(span_count) + (uint64_t)kept_count * LINE;
    struct image *image = memory_allocate(sizeof(*image) + held);
    *image = (struct image){.size = size, .held = held, .span_count = span_count};
    struct span *spans = (struct span *)(void *)image->bytes;
    char *to = image->bytes + size_of_spans(span_count);
    for (uint32_t i = 0, line = 0; i < span_count; i++) {
        while (!is_kept[line])
            line++;
        uint32_t first = line;
        while (is_kept[line])
            line++;
        spans[i] = (struct span){first, line - first};
        memcpy(to, (const char *)heap + (size_t)first * LINE, (size_t)spans[i].count * LINE);
        to += (size_t)spans[i].count * LINE;
    }
    memory_release(is_kept);
    return image;
}

void image_restore(const struct image *image, const struct image *base, struct heap *heap) {
    const struct span *spans = (const struct span *)(const void *)image->bytes;
    const char *from = lines_of(image);
    if (image != base) memcpy(heap, lines_of(base), base->size);
    for (uint32_t i = 0; i < image->span_count; i++) {
        memcpy((char *)heap + (size_t)spans[i].first * LINE, from, (size_t)spans[i].count * LINE);
        from += (size_t)spans[i].count * LINE;
    }
}

static struct bytes name_of(const void *entry) {
    const struct image *image = entry;
    return bytes_of(image->name, sizeof(image->name));
}

struct images *images_create(void) {
    struct images *images = memory_allocate_zeroed(sizeof(*images));
    images->table = table_create(name_of, 0);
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
}

uint64_t images_size(const struct images *images) {
    return images->size;
}
