/* slot_transfer.c: see slot_transfer.h. The bytes are in slot_format.c. */
#include "storages/shards/slot_transfer.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/slot_clocks.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/field_schedule.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/core/slots/slot_index.h"
#include "storages/generic/restore_effect.h"
#include "storages/shards/slot_format.h"

/* --- walking a range -------------------------------------------------------------------------- */

/* The keys of a range, expired ones included, in the order of their positions. That order is equal
 * on all nodes. The present key may be deleted. */
struct range_walk {
    const struct storages *storages;
    struct slot_range range;
    uint32_t left, from;
};

static const struct slot_index *complete_index(const struct storages *storages) {
    CHECK(storages->slot_index != NULL);
    slot_index_build(storages->slot_index, UINT32_MAX);
    return storages->slot_index;
}

static struct range_walk walk_range(struct storages *storages, struct slot_range range) {
    uint32_t count = slot_index_count_range(complete_index(storages), range);
    return (struct range_walk){.storages = storages, .range = range, .left = count};
}

static struct item *next_item(struct range_walk *walk) {
    if (walk->left == 0) return NULL;
    const struct storages *storages = walk->storages;
    uint32_t position = slot_index_next_in_range(storages->slot_index, walk->range, walk->from);
    CHECK(position != TABLE_NONE);
    walk->left--;
    walk->from = position + 1;
    return table_at(storages->databases[0].table, position);
}

static void add_to_load(struct slot_load *load, const struct storages *storages,
                        const struct item *item) {
    load->keys++;
    load->bytes += keyspace_logical_size(storages, item);
}

/* --- selecting and encoding ------------------------------------------------------------------- */

static struct slot_range limit_by_keys(const struct slot_index *index, struct slot_range offered,
                                       uint64_t keys_max) {
    struct slot_range range = {offered.first, offered.first};
    uint64_t keys = slot_index_count(index, offered.first);
    for (; range.last < offered.last; range.last++) {
        keys += slot_index_count(index, (uint16_t)(range.last + 1));
        if (keys > keys_max) break;
    }
    return range;
}

struct slot_selection slot_transfer_select(struct storages *storages, struct slot_range offered,
                                           struct slot_load limit, uint64_t slot_bytes_max) {
    struct slot_range range = limit_by_keys(complete_index(storages), offered, limit.keys);
    struct range_walk walk = walk_range(storages, range);
    if (walk.left == 0) return (struct slot_selection){.range = range};

    uint32_t slots = range.last - range.first + 1u;
    struct slot_load *loads = memory_allocate_zeroed(slots * sizeof(*loads));
    for (const struct item *item; loads[0].bytes <= slot_bytes_max && (item = next_item(&walk));)
        add_to_load(&loads[key_slot(item_key_span(item)) - range.first], storages, item);

    uint64_t bytes_max = limit.bytes < slot_bytes_max ? limit.bytes : slot_bytes_max;
    struct slot_selection selection = {{range.first, range.first}, loads[0]};
    for (uint32_t i = 1; i < slots && selection.load.bytes + loads[i].bytes <= bytes_max; i++) {
        selection.range.last++;
        selection.load.keys += loads[i].keys;
        selection.load.bytes += loads[i].bytes;
    }
    memory_release(loads);
    return selection;
}

uint32_t slot_transfer_find_outside(const struct storages *storages,
                                    const bool set[static SLOT_COUNT]) {
    const struct slot_index *index = complete_index(storages);
    uint32_t slot = 0;
    while (slot < SLOT_COUNT && (set[slot] || slot_index_count(index, (uint16_t)slot) == 0))
        slot++;
    return slot;
}

static uint64_t memory_of(const struct slot_copy *copy) {
    return copy->memory_bytes == 0 ? UINT64_MAX : copy->memory_bytes;
}

/* Lists all names if they fit, and otherwise only decides on the number of groups. */
static void begin_names(struct storages *storages, struct slot_range range,
                        struct slot_copy *copy) {
    uint64_t bytes = 0, bytes_max = memory_of(copy) / 4;
    struct range_walk walk = walk_range(storages, range);
    for (const struct item *item; (item = next_item(&walk)) != NULL;) {
        bytes += sizeof(uint32_t) + item_key_span(item).size;
        if (bytes <= bytes_max) wire_put_sized(&copy->names, item_key_span(item));
    }
    copy->groups = 1 + bytes / (bytes_max + 1);
    if (copy->groups == 1)
        copy->next_group = 1;
    else
        copy->names.size = 0;
}

static void list_next_group(struct storages *storages, struct slot_range range,
                            struct slot_copy *copy) {
    copy->names.size = copy->next = 0;
    struct range_walk walk = walk_range(storages, range);
    for (const struct item *item; (item = next_item(&walk)) != NULL;)
        if (storages_key_hash(storages, item_key_span(item)) % copy->groups == copy->next_group)
            wire_put_sized(&copy->names, item_key_span(item));
    copy->next_group++;
}

static void pass_name(struct slot_copy *copy) {
    copy->next += sizeof(uint32_t) + load_u32(copy->names.data + copy->next);
}

/* The next key that still exists, or NULL. It stays the next one until pass_name(). */
static const struct item *next_listed(struct storages *storages, struct slot_range range,
                                      struct slot_copy *copy) {
    for (;; pass_name(copy)) {
        while (copy->next == copy->names.size && copy->next_group < copy->groups)
            list_next_group(storages, range, copy);
        if (copy->next == copy->names.size) return NULL;
        struct wire wire = {.rest = bytes_slice(buffer_bytes(&copy->names), copy->next, SIZE_MAX)};
        const struct item *item = keyspace_physical(storages, 0, wire_sized(&wire));
        if (item != NULL) return item;
    }
}

static void measure_item(struct slot_copy *copy, struct slot_writer *writer,
                         const struct item *item) {
    for (bool is_last = false; !is_last;) {
        is_last = slot_writer_put_part(writer, item, &copy->keys);
        if (copy->keys.size <= memory_of(copy) / 2) continue;
        copy->offset += copy->keys.size;
        copy->keys.size = 0;
    }
}

void slot_transfer_encode(struct storages *storages, struct slot_range range,
                          struct slot_copy *copy, uint64_t portion_bytes) {
    if (copy->size == 0) {
        begin_names(storages, range, copy);
        slot_format_put_start(&copy->keys);
    }
    struct slot_writer writer = slot_writer_begin(storages, copy->has_stamps);
    uint64_t bytes_before = copy->load.bytes;
    const struct item *item;
    while ((item = next_listed(storages, range, copy)) != NULL &&
           copy->load.bytes - bytes_before < portion_bytes) {
        add_to_load(&copy->load, storages, item);
        measure_item(copy, &writer, item);
        pass_name(copy);
    }
    slot_writer_end(&writer);
    copy->is_complete = item == NULL;
    if (copy->is_complete) slot_format_put_end(&copy->keys);
    copy->size = copy->offset + copy->keys.size;
    if (!copy->is_complete) return;
    buffer_clear(&copy->names);
    copy->next = copy->next_group = 0;
    if (copy->offset > 0) buffer_clear(&copy->keys);
    copy->offset = 0;
}

/* Adds the item's next parts while they fit the window. A value can move between two windows, so no
 * place in it is kept: its earlier parts are encoded again. False if those have changed. */
static bool continue_item(struct slot_copy *copy, struct slot_writer *writer,
                          const struct item *item, struct buffer *part) {
    uint64_t parts = 0, hash = 0;
    for (bool is_last = false; !is_last;) {
        part->size = 0;
        is_last = slot_writer_put_part(writer, item, part);
        struct bytes bytes = buffer_bytes(part);
        hash =
            hash_bytes(bytes_slice(bytes, parts == 0 ? SLOT_KEY_LOCAL_BYTES : 0, SIZE_MAX), hash);
        if (++parts <= copy->parts) {
            if (is_last || (parts == copy->parts && hash != copy->parts_hash)) return false;
            continue;
        }
        buffer_append_bytes(&copy->keys, bytes);
        copy->parts = is_last ? 0 : parts;
        copy->parts_hash = hash;
        if (copy->keys.size >= copy->memory_bytes) break;
    }
    return true;
}

bool slot_transfer_advance(struct storages *storages, struct slot_range range,
                           struct slot_copy *copy, uint64_t portion_bytes) {
    copy->offset += copy->keys.size;
    copy->keys.size = 0;
    CHECK(copy->is_complete && copy->offset < copy->size);
    /* With room for a last part, the buffer never doubles. */
    (void)buffer_reserve(&copy->keys, copy->memory_bytes + RDB_PIECE + 2 * (size_t)RDB_LONG);
    if (copy->offset == 0) slot_format_put_start(&copy->keys);
    struct slot_writer writer = slot_writer_begin(storages, copy->has_stamps);
    struct buffer part = {0};
    bool is_intact = true;
    const struct item *item;
    while ((item = next_listed(storages, range, copy)) != NULL) {
        is_intact = continue_item(copy, &writer, item, &part);
        if (!is_intact || copy->parts > 0) break;
        pass_name(copy);
        if (copy->keys.size >= portion_bytes || copy->keys.size >= copy->memory_bytes) break;
    }
    slot_writer_end(&writer);
    buffer_clear(&part);
    if (item != NULL) return is_intact && copy->offset + copy->keys.size < copy->size;
    slot_format_put_end(&copy->keys);
    return copy->parts == 0 && copy->offset + copy->keys.size == copy->size;
}

void slot_copy_clear(struct slot_copy *copy) {
    buffer_clear(&copy->keys);
    buffer_clear(&copy->names);
    *copy = (struct slot_copy){0};
}

/* --- validating ------------------------------------------------------------------------------- */

static struct bytes name_at(const void *entry) {
    return *(const struct bytes *)entry;
}

/* Takes over `names`, an array of struct bytes. False if one of them is a duplicate. */
static bool add_names(struct slot_validation *validation, struct buffer names) {
    buffer_append(&validation->names, &names, sizeof(names));
    struct bytes *name = (void *)names.data;
    for (size_t left = names.size / sizeof(*name); left > 0; left--, name++) {
        if (table_find(validation->seen, *name) != TABLE_NONE) return false;
        (void)table_add(validation->seen, name);
    }
    return true;
}

static void forget_names(struct slot_validation *validation) {
    struct buffer *portions = (void *)validation->names.data;
    for (size_t i = 0; i < validation->names.size / sizeof(*portions); i++)
        buffer_clear(&portions[i]);
    buffer_clear(&validation->names);
    table_destroy(validation->seen);
    validation->seen = NULL;
}

void slot_transfer_validate(struct storages *storages, struct slot_range range, struct bytes keys,
                            struct slot_validation *validation, uint64_t portion_bytes) {
    if (validation->seen == NULL) validation->seen = table_create(name_at, storages->hash_seed);
    struct buffer names = {0};
    struct slot_reader reader;
    bool is_in_range = true, has_more = true;
    uint64_t bytes_before = validation->load.bytes;
    slot_reader_begin(&reader, storages, keys, validation->offset);
    for (struct slot_key key; is_in_range &&
                              validation->load.bytes - bytes_before < portion_bytes &&
                              (has_more = slot_reader_next(&reader, &key));) {
        uint64_t bytes = keyspace_logical_size(storages, key.item);
        if (bytes > validation->largest_bytes) validation->largest_bytes = bytes;
        add_to_load(&validation->load, storages, key.item);
        slot_item_destroy(storages, key.item);
        is_in_range = slot_range_has(range, key_slot(key.name));
        buffer_append(&names, &key.name, sizeof(key.name));
    }
    validation->offset = slot_reader_offset(&reader, keys);
    bool is_at_end = slot_reader_end(&reader);
    bool are_names_valid = add_names(validation, names) && is_in_range;
    validation->is_valid = is_at_end && are_names_valid;
    validation->is_complete = is_at_end || !has_more || !are_names_valid;
    if (validation->is_complete) forget_names(validation);
}

void slot_validation_clear(struct slot_validation *validation) {
    forget_names(validation);
    *validation = (struct slot_validation){0};
}

/* --- expiring --------------------------------------------------------------------------------- */

static bool is_due(const struct storages *storages, const struct item *item) {
    return keyspace_has_expired(storages, item) ||
           field_schedule_item_next_ms(storages, item) <= storages->now_ms;
}

/* Returns the item, or NULL if its key is gone. */
static struct item *expire_some(struct storages *storages, struct item *item, uint32_t position,
                                uint64_t *budget) {
    if (keyspace_has_expired(storages, item)) {
        keyspace_expire_item(storages, 0, item);
        (*budget)--;
    } else {
        field_schedule_expire_item(storages, 0, item, budget);
    }
    if (changes_are_tracked(storages)) changes_commit(storages);
    return table_at(storages->databases[0].table, position);
}

bool slot_transfer_expire(struct storages *storages, struct slot_range range,
                          uint64_t portion_bytes) {
    const uint64_t bytes_per_key = 128; /* an expiry takes about as long as moving this many */
    if (storages_next_deadline_ms(storages) > storages->now_ms) return true;
    uint64_t budget = portion_bytes / bytes_per_key + 1;
    struct range_walk walk = walk_range(storages, range);
    bool is_complete = true;
    for (struct item *item; is_complete && (item = next_item(&walk)) != NULL;)
        while (item != NULL && is_due(storages, item) && (is_complete = budget > 0))
            item = expire_some(storages, item, walk.from - 1, &budget);
    storages_unit_end(storages);
    return is_complete;
}

/* --- deleting and inserting ------------------------------------------------------------------- */

static void end_move(struct storages *storages, struct slot_range range, int64_t growth) {
    storages->meter.growth += growth;
    if (growth > 0) growth_watch_note(&storages->meter.watch, (uint64_t)growth);
    keyspace_announce(storages, &(struct key_change){.cause = CHANGE_SLOTS_MOVED,
                                                     .slots = range,
                                                     .detail = (uint64_t)growth});
    storages_unit_end(storages);
}

struct insertion {
    struct storages *storages;
    uint64_t repeated_bytes; /* the sum for the portion */
};

static bool has_links(const struct storages *storages, const struct item *item) {
    if (item_type(item) == ITEM_RECORD) return false;
    const struct item_class *class = storages_class(storages, item_type(item));
    return class->has_links != NULL && class->has_links(item_value(item));
}

/* Replicas get a full sync instead beyond the limit, and for what RESTORE cannot carry. */
static void replicate_insertion(void *context, const struct item *item) {
    const uint64_t repeated_bytes_max = 256 << 20;
    struct insertion *insertion = context;
    struct storages *storages = insertion->storages;
    if (insertion->repeated_bytes > repeated_bytes_max) return;
    insertion->repeated_bytes += item_key_span(item).size * restore_effect_commands(storages, item);
    if (has_links(storages, item)) insertion->repeated_bytes = UINT64_MAX;
    if (insertion->repeated_bytes > repeated_bytes_max) {
        effects_change_id(&storages->effects, storages_rolling_digest(storages));
        return;
    }
    struct bytes key = item_key_span(item);
    struct bytes args[] = {BYTES("RESTORE"), key, BYTES("0"), BYTES(""), BYTES("REPLACE")};
    restore_effect(
        &(struct command_call){.storages = storages, .args = args, .count = COUNT_OF(args)});
    changes_commit(storages);
}

static void delete_item(struct command_call *call, struct item *item, struct slot_load *load) {
    add_to_load(load, call->storages, item);
    keyspace_announce(
        call->storages,
        &(struct key_change){.cause = CHANGE_SLOT_OUT, .db = call->db, .key = item_key_span(item)});
    keyspace_delete_item(call, item);
}

/* A shard has such keys without their slot only after a recovery, or before a claim. Returns
 * whether all are gone. Deleting leaves holes until the end of the unit. */
static bool delete_whole_databases(struct storages *storages, struct slot_load *load,
                                   uint64_t portion_bytes) {
    if (!whole_databases_have_keys(storages)) return true;
    for (unsigned db = 1; db < storages_database_count(storages); db++) {
        struct command_call call = {.storages = storages, .db = (uint8_t)db};
        const struct table *table = storages->databases[db].table;
        for (uint32_t at = table_span(table); at > 0 && load->bytes < portion_bytes;) {
            struct item *item = table_at(table, --at);
            if (item != NULL) delete_item(&call, item, load);
        }
    }
    return !whole_databases_have_keys(storages);
}

static struct slot_portion delete_keys(struct storages *storages, struct slot_range range,
                                       bool with_databases, uint64_t portion_bytes) {
    struct slot_load load = {0};
    struct command_call call = {.storages = storages};
    struct range_walk walk = walk_range(storages, range);
    for (struct item *item; load.bytes < portion_bytes && (item = next_item(&walk)) != NULL;)
        delete_item(&call, item, &load);
    bool is_last = walk.left == 0 &&
                   (!with_databases || delete_whole_databases(storages, &load, portion_bytes));
    end_move(storages, range, -(int64_t)load.bytes);
    return (struct slot_portion){load, .is_last = is_last};
}

struct slot_portion slot_transfer_delete(struct storages *storages, struct slot_range range,
                                         uint64_t portion_bytes) {
    return delete_keys(storages, range, false, portion_bytes);
}

struct slot_portion slot_transfer_discard(struct storages *storages, struct slot_range range,
                                          uint64_t portion_bytes) {
    return delete_keys(storages, range, slot_range_has(range, WHOLE_DATABASES_SLOT), portion_bytes);
}

/* For an item that is not in the keyspace. False if the key or its whole value had expired. */
static bool convert_times(const struct storages *storages, struct item *item,
                          const struct slot_clocks *clocks) {
    struct deadline deadline = item_deadline(item);
    if (deadline.at_ms >= 0) {
        if (!slot_clocks_convert_expiry(clocks, &deadline.at_ms, deadline.is_date, INT64_MAX))
            return false;
        item_set_deadline(item, deadline);
    }
    if (item_type_of(item) == ITEM_RECORD) return true;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    return class->convert_times == NULL || class->convert_times(item_value(item), clocks);
}

static struct slot_clocks clocks_of(const struct storages *storages, struct slot_moment given) {
    struct deadline now = {storages->now_ms, false};
    if (INJECTED(storages->planted_shards, SHARD_PLANTED_TAKE_WITHOUT_TIME))
        given = (struct slot_moment){now.at_ms, storages_wall_ms(storages, now)};
    return (struct slot_clocks){given.log_ms, given.wall_ms, now.at_ms};
}

struct slot_portion slot_transfer_insert(struct storages *storages, struct slot_range range,
                                         struct bytes keys, struct slot_moment given,
                                         uint64_t *offset, uint64_t portion_bytes) {
    struct slot_load load = {0}, dropped = {0};
    struct insertion insertion = {.storages = storages};
    struct slot_clocks clocks = clocks_of(storages, given);
    struct slot_reader reader;
    bool has_more = true;
    key_usage_note_arrival(&storages->access, range);
    slot_reader_begin(&reader, storages, keys, *offset);
    for (struct slot_key key; load.bytes + dropped.bytes < portion_bytes &&
                              (has_more = slot_reader_next(&reader, &key));) {
        if (!convert_times(storages, key.item, &clocks)) {
            add_to_load(&dropped, storages, key.item);
            slot_item_destroy(storages, key.item);
            continue;
        }
        if (!slot_range_has(range, key_slot(key.name)) ||
            !keyspace_load(storages, 0, key.item, storages_key_hash(storages, key.name))) {
            slot_item_destroy(storages, key.item);
            has_more = false;
            break;
        }
        add_to_load(&load, storages, key.item);
        keyspace_announce(storages, &(struct key_change){.cause = CHANGE_SLOT_IN,
                                                         .key = item_key_span(key.item),
                                                         .item = key.item,
                                                         .write_effect = replicate_insertion,
                                                         .context = &insertion});
    }
    *offset = slot_reader_offset(&reader, keys);
    bool is_at_end = slot_reader_end(&reader);
    end_move(storages, range, (int64_t)load.bytes);
    return (struct slot_portion){load, .is_last = is_at_end || !has_more};
}
