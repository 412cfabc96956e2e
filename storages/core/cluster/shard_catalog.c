/* shard_catalog.c: see shard_catalog.h. Changing a limit needs a feature level. */
#include "storages/core/cluster/shard_catalog.h"

#include "storages/core/command/levels.h"

enum {
    REQUEST_KEPT_MS = 10 * 1000, /* longer than its client waits */
    QUEUED_BYTES_MAX = 16 << 20, /* a request of any size is accepted below this */
};

/* --- the stored form -------------------------------------------------------------------------- */

void catalog_head_clear(struct catalog_head *head) {
    buffer_clear(&head->goal);
    buffer_clear(&head->receipts);
    buffer_clear(&head->births);
    buffer_clear(&head->repeats);
    *head = (struct catalog_head){0};
}

void catalog_head_put(const struct catalog_head *head, struct buffer *out) {
    catalog_version_put(head->version, out);
    catalog_version_put(head->content, out);
    catalog_version_put(head->first, out);
    buffer_append_u64(out, head->first_hash);
    wire_put_u8(out, head->is_unified);
    buffer_append_u64(out, head->modules_counter);
    wire_put_sized(out, buffer_bytes(&head->goal));
    wire_put_sized(out, buffer_bytes(&head->receipts));
    wire_put_sized(out, buffer_bytes(&head->births));
    wire_put_sized(out, buffer_bytes(&head->repeats));
}

static void take_notes(struct wire *wire, struct buffer *list) {
    struct bytes rest = wire_sized(wire);
    buffer_append_bytes(list, rest);
    for (struct catalog_note note; catalog_note_next(&rest, &note);)
        continue;
    wire_require(wire, rest.size == 0);
}

void catalog_head_take(struct wire *wire, struct catalog_head *head) {
    head->version = catalog_version_take(wire);
    head->content = catalog_version_take(wire);
    head->first = catalog_version_take(wire);
    head->first_hash = wire_u64(wire);
    head->is_unified = wire_u8(wire) != 0;
    head->modules_counter = wire_u64(wire);
    buffer_append_bytes(&head->goal, wire_sized(wire));
    take_notes(wire, &head->receipts);
    take_notes(wire, &head->births);
    take_notes(wire, &head->repeats);
}

void shard_catalog_clear(struct shard_catalog *catalog) {
    catalog_head_clear(&catalog->head);
    shard_catalog_forget_requests(catalog);
}

bool shard_catalog_is_used(const struct shard_catalog *catalog) {
    return catalog_version_is_set(catalog->head.version) || catalog->last_serial != 0;
}

void shard_catalog_put(const struct shard_catalog *catalog, struct buffer *out) {
    catalog_head_put(&catalog->head, out);
    buffer_append_u64(out, catalog->last_serial);
    buffer_append_u32(out, catalog->request_count);
    for (uint32_t i = 0; i < catalog->request_count; i++) {
        const struct catalog_request *request = &catalog->requests[i];
        buffer_append_u64(out, request->serial);
        buffer_append_u64(out, (uint64_t)request->queued_ms);
        wire_put_u8(out, request->is_answered);
        wire_put_sized(out, buffer_bytes(&request->bytes));
    }
}

void shard_catalog_take(struct wire *wire, struct shard_catalog *catalog) {
    catalog_head_take(wire, &catalog->head);
    catalog->last_serial = wire_u64(wire);
    uint32_t count = wire_u32(wire);
    wire_require(wire, count <= CATALOG_REQUESTS_MAX);
    while (!wire->is_malformed && catalog->request_count < count) {
        struct catalog_request *request = &catalog->requests[catalog->request_count++];
        request->serial = wire_u64(wire);
        request->queued_ms = (int64_t)wire_u64(wire);
        request->is_answered = wire_u8(wire) != 0;
        buffer_append_bytes(&request->bytes, wire_sized(wire));
        wire_require(wire, request->queued_ms >= 0);
    }
}

/* --- other shards ----------------------------------------------------------------------------- */

bool catalog_is_apart(const struct catalog_head *head, const struct shard_status *status) {
    if (!status->is_known || catalog_version_is_set(status->catalog_content)) return false;
    if (status->level < LEVEL_OF_CATALOG) return true;
    bool is_equal = status->catalog_hash != 0 && status->catalog_hash == head->first_hash;
    return !head->is_unified && !is_equal;
}

bool catalog_is_lacked(const struct catalog_head *head, const struct shard_status *status,
                       struct catalog_version content) {
    return !catalog_is_apart(head, status) &&
           catalog_version_compare(status->catalog_content, content) < 0;
}

/* --- notes ------------------------------------------------------------------------------------ */

void catalog_note_append(struct buffer *list, struct catalog_note note) {
    wire_put_sized(list, note.key);
    buffer_append_u64(list, note.number);
    wire_put_sized(list, note.text);
}

bool catalog_note_next(struct bytes *rest, struct catalog_note *note) {
    struct wire wire = {.rest = *rest};
    note->key = wire_sized(&wire);
    note->number = wire_u64(&wire);
    note->text = wire_sized(&wire);
    if (!wire.is_malformed) *rest = wire.rest;
    return !wire.is_malformed;
}

void catalog_notes_remove(struct buffer *list,
                          bool (*is_removed)(const struct catalog_note *note, const void *context),
                          const void *context) {
    struct buffer kept = {0};
    struct bytes rest = buffer_bytes(list);
    for (struct catalog_note note; catalog_note_next(&rest, &note);)
        if (!is_removed(&note, context)) catalog_note_append(&kept, note);
    buffer_clear(list);
    *list = kept;
}

void catalog_notes_trim(struct buffer *list, size_t size) {
    struct bytes rest = buffer_bytes(list);
    for (struct catalog_note note; rest.size > size && catalog_note_next(&rest, &note);)
        continue;
    if (rest.size < list->size) buffer_consume(list, list->size - rest.size);
}

/* --- requests --------------------------------------------------------------------------------- */

uint64_t catalog_last_receipt(const struct catalog_head *head, struct bytes shard) {
    uint64_t last = 0;
    struct bytes rest = buffer_bytes(&head->receipts);
    for (struct catalog_note receipt; catalog_note_next(&rest, &receipt);)
        if (bytes_equal(receipt.key, shard) && receipt.number > last) last = receipt.number;
    return last;
}

static void forget_oldest(struct shard_catalog *catalog) {
    buffer_clear(&catalog->requests[0].bytes);
    catalog->request_count--;
    memmove(catalog->requests, catalog->requests + 1,
            catalog->request_count * sizeof(struct catalog_request));
}

void shard_catalog_forget_requests(struct shard_catalog *catalog) {
    while (catalog->request_count > 0)
        buffer_clear(&catalog->requests[--catalog->request_count].bytes);
}

uint64_t shard_catalog_enqueue(struct shard_catalog *catalog, struct bytes command,
                               int64_t now_ms) {
    const struct catalog_request *oldest = &catalog->requests[0];
    while (catalog->request_count > 0 && now_ms - oldest->queued_ms >= REQUEST_KEPT_MS)
        forget_oldest(catalog);
    if (catalog->request_count == CATALOG_REQUESTS_MAX && oldest->is_answered)
        forget_oldest(catalog);
    size_t queued_bytes = 0;
    for (uint32_t i = 0; i < catalog->request_count; i++)
        queued_bytes += catalog->requests[i].bytes.size;
    if (catalog->request_count == CATALOG_REQUESTS_MAX || queued_bytes >= QUEUED_BYTES_MAX)
        return 0;
    struct catalog_request *request = &catalog->requests[catalog->request_count++];
    *request = (struct catalog_request){.serial = ++catalog->last_serial, .queued_ms = now_ms};
    buffer_append_bytes(&request->bytes, command);
    return request->serial;
}

static uint32_t position_of(const struct shard_catalog *catalog, uint64_t serial) {
    uint32_t position = 0;
    while (position < catalog->request_count && catalog->requests[position].serial != serial)
        position++;
    return position;
}

const struct catalog_request *shard_catalog_find(const struct shard_catalog *catalog,
                                                 uint64_t serial) {
    uint32_t position = position_of(catalog, serial);
    return position < catalog->request_count ? &catalog->requests[position] : NULL;
}

void shard_catalog_collect_replies(struct shard_catalog *catalog, struct bytes shard) {
    struct bytes rest = buffer_bytes(&catalog->head.receipts);
    for (struct catalog_note receipt; catalog_note_next(&rest, &receipt);) {
        if (!bytes_equal(receipt.key, shard)) continue;
        /* A group that left its cluster and joined again has the same id. */
        if (receipt.number > catalog->last_serial) catalog->last_serial = receipt.number;
        uint32_t position = position_of(catalog, receipt.number);
        if (position == catalog->request_count) continue;
        struct catalog_request *request = &catalog->requests[position];
        request->is_answered = true;
        buffer_clear(&request->bytes);
        buffer_append_bytes(&request->bytes, receipt.text);
    }
}
