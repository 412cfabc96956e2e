/* fuzz_rdb_transcode.c: a snapshot that is rewritten for a Valkey replica. The result must not
 * depend on how the file is split into pieces. */
#include "base/buffer.h"
#include "storages/core/effects/effects_state.h"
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

static enum error transcode(struct files *files) {
    struct rdb_pipe pipe = {read_piece, write_piece, files};
    return rdb_transcode_for_valkey(&pipe, &(struct effects_state){0});
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct files whole = {bytes_of(data, size), SIZE_MAX}, split = {whole.input, 7};
    enum error error = transcode(&whole);
    CHECK(transcode(&split) == error);
    if (error == ERROR_NONE)
        CHECK(bytes_equal(buffer_bytes(&whole.output), buffer_bytes(&split.output)));
    buffer_clear(&whole.output);
    buffer_clear(&split.output);
    return 0;
}
