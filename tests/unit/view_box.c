/* view_box.c: see view_box.h. */
#include "tests/unit/view_box.h"

#include <criterion/criterion.h>

#include "base/memory.h"
#include "storages/keyspace/state.h"
#include "storages/keyspace/storages.h"
#include "storages/snapshot/rdb_write.h"

struct view_box {
    struct view *view;
    struct rdb_encoder *encoder;
    struct buffer piece, wanted, got, disk;
    struct view_figures figures;
    uint64_t digest;
};

static bool write_disk(void *context, uint64_t offset, struct bytes bytes) {
    struct buffer *disk = context;
    cr_assert_eq(offset, disk->size);
    buffer_append_bytes(disk, bytes);
    return true;
}

static bool read_disk(void *context, uint64_t offset, char *into, size_t size) {
    const struct buffer *disk = context;
    cr_assert_leq(offset + size, disk->size);
    memcpy(into, disk->data + offset, size);
    return true;
}

struct view_box *view_box_begin(struct storages *storages, bool compress, size_t memory_max) {
    struct view_box *box = memory_allocate_zeroed(sizeof(*box));
    struct rdb_pair pair = {BYTES("raft-index"), BYTES("17")};
    struct rdb_write_options options = {.redis_version = BYTES("7.0.15"),
                                        .created_s = 1700000000,
                                        .used_memory = 77,
                                        .compress = compress,
                                        .pairs = &pair,
                                        .pair_count = 1};
    struct rdb_writer *writer = rdb_writer_create(storages, &options);
    while (!rdb_writer_next(writer, &box->wanted, 1 << 16))
        continue;
    rdb_writer_destroy(writer);
    struct rdb_spill spill = {write_disk, read_disk, &box->disk, memory_max};
    box->encoder = rdb_encoder_create(compress, memory_max > 0 ? &spill : NULL);
    box->digest = storages_digest(storages);
    box->view = view_begin(storages, &options);
    return box;
}

static void compare(const struct view_box *box) {
    size_t at = 0;
    while (at < box->wanted.size && at < box->got.size && box->wanted.data[at] == box->got.data[at])
        at++;
    cr_assert(at == box->wanted.size && at == box->got.size,
              "the view's file differs at byte %zu: %zu bytes, not %zu", at, box->got.size,
              box->wanted.size);
    cr_assert_eq(rdb_encoder_figures(box->encoder).digest, box->digest);
}

bool view_box_step(struct view_box *box, size_t bytes) {
    bool last = view_take(box->view, bytes, &box->piece);
    rdb_encoder_feed(box->encoder, buffer_bytes(&box->piece));
    while (rdb_encoder_next(box->encoder, &box->got, 1 + bytes))
        continue;
    box->figures = view_figures(box->view);
    if (!last) return false;
    view_end(box->view);
    box->view = NULL;
    compare(box);
    return true;
}

void view_box_destroy(struct view_box *box) {
    if (box == NULL) return;
    view_end(box->view);
    rdb_encoder_destroy(box->encoder);
    struct buffer *buffers[] = {&box->piece, &box->wanted, &box->got, &box->disk};
    for (size_t i = 0; i < COUNT_OF(buffers); i++)
        buffer_clear(buffers[i]);
    memory_release(box);
}

struct view_figures view_box_figures(const struct view_box *box) {
    return box->figures;
}

struct rdb_encoder_figures view_box_encoder(const struct view_box *box) {
    return rdb_encoder_figures(box->encoder);
}
