/* scan.c: the parsing that SCAN and its relatives have in common, in Redis's order of errors;
 * their cursors; and the stamps in those. */
#include "storages/core/keyspace/scan.h"

#include "base/hash.h"
#include "base/number.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/structures/scan_memory.h"
#include "storages/core/structures/settings.h"

static const int64_t default_count = 10;

/* As strtoul() reads it: a sign is allowed, and nothing at all is 0. */
static bool parse_cursor(struct bytes text, uint64_t *cursor) {
    if (text.size == 0) {
        *cursor = 0;
        return true;
    }
    bool has_sign = text.data[0] == '-' || text.data[0] == '+';
    struct bytes digits = bytes_slice(text, has_sign ? 1 : 0, text.size);
    while (digits.size > 1 && digits.data[0] == '0')
        digits = bytes_slice(digits, 1, digits.size);
    if (!number_parse_u64(digits, cursor)) return false;
    if (text.data[0] == '-') *cursor = -*cursor;
    return true;
}

bool scan_read_cursor(const struct storages *storages, struct bytes text, uint64_t *cursor) {
    if (!parse_cursor(text, cursor)) return false;
    bool is_unsigned = text.size > 0 && (text.data[0] != '-' || *cursor == 0);
    return is_unsigned || !storages_replies_as_redis_8(storages);
}

bool scan_parse_cursor(struct command_call *call, uint32_t at, struct scan_request *request) {
    *request = (struct scan_request){.call = call, .count = default_count};
    if (scan_read_cursor(call->storages, call->args[at], &request->cursor)) return true;
    reply_error(call->reply, "ERR invalid cursor");
    return false;
}

static bool is_names_only(const struct scan_request *request, uint32_t at) {
    return request->names_only_option != NULL &&
           command_option(request->call, at, request->names_only_option) &&
           command_has_level(request->call, LEVEL_OF_REDIS_8);
}

bool scan_parse_options(struct command_call *call, uint32_t at, bool type_allowed,
                        struct scan_request *request) {
    for (; at < call->count; at++) {
        bool has_value = at + 1 < call->count;
        if (is_names_only(request, at)) {
            request->names_only = true;
        } else if (has_value && command_option(call, at, "count")) {
            if (!command_integer(call, ++at, &request->count)) return false;
            if (request->count < 1) {
                reply_error(call->reply, REPLY_SYNTAX_ERROR);
                return false;
            }
        } else if (has_value && command_option(call, at, "match")) {
            request->pattern = call->args[++at];
            request->has_pattern = !bytes_equal(request->pattern, BYTES("*"));
        } else if (has_value && type_allowed && command_option(call, at, "type")) {
            request->type = call->args[++at];
            request->has_type = true;
        } else {
            reply_error(call->reply, REPLY_SYNTAX_ERROR);
            return false;
        }
    }
    return true;
}

bool scan_matches(const struct scan_request *request, struct bytes text) {
    return !request->has_pattern || work_match(request->call, request->pattern, text);
}

/* A cursor has 53 bits, so that it survives as a double. The lowest 33 are those of scan_memory.h,
 * and the next two count the restarts. The stamp is split around two bits that stay clear, because
 * they mark a cursor of slot_walk.c. */
enum { RESTARTS_SHIFT = 33, STAMP_LOW_SHIFT = 35, STAMP_HIGH_SHIFT = 39, STAMP_LOW_BITS = 2 };

static uint64_t upper_bits_of(uint16_t stamp, uint32_t restarts) {
    uint64_t low = stamp & ((1u << STAMP_LOW_BITS) - 1), high = stamp >> STAMP_LOW_BITS;
    return high << STAMP_HIGH_SHIFT | low << STAMP_LOW_SHIFT | (uint64_t)restarts << RESTARTS_SHIFT;
}

/* Returns the number of restarts. */
static uint32_t take_upper_bits(struct scan_request *request, const struct bytes *key) {
    const struct command_call *call = request->call;
    const struct storages *storages = call->storages;
    uint16_t stamp = key == NULL ? storages->stamps.databases[call->db]
                                 : stamps_of_key(storages, call->db,
                                                 keyspace_physical(storages, call->db, *key));
    uint64_t cursor = request->cursor;
    uint32_t restarts = cursor >> RESTARTS_SHIFT & SCAN_RESTARTS_MAX;
    request->cursor &= (UINT64_C(1) << RESTARTS_SHIFT) - 1;
    if (cursor != 0 && cursor != (request->cursor | upper_bits_of(stamp, restarts))) {
        bool is_ours = (cursor & ~upper_bits_of(UINT16_MAX, SCAN_RESTARTS_MAX)) == request->cursor;
        restarts = is_ours ? restarts + (restarts < SCAN_RESTARTS_MAX) : 0;
        request->cursor = 0;
    }
    request->upper_bits = upper_bits_of(stamp, restarts);
    return restarts;
}

uint64_t scan_page_size(const struct scan_request *request, uint32_t restarts, uint32_t size) {
    static const uint32_t calls_max[SCAN_RESTARTS_MAX + 1] = {UINT32_MAX, 256, 16, 1};
    uint64_t least = ((uint64_t)size + calls_max[restarts] - 1) / calls_max[restarts];
    return least > (uint64_t)request->count ? least : (uint64_t)request->count;
}

struct scan_range scan_range(struct scan_request *request, const struct bytes *key, uint32_t span) {
    bool is_stamped = command_has_level(request->call, LEVEL_OF_TABLE_STAMPS);
    uint64_t size = scan_page_size(request, is_stamped ? take_upper_bits(request, key) : 0, span);
    uint64_t position = request->cursor;
    if (command_has_level(request->call, LEVEL_OF_SCAN_MEMORY))
        position = scan_cursor_position(position);
    uint32_t start = position == 0 || position > span ? span : (uint32_t)position;
    uint32_t end = size < start ? start - (uint32_t)size : 0;
    work_add(request->call->storages, (uint64_t)(start - end) * COST_VISIT);
    return (struct scan_range){start, end};
}

/* The numbers are not part of the seed, because similar short keys collide under similar seeds. */
static uint64_t subject_of(const struct command_call *call, struct bytes key) {
    const struct shard_state *shards = storages_shards(call->storages);
    uint64_t epoch = shards == NULL ? 0 : shards->epochs[key_slot(key)];
    return hash_bytes(key, call->scans->seed) ^
           (epoch << 32 | (uint64_t)call->command->id << 8 | call->db);
}

void scan_reply_open(struct scan_request *request, struct bytes key, uint32_t end) {
    struct command_call *call = request->call;
    uint64_t cursor = end;
    if (command_has_level(call, LEVEL_OF_SCAN_MEMORY)) {
        if (call->scans != NULL)
            request->record =
                scan_memory_open(call->scans, subject_of(call, key), request->cursor, end);
        cursor = request->record == NULL ? scan_cursor_of(end)
                                         : scan_memory_cursor(call->scans, request->record);
    }
    if (cursor != 0) cursor |= request->upper_bits;
    reply_array(call->reply, 2);
    reply_bulk_integer(call->reply, (int64_t)cursor);
    request->mark = reply_deferred_open(call->reply);
}

bool scan_is_new(const struct scan_request *request, struct bytes name) {
    return request->record == NULL || scan_memory_add(request->call->scans, request->record, name);
}

void scan_reply_close(const struct scan_request *request, uint64_t count) {
    reply_deferred_array(request->call->reply, request->mark, count);
    if (request->record != NULL) scan_memory_close(request->call->scans, request->record);
}

void scan_reply_empty(struct command_call *call) {
    reply_array(call->reply, 2);
    reply_bulk(call->reply, BYTES("0"));
    reply_array(call->reply, 0);
}

/* --- the stamps of keys (stamps.h) ------------------------------------------------------------ */

static bool has_stamps(const struct storages *storages) {
    return storages->level >= LEVEL_OF_TABLE_STAMPS;
}

bool stamps_apply_to(const struct storages *storages, const struct item *item) {
    return has_stamps(storages) && item_type_of(item) != ITEM_RECORD &&
           storages_class(storages, item_type_of(item))->has_pages != NULL;
}

uint16_t stamps_of_key(const struct storages *storages, uint8_t db, const struct item *item) {
    return (uint16_t)(storages->stamps.databases[db] + item_stamp(item));
}

bool stamps_adopt(const struct storages *storages, struct item *item, uint16_t stamp) {
    if (!stamps_apply_to(storages, item)) return false;
    item_set_stamp(item, (uint16_t)(stamp - storages->stamps.databases[0]));
    return true;
}

/* A value without pages passes its stamp on, because a scan of its predecessor may be paused. */
void stamps_note_removal(struct storages *storages, const struct item *item) {
    if (!stamps_apply_to(storages, item)) return;
    uint16_t stamp = item_stamp(item);
    if (stamp == 0 && !storages_class(storages, item_type_of(item))->has_pages(item_value(item)))
        return;
    storages->stamps.is_unit_open = true;
    if (storages->stamps.next <= stamp) storages->stamps.next = stamp + 1u;
}

void stamps_note_successor(struct storages *storages, struct item *item) {
    if (stamps_apply_to(storages, item)) item_set_stamp(item, (uint16_t)storages->stamps.next);
}

/* --- the stamps of databases ------------------------------------------------------------------ */

/* The step is odd, so the stamp changes. It varies, so that it does not regularly cancel the
 * difference between the stamps of two keys, or of two shards. */
static void advance(struct storages *storages, uint8_t db) {
    const uint64_t spread = 40503; /* 2^16 divided by the golden ratio */
    uint16_t *stamp = &storages->stamps.databases[db];
    *stamp = (uint16_t)(*stamp + (2 * (uint64_t)storages->now_ms + 1) * spread);
}

void stamps_note_new_table(const struct command_call *call, uint8_t db) {
    struct storages *storages = call->storages;
    if (!has_stamps(storages)) return;
    if (table_span(storages->databases[db].table) > 0) advance(storages, db);
    if (call->command == NULL) return; /* Later entries load a file into it. */
    storages->stamps.is_unit_open = true;
    database_set_add(&storages->stamps.replaced, db);
}

void stamps_note_lost_holes(struct storages *storages, uint8_t db) {
    if (!has_stamps(storages)) return;
    storages->stamps.is_unit_open = true;
    database_set_add(&storages->stamps.lost_holes, db);
}

/* A deleted element that returns without its hole gets a higher position. */
void stamps_end_command(const struct command_call *call) {
    if ((call->command->flags & (COMMAND_WRITE | COMMAND_NEVER_GROWS)) != COMMAND_WRITE) return;
    for (uint8_t db; database_set_pop(&call->storages->stamps.lost_holes, &db);)
        advance(call->storages, db);
}

/* An empty database has no key that a scan could miss, so it returns to short cursors. */
void stamps_end_unit(struct storages *storages) {
    struct stamps *stamps = &storages->stamps;
    for (uint8_t db; database_set_pop(&stamps->replaced, &db);)
        if (storages_db_size(storages, db) == 0) stamps->databases[db] = 0;
    stamps->lost_holes = (struct database_set){0};
    stamps->next = 0;
    stamps->is_unit_open = false;
}
