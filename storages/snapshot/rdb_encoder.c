/* rdb_encoder.c: see rdb_encoder.h. */
#include "storages/snapshot/rdb_encoder.h"

#include "base/memory.h"
#include "storages/snapshot/rdb_file.h"

struct rdb_encoder {
    struct rdb_output *output;
    struct rdb_reorder *parked;
    struct bytes fragments;   /* those that have not been begun */
    struct rdb_replay replay; /* of the present one */
    struct rdb_order due;     /* the early ones before this are being taken */
    bool is_taking;
};

struct rdb_encoder *rdb_encoder_create(bool compress, const struct rdb_spill *spill) {
    struct rdb_encoder *encoder = memory_allocate_zeroed(sizeof(*encoder));
    encoder->output = rdb_output_create(compress);
    if (spill != NULL && spill->memory_max / 4 > RDB_LONG)
        encoder->output->compress_max = spill->memory_max / 4;
    encoder->parked = rdb_reorder_create(spill);
    return encoder;
}

void rdb_encoder_destroy(struct rdb_encoder *encoder) {
    if (encoder == NULL) return;
    rdb_output_destroy(encoder->output);
    rdb_reorder_destroy(encoder->parked);
    memory_release(encoder);
}

void rdb_encoder_feed(struct rdb_encoder *encoder, struct bytes fragments) {
    CHECK(encoder->fragments.size == 0);
    encoder->fragments = fragments;
}

static void begin_fragment(struct rdb_encoder *encoder) {
    struct rdb_fragment fragment;
    memcpy(&fragment, encoder->fragments.data, sizeof(fragment));
    struct bytes parts =
        bytes_of(encoder->fragments.data + sizeof(fragment), fragment.size - sizeof(fragment));
    encoder->fragments = bytes_slice(encoder->fragments, fragment.size, SIZE_MAX);
    if (fragment.kind == RDB_FRAGMENT_NOW)
        encoder->replay = (struct rdb_replay){parts, 0};
    else if (fragment.kind == RDB_FRAGMENT_EARLY)
        rdb_reorder_put(encoder->parked, fragment.order, parts);
    encoder->due = fragment.order;
    encoder->is_taking = fragment.kind == RDB_FRAGMENT_DUE;
}

/* False if nothing was left. */
static bool go_on(struct rdb_encoder *encoder) {
    if (rdb_replay(encoder->output, &encoder->replay)) return true;
    if (encoder->is_taking) {
        struct bytes parts;
        encoder->is_taking = rdb_reorder_take(encoder->parked, encoder->due, &parts);
        if (encoder->is_taking) encoder->replay = (struct rdb_replay){parts, 0};
    } else {
        if (encoder->fragments.size == 0) return false;
        begin_fragment(encoder);
    }
    return true;
}

bool rdb_encoder_next(struct rdb_encoder *encoder, struct buffer *out, size_t bytes_max) {
    size_t start = out->size;
    bool more = true;
    rdb_begin_piece(encoder->output, out);
    while (more && out->size - start < bytes_max)
        more = go_on(encoder);
    rdb_end_piece(encoder->output);
    return more;
}

struct rdb_encoder_figures rdb_encoder_figures(const struct rdb_encoder *encoder) {
    return (struct rdb_encoder_figures){
        .keys = encoder->output->keys,
        .bytes = encoder->output->bytes,
        .digest = encoder->output->file_digest,
        .spilled_bytes = rdb_reorder_spilled(encoder->parked),
        .parked_bytes = rdb_reorder_memory(encoder->parked),
        .failed = rdb_reorder_failed(encoder->parked),
    };
}
