/* rdb_file.c: see rdb_file.h. What enters the digest or the checksum is a part of its own, so that
 * it is counted where the file is written. */
#include "storages/snapshot/rdb_file.h"

#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/core/rdb/rdb_long_packed.h"
#include "storages/core/subscribers/emitter_internal.h"

/* The value put out last is complete: it enters the file's digest. */
static void end_value(struct rdb_output *output) {
    if (!output->in_value) return;
    uint64_t digest = hash_chain(output->key_digest, output->digest);
    output->file_digest = hash_chain(output->file_digest, digest);
    output->in_value = false;
}

/* --- databases -------------------------------------------------------------------------------- */

struct database_head {
    uint64_t db, keys, with_deadline;
};

static bool database_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct database_head head;
    memcpy(&head, bytes.data, sizeof(head));
    end_value(output);
    output->file_digest = hash_chain(output->file_digest, head.keys);
    if (head.keys == 0) return true;
    rdb_put_byte(output, RDB_SELECT);
    rdb_put_length(output, head.db);
    rdb_put_byte(output, RDB_RESIZE);
    rdb_put_length(output, head.keys);
    rdb_put_length(output, head.with_deadline);
    return true;
}

void rdb_put_database(struct rdb_output *output, uint8_t db, uint32_t keys,
                      uint64_t with_deadline) {
    struct database_head head = {db, keys, with_deadline};
    rdb_put_part(output, database_part, bytes_of(&head, sizeof(head)), &(uint64_t){0});
}

char rdb_form_letter(const struct item *item) {
    char letter = 0;
    int64_t integer;
    if (item_type_of(item) == ITEM_RECORD && !(item->flags & ITEM_INTEGER)) {
        if (item->flags & ITEM_RAW)
            letter = 'R';
        else if (item_text(item).size < NUMBER_TEXT_MAX &&
                 number_parse_i64(item_text(item), &integer))
            letter = 'T';
    }
    if (!item_deadline(item).is_date) return letter;
    return letter == 0 ? 'D' : (char)(letter | 0x20);
}

struct form {
    uint32_t distance, letter;
};

/* A snapshot records the letters of changed keys early, so they come here in any order. */
static bool form_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct form form;
    memcpy(&form, bytes.data, sizeof(form));
    struct buffer *forms = &output->forms;
    if (forms->size == 0) memset(buffer_reserve(forms, RDB_FORMS_KEYS), 0, RDB_FORMS_KEYS);
    forms->size = RDB_FORMS_KEYS;
    forms->data[form.distance] = (char)form.letter;
    return true;
}

void rdb_add_form(struct rdb_output *output, char letter, uint32_t distance) {
    struct form form = {distance, (uint32_t)letter};
    if (letter != 0) rdb_put_part(output, form_part, bytes_of(&form, sizeof(form)), &(uint64_t){0});
}

static bool forms_part(struct rdb_output *output, struct bytes nothing, uint64_t *at) {
    (void)nothing;
    (void)at;
    struct buffer *forms = &output->forms, *text = &output->scratch;
    text->size = 0;
    for (size_t i = 0; i < forms->size; i++)
        if (forms->data[i] != 0) buffer_append_format(text, "%c%zu ", forms->data[i], i);
    if (text->size > 0) rdb_put_aux(output, BYTES(RDB_AUX_FORMS), buffer_bytes(text));
    forms->size = 0;
    return true;
}

void rdb_put_forms(struct rdb_output *output) {
    rdb_put_part(output, forms_part, (struct bytes){0}, &(uint64_t){0});
}

/* Followed by the key's bytes. */
struct key_head {
    uint64_t digest;
    int64_t deadline_ms; /* as it stands in the file */
    uint32_t has_deadline, type;
};

static bool key_head_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct key_head head;
    memcpy(&head, bytes.data, sizeof(head));
    end_value(output);
    output->key_digest = head.digest;
    output->digest = 0;
    output->in_value = true;
    output->keys++;
    if (head.has_deadline) {
        rdb_put_byte(output, RDB_DEADLINE_MS);
        rdb_put_raw(output, &head.deadline_ms, sizeof(head.deadline_ms));
    }
    rdb_put_byte(output, head.type);
    return true;
}

static bool key_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)key_head_part(output, bytes, at);
    rdb_put_string(output, bytes_slice(bytes, sizeof(struct key_head), bytes.size));
    return true;
}

void rdb_put_key(const struct storages *storages, struct rdb_output *output,
                 const struct item *item) {
    const struct rdb_codec *codec = rdb_codec_of(storages, item_type_of(item));
    uint32_t size = rdb_packed_size(codec, item);
    /* An intset has its size in its own header. */
    if (UNLIKELY(size > RDB_LONG) && codec->type != ITEM_SET && output->is_snapshot)
        rdb_put_packed_size(output, size);
    if (UNLIKELY(item_stamp(item) != 0))
        rdb_put_aux_number(output, RDB_AUX_STAMP, item_stamp(item));
    struct deadline deadline = item_deadline(item);
    int64_t offset_ms = deadline.is_date ? 0 : output->offset_ms;
    struct key_head head = {
        .digest = keyspace_key_digest(item),
        .deadline_ms = (int64_t)((uint64_t)deadline.at_ms + (uint64_t)offset_ms),
        .has_deadline = (item->flags & ITEM_DEADLINE) != 0,
        .type = codec->form_of(rdb_value_of(item)),
    };
    struct bytes name = item_key_span(item);
    if (LIKELY(name.size <= RDB_LONG)) {
        rdb_put_two(output, key_part, bytes_of(&head, sizeof(head)), name);
        return;
    }
    rdb_put_part(output, key_head_part, bytes_of(&head, sizeof(head)), &(uint64_t){0});
    rdb_put_string(output, name);
}

/* --- the end ---------------------------------------------------------------------------------- */

struct rdb_tail rdb_tail(const struct storages *storages) {
    return (struct rdb_tail){waiters_digest(storages->waiters), emitter_digest(storages->emitter)};
}

static void add_to_sum(struct rdb_output *output) {
    struct bytes all = buffer_bytes(output->out), more = bytes_slice(all, output->summed, all.size);
    crc64_add(&output->crc, more);
    output->bytes += more.size;
    output->summed = all.size;
}

static bool end_part(struct rdb_output *output, struct bytes bytes, uint64_t *at) {
    (void)at;
    struct rdb_tail tail;
    memcpy(&tail, bytes.data, sizeof(tail));
    end_value(output);
    output->file_digest = storages_digest_tail(output->file_digest, tail.waiters, tail.emitter);
    rdb_put_aux_digest(output, RDB_AUX_DIGEST, output->file_digest);
    rdb_put_byte(output, RDB_EOF);
    add_to_sum(output);
    uint64_t sum = output->crc.sum;
    rdb_put_raw(output, &sum, sizeof(sum));
    return true;
}

void rdb_put_end(struct rdb_output *output, struct rdb_tail tail) {
    rdb_put_part(output, end_part, bytes_of(&tail, sizeof(tail)), &(uint64_t){0});
}

/* --- pieces ----------------------------------------------------------------------------------- */

void rdb_begin_piece(struct rdb_output *output, struct buffer *out) {
    output->out = out;
    output->summed = out->size;
}

void rdb_end_piece(struct rdb_output *output) {
    add_to_sum(output);
    output->out = NULL;
}
