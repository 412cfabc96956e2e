/* rdb_text.c: see rdb_text.h. */
#include "storages/rdb/rdb_text.h"

#include "base/hash.h"
#include "storages/keyspace/item.h"

struct head {
    uint64_t size, is_raw;
};

static bool begin_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct head head;
    memcpy(&head, bytes.data, sizeof(head));
    output->text.size = 0;
    output->text_size = output->text_left = head.size;
    output->text_is_raw = head.is_raw;
    if (head.size <= RDB_COMPRESS_MAX) return true;
    rdb_put_length(output, head.size);
    output->text_hash = hash_stream_begin(item_text_seed(head.is_raw));
    return true;
}

void rdb_begin_text(struct rdb_output *output, uint64_t size, bool is_raw) {
    struct head head = {size, is_raw};
    rdb_put_part(output, begin_part, bytes_of(&head, sizeof(head)), &(uint64_t){0});
}

static bool piece_part(struct rdb_output *output, struct bytes piece, uint64_t *at) {
    (void)at;
    CHECK(piece.size <= output->text_left);
    output->text_left -= piece.size;
    if (output->text_size > RDB_COMPRESS_MAX) {
        hash_stream_add(output->text_hash, piece);
        rdb_put_raw(output, piece.data, piece.size);
        if (output->text_left > 0) return true;
        output->digest = hash_stream_end(output->text_hash);
        output->text_hash = NULL;
        return true;
    }
    buffer_append_bytes(&output->text, piece);
    if (output->text_left > 0) return true;
    output->digest = item_text_digest(buffer_bytes(&output->text), output->text_is_raw);
    rdb_put_string(output, buffer_bytes(&output->text)); /* lent until the next one begins */
    return true;
}

void rdb_put_text(struct rdb_output *output, struct bytes piece) {
    rdb_put_part(output, piece_part, piece, &(uint64_t){0});
}
