/* rdb_text.c: see rdb_text.h. */
#include "storages/rdb/rdb_text.h"

#include "base/hash.h"
#include "storages/keyspace/item.h"

enum text_kind { TEXT_STRING, TEXT_RAW_STRING, TEXT_ELEMENT, TEXT_BLOB };

struct head {
    uint64_t size, kind;
};

static uint64_t hash_seed(const struct rdb_output *output) {
    if (output->text_kind == TEXT_ELEMENT) return 0;
    return item_text_seed(output->text_kind == TEXT_RAW_STRING);
}

/* A string is a whole value, so its hash is the digest. */
static void add_to_digest(struct rdb_output *output, uint64_t hash) {
    if (output->text_kind == TEXT_BLOB) return;
    output->digest = output->text_kind == TEXT_ELEMENT ? hash_chain(output->digest, hash) : hash;
}

static bool begin_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct head head;
    memcpy(&head, bytes.data, sizeof(head));
    output->text.size = 0;
    output->text_size = output->text_left = head.size;
    output->text_kind = (uint8_t)head.kind;
    if (head.size <= output->compress_max) return true;
    rdb_put_length(output, head.size);
    output->text_hash = hash_stream_begin(hash_seed(output));
    return true;
}

static void begin(struct rdb_output *output, struct head head) {
    rdb_put_part(output, begin_part, bytes_of(&head, sizeof(head)), &(uint64_t){0});
}

void rdb_begin_text(struct rdb_output *output, uint64_t size, bool is_raw) {
    begin(output, (struct head){size, is_raw ? TEXT_RAW_STRING : TEXT_STRING});
}

void rdb_begin_element(struct rdb_output *output, uint64_t size) {
    begin(output, (struct head){size, TEXT_ELEMENT});
}

void rdb_begin_blob(struct rdb_output *output, uint64_t size) {
    begin(output, (struct head){size, TEXT_BLOB});
}

static bool piece_part(struct rdb_output *output, struct bytes piece, uint64_t *at) {
    (void)at;
    CHECK(piece.size <= output->text_left);
    output->text_left -= piece.size;
    if (output->text_size > output->compress_max) {
        hash_stream_add(output->text_hash, piece);
        rdb_put_raw(output, piece.data, piece.size);
        if (output->text_left > 0) return true;
        add_to_digest(output, hash_stream_end(output->text_hash));
        output->text_hash = NULL;
        return true;
    }
    buffer_append_bytes(&output->text, piece);
    if (output->text_left > 0) return true;
    add_to_digest(output, hash_bytes(buffer_bytes(&output->text), hash_seed(output)));
    rdb_put_string(output, buffer_bytes(&output->text)); /* lent until the next one begins */
    return true;
}

static bool text_step(struct rdb_output *output, struct bytes text, void *cursor) {
    size_t *done = cursor;
    struct bytes piece = bytes_slice(text, *done, RDB_PIECE);
    rdb_put_text(output, piece);
    *done += piece.size;
    return *done == text.size;
}

void rdb_put_text(struct rdb_output *output, struct bytes piece) {
    if (UNLIKELY(piece.size > RDB_LONG) && output->records)
        rdb_lend(output, text_step, piece, sizeof(size_t));
    else
        rdb_put_part(output, piece_part, piece, &(uint64_t){0});
}
