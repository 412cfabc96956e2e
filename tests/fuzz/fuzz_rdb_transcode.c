/* fuzz_rdb_transcode.c: a snapshot that is rewritten for a Valkey or Redis replica. The result must
 * not depend on how the file is split into pieces. */
#include "base/buffer.h"
#include "storages/core/effects/effects_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/snapshot/rdb_outline.h"
#include "storages/snapshot/rdb_transcode.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct files {
    struct bytes input;
    size_t piece_size;
    struct buffer output;
};

static bool read_piece(void *context, struct bytes *piece) {
    struct files *files = context;
    *piece = bytes_slice(files->input, 0, files->piece_size);
    files->input = bytes_slice(files->input, piece->size, SIZE_MAX);
    return piece->size > 0;
}

static bool write_piece(void *context, struct bytes piece) {
    buffer_append_bytes(&((struct files *)context)->output, piece);
    return true;
}

static enum error transcode(struct files *files, bool links) {
    struct rdb_pipe pipe = {read_piece, write_piece, files};
    if (!links) return rdb_transcode_for_valkey(&pipe, &(struct effects_state){0});
    struct rdb_linking linking = {.storages = storages_create(1), .memory_max = 1 << 24};
    enum error error = rdb_transcode_for_redis(&pipe, &(struct rdb_outline){0}, &linking);
    storages_destroy(linking.storages);
    return error;
}

static void compare_splits(struct bytes input, bool links) {
    struct files whole = {input, SIZE_MAX}, split = {whole.input, 7};
    enum error error = transcode(&whole, links), of_split = transcode(&split, links);
    /* The memory for a string is checked only if it spans two pieces. */
    CHECK(of_split == error || (links && (of_split == ERROR_FULL || error == ERROR_FULL)));
    if (error == ERROR_NONE && of_split == ERROR_NONE)
        CHECK(bytes_equal(buffer_bytes(&whole.output), buffer_bytes(&split.output)));
    buffer_clear(&whole.output);
    buffer_clear(&split.output);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    compare_splits(bytes_of(data, size), false);
    compare_splits(bytes_of(data, size), true);
    return 0;
}
