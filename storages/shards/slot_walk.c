/* slot_walk.c: see slot_walk.h. */
#include "storages/shards/slot_walk.h"

#include "base/number.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/scan.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/slots/slot_index.h"
#include "storages/generic/slot_keys.h"

/* --- cursors ---------------------------------------------------------------------------------- */

/* A cursor has 53 bits, so that it survives as a double. From the top: the slot, the attempt, the
 * end of the slot's epoch, and the position as an exponent and a mantissa. */
enum {
    MANTISSA_BITS = 18,
    EXPONENT_BITS = 4,
    EPOCH_BITS = 15,
    ATTEMPT_BITS = 2,
    EPOCH_SHIFT = MANTISSA_BITS + EXPONENT_BITS,
    ATTEMPT_SHIFT = EPOCH_SHIFT + EPOCH_BITS,
    SLOT_SHIFT = ATTEMPT_SHIFT + ATTEMPT_BITS,
};

struct cursor {
    uint32_t slot;
    /* 1, plus the number of times that the scan of the slot has begun again. It is never 0, unlike
     * these bits in the cursor of a single group (scan.c). */
    uint32_t attempt;
    uint32_t epoch;    /* of the slot, plus the stamp of the database (stamps.h) */
    uint32_t position; /* the slot's keys below it are still to come; 0: all of them */
};

static uint32_t low_bits(uint64_t value, unsigned bits) {
    return (uint32_t)(value & ((UINT64_C(1) << bits) - 1));
}

static unsigned exponent_of(uint32_t position) {
    unsigned exponent = 0;
    while (position >> exponent >> MANTISSA_BITS != 0)
        exponent++;
    return exponent;
}

/* The highest position up to this one that a cursor can hold. */
static uint32_t round_position(uint32_t position) {
    unsigned exponent = exponent_of(position);
    return position >> exponent << exponent;
}

static uint64_t encode_cursor(struct cursor cursor) {
    if (cursor.slot == SLOT_COUNT) return 0;
    unsigned exponent = exponent_of(cursor.position);
    return (uint64_t)cursor.slot << SLOT_SHIFT | (uint64_t)cursor.attempt << ATTEMPT_SHIFT |
           (uint64_t)low_bits(cursor.epoch, EPOCH_BITS) << EPOCH_SHIFT | exponent << MANTISSA_BITS |
           cursor.position >> exponent;
}

static struct cursor cursor_at(uint32_t slot) {
    return (struct cursor){.slot = slot, .attempt = 1};
}

/* A foreign cursor, such as one from before the group became a shard, begins the scan again. */
static struct cursor decode_cursor(uint64_t value) {
    uint32_t attempt = low_bits(value >> ATTEMPT_SHIFT, ATTEMPT_BITS);
    if (attempt == 0 || value >> SLOT_SHIFT >= SLOT_COUNT) return cursor_at(0);
    return (struct cursor){.slot = (uint32_t)(value >> SLOT_SHIFT),
                           .attempt = attempt,
                           .epoch = low_bits(value >> EPOCH_SHIFT, EPOCH_BITS),
                           .position = low_bits(value, MANTISSA_BITS)
                                       << low_bits(value >> MANTISSA_BITS, EXPONENT_BITS)};
}

uint16_t slot_walk_cursor_slot(uint64_t cursor) {
    return (uint16_t)decode_cursor(cursor).slot;
}

/* --- a part ----------------------------------------------------------------------------------- */

struct part {
    struct command_call *call;
    const struct slot_index *index;
    const struct table *table;
    struct scan_request request; /* which keys are listed */
    size_t mark;                 /* of the array of keys */
    uint64_t listed;
};

/* The first slot of the range that this shard does not own, or the one after the range. */
static uint32_t end_of_owned(const struct part *part, struct slot_range range) {
    const uint8_t *owners = part->call->storages->shards->owners;
    uint32_t end = range.first;
    while (end <= range.last && owners[end] == SHARD_SELF)
        end++;
    return end;
}

static void begin_reply(struct part *part, uint64_t next, uint64_t amount) {
    reply_array(part->call->reply, 3);
    reply_integer(part->call->reply, (int64_t)next);
    reply_integer(part->call->reply, (int64_t)amount);
    part->mark = reply_deferred_open(part->call->reply);
}

static void list_key(struct part *part, uint32_t position) {
    const struct item *item = table_at(part->table, position);
    if (!keys_scan_selects(&part->request, item)) return;
    reply_bulk(part->call->reply, item_key(item));
    part->listed++;
}

static void list_slots(struct part *part, struct slot_range range, uint32_t keys) {
    for (uint32_t from = 0; keys > 0; keys--, from++) {
        from = slot_index_next_in_range(part->index, range, from);
        list_key(part, from);
    }
}

/* --- SCAN ------------------------------------------------------------------------------------- */

/* Whole slots need no position, so the next call may go to any owner. */
static void scan_whole_slots(struct part *part, uint32_t first, uint32_t owned_end) {
    uint64_t count = (uint64_t)part->request.count;
    uint32_t keys = slot_index_count(part->index, (uint16_t)first), end = first + 1;
    for (; end < owned_end; end++) {
        uint32_t more = slot_index_count(part->index, (uint16_t)end);
        if (more > 0 && (keys >= count || more > count)) break;
        keys += more;
    }
    begin_reply(part, encode_cursor(cursor_at(end)),
                end == owned_end && keys < count ? count - keys : 0);
    list_slots(part, (struct slot_range){(uint16_t)first, (uint16_t)(end - 1)}, keys);
}

/* Downward, because a deletion moves a key only to a lower position. */
static void scan_within_slot(struct part *part, struct cursor cursor, uint64_t keys) {
    uint16_t slot = (uint16_t)cursor.slot;
    uint32_t start = cursor.position == 0 ? UINT32_MAX : cursor.position, end = start;
    struct buffer positions = {0};
    uint32_t position = slot_index_previous(part->index, slot, start);
    for (uint64_t visited = 0; position != TABLE_NONE && (visited < keys || position >= end);
         visited++) {
        buffer_append_u32(&positions, position);
        if (visited < keys) end = round_position(position);
        position = slot_index_previous(part->index, slot, position);
    }
    cursor.position = end;
    begin_reply(part, encode_cursor(position == TABLE_NONE ? cursor_at(slot + 1u) : cursor), 0);
    for (size_t at = 0; at < positions.size; at += sizeof(uint32_t))
        list_key(part, load_u32(positions.data + at));
    buffer_clear(&positions);
}

static void scan(struct part *part) {
    const struct storages *storages = part->call->storages;
    struct cursor cursor = decode_cursor(part->request.cursor);
    uint32_t end = end_of_owned(part, (struct slot_range){(uint16_t)cursor.slot, SLOT_COUNT - 1});
    if (end == cursor.slot) {
        begin_reply(part, encode_cursor(cursor), (uint64_t)part->request.count);
        return;
    }
    uint32_t epoch =
        low_bits(storages->shards->epochs[cursor.slot] + storages->stamps.databases[0], EPOCH_BITS);
    if (cursor.position != 0 && cursor.epoch != epoch &&
        !INJECTED(storages->planted_shards, SHARD_PLANTED_SCAN_IGNORES_EPOCHS)) {
        cursor.position = 0;
        cursor.attempt++;
    }
    cursor.epoch = epoch;
    uint32_t keys = slot_index_count(part->index, (uint16_t)cursor.slot);
    uint64_t portion = scan_page_size(&part->request, cursor.attempt - 1, keys);
    if (cursor.position == 0 && keys <= portion)
        scan_whole_slots(part, cursor.slot, end);
    else
        scan_within_slot(part, cursor, portion);
}

/* --- KEYS, DBSIZE and RANDOMKEY --------------------------------------------------------------- */

/* A range with few of the table's keys is rarely hit, so a miss takes the range's next key. */
static void list_random_key(struct part *part, struct slot_range range) {
    enum { TRIES = 100, EXACT_TRIES = 32 };
    struct random random = command_random(part->call);
    for (unsigned i = 0; i < TRIES && part->listed == 0; i++) {
        uint32_t position = (uint32_t)random_below(&random, table_span(part->table));
        const struct item *item = table_at(part->table, position);
        if (item == NULL || !slot_range_has(range, key_slot(item_key(item)))) {
            if (i < EXACT_TRIES) continue;
            position = slot_index_next_in_range(part->index, range, position);
            if (position == TABLE_NONE) position = slot_index_next_in_range(part->index, range, 0);
        }
        list_key(part, position);
    }
}

static void walk_range(struct part *part, struct slot_range range) {
    struct command_call *call = part->call;
    uint32_t end = end_of_owned(part, range);
    range.last = (uint16_t)(end - 1);
    uint32_t keys = end == range.first ? 0 : slot_index_count_range(part->index, range);
    bool lists = call->command->id == COMMAND_ID_KEYS;
    begin_reply(part, end, lists ? 0 : keys);
    if (lists && work_try(call, (uint64_t)keys * COST_VISIT)) {
        part->request.pattern = call->args[1];
        part->request.has_pattern = !bytes_equal(call->args[1], BYTES("*"));
        list_slots(part, range, keys);
    }
    if (call->command->id == COMMAND_ID_RANDOMKEY && keys > 0) list_random_key(part, range);
}

static void list_figures(struct part *part, struct slot_range range) {
    const struct command_call *call = part->call;
    unsigned count = range.first == 0 ? storages_database_count(call->storages) : 1;
    for (unsigned db = 0; db < count; db++) {
        struct db_figures of = storages_db_figures(call->storages, (uint8_t)db, call->present_ms);
        if (db > 0 && of.keys == 0) continue;
        const uint64_t numbers[] = {db, of.keys, of.expires, of.average_ttl_ms, of.expiring_hashes};
        reply_array(call->reply, COUNT_OF(numbers));
        for (size_t i = 0; i < COUNT_OF(numbers); i++)
            reply_integer(call->reply, (int64_t)numbers[i]);
        part->listed++;
    }
}

void slot_walk_run(struct command_call *call, struct slot_range range, bool lists_figures) {
    struct part part = {
        .call = call, .table = call->storages->databases[0].table, .request.call = call};
    bool is_scan = call->command->id == COMMAND_ID_SCAN;
    if (is_scan && !(scan_parse_cursor(call, 1, &part.request) &&
                     scan_parse_options(call, 2, true, &part.request)))
        return;
    part.index = slot_keys_index(call);
    if (part.index == NULL) return;
    if (is_scan)
        scan(&part);
    else
        walk_range(&part, range);
    if (lists_figures) list_figures(&part, range);
    reply_deferred_array(call->reply, part.mark, part.listed);
}

/* --- reading a reply -------------------------------------------------------------------------- */

static bool take_number(struct bytes *rest, char type, uint64_t *number) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, '\r', rest->size);
    if (end == NULL || rest->data[0] != type) return false;
    size_t size = (size_t)(end - rest->data);
    if (size + 2 > rest->size || !number_parse_u64(bytes_of(rest->data + 1, size - 1), number))
        return false;
    *rest = bytes_slice(*rest, size + 2, SIZE_MAX);
    return true;
}

bool slot_walk_read_reply(struct bytes encoded, struct slot_walk_reply *reply) {
    uint64_t elements;
    reply->keys = encoded;
    return take_number(&reply->keys, '*', &elements) && elements == 3 &&
           take_number(&reply->keys, ':', &reply->next) &&
           take_number(&reply->keys, ':', &reply->amount) &&
           take_number(&reply->keys, '*', &reply->key_count);
}

bool slot_walk_take_figures(struct bytes *rest, struct db_figures *figures) {
    uint64_t elements;
    return take_number(rest, '*', &elements) && elements == 5 &&
           take_number(rest, ':', &figures->db) && take_number(rest, ':', &figures->keys) &&
           take_number(rest, ':', &figures->expires) &&
           take_number(rest, ':', &figures->average_ttl_ms) &&
           take_number(rest, ':', &figures->expiring_hashes);
}
