/* forecast.c: see forecast.h.
 *
 * Nearly all transactions pass a cheap upper bound. The others get a dry run: their writes run on
 * an empty scratch state, which reads missing keys from the real one. A key is copied into the
 * scratch state before a command changes it in place.
 *
 * That leaves out the commands which only add their arguments. Those count against the memory of
 * the smallest member alone, and are forecast one key at a time. */
#include "storages/core/keyspace/forecast.h"

#include "base/memory.h"
#include "base/number.h"
#include "base/sort.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"

static bool writes(const struct storages *storages, const struct forecast_command *queued) {
    const struct command *command = queued->command;
    if (!(command->flags & COMMAND_WRITE)) return false;
    if (command->key_flags == NULL) return command->id == COMMAND_ID_SWAPDB;
    return command_place_of(command, storages, queued->args, queued->count) == COMMAND_LOG;
}

/* Replaces the contents of `positions`; returns how many keys there are. */
static size_t list_keys(const struct forecast_command *queued, struct buffer *positions) {
    positions->size = 0;
    (void)command_key_positions(queued->command, queued->args, queued->count, positions);
    return positions->size / sizeof(uint32_t);
}

static struct bytes key_at(const struct forecast_command *queued, const struct buffer *positions,
                           size_t index) {
    return queued->args[load_u32(positions->data + index * sizeof(uint32_t))];
}

/* --- the upper bound -------------------------------------------------------------------------- */

/* Bytes. An argument may become an element with its overhead, or a key with an empty table. */
enum { ARGUMENT_BYTES = 128, FIXED_BYTES = 16 << 10 };

/* An element of a packed set or sorted set takes up to this many times more in a large sorted set.
 */
enum { PACKED_EXPANSION = 24 };

struct bound {
    unsigned __int128 added;   /* by arguments and padding */
    unsigned __int128 sources; /* the keys that copying commands name, as they are now */
    uint32_t copies;
    uint64_t all_arguments; /* their number */
};

/* A packed set of strings is node-local. It counts as the table that its encoding names. */
static bool is_packed(const struct storages *storages, const struct item *item) {
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return false;
    const struct item_class *class = storages_class(storages, item_type_of(item));
    return class->elements != NULL && class->elements(item_value(item)) == NULL &&
           strcmp(class->encoding(item_value(item)), "hashtable") != 0;
}

static uint64_t expanded_size(const struct storages *storages, const struct item *item) {
    if (item == NULL) return 0;
    uint64_t size = keyspace_logical_size(storages, item);
    enum item_type type = item_type_of(item);
    if (type == ITEM_RECORD) return size;
    const struct item_class *class = storages_class(storages, type);
    if (class->elements == NULL) return size;
    if (is_packed(storages, item)) return size * PACKED_EXPANSION;
    return class->copy_expansion == 0 ? size : size * class->copy_expansion;
}

/* The byte that an offset argument points to. "#n" counts fields of up to eight bytes. */
static uint64_t offset_bytes(struct bytes text, bool is_in_bits) {
    uint32_t number_at = text.size > 0 && text.data[0] == '#';
    int64_t number;
    if (!number_parse_i64(bytes_slice(text, number_at, text.size), &number)) return 0;
    uint64_t offset = (uint64_t)number; /* BITFIELD multiplies with wrap-around */
    if (number_at > 0) return offset > ITEM_VALUE_MAX ? ITEM_VALUE_MAX : offset * 8;
    if (is_in_bits) offset /= 8;
    return offset > ITEM_VALUE_MAX ? 0 : offset; /* it will get an error */
}

/* The length to which SETBIT, SETRANGE or BITFIELD may pad its string. */
static uint64_t padded_length(const struct forecast_command *queued) {
    if (queued->command->arity > 0)
        return offset_bytes(queued->args[2], strcmp(queued->command->name, "setbit") == 0);
    uint64_t length = 0;
    for (uint32_t i = 2; i + 2 < queued->count; i++) {
        bool changes = bytes_equal_ignoring_case(queued->args[i], BYTES("set")) ||
                       bytes_equal_ignoring_case(queued->args[i], BYTES("incrby"));
        uint64_t end = changes ? offset_bytes(queued->args[i + 2], true) : 0;
        if (end > length) length = end;
    }
    return length;
}

/* `keys_move`: the string that is under the key now may be elsewhere by then. */
static uint64_t padding(const struct storages *storages, const struct forecast_command *queued,
                        bool keys_move) {
    uint64_t length = padded_length(queued);
    const struct item *item = keyspace_physical(storages, queued->db, queued->args[1]);
    uint64_t present = item == NULL || keys_move ? 0 : keyspace_logical_size(storages, item);
    return length > present ? length - present : 0;
}

static uint64_t growth_by_value(const struct storages *storages,
                                const struct forecast_command *queued, uint64_t all_arguments) {
    const struct item *item = keyspace_physical(storages, queued->db, queued->args[1]);
    return queued->command->most_growth(storages, item, queued->args, queued->count, all_arguments);
}

static void add_to_bound(struct bound *bound, const struct storages *storages,
                         const struct forecast_command *queued, bool keys_move) {
    for (uint32_t i = 0; i < queued->count; i++)
        bound->added += queued->args[i].size + ARGUMENT_BYTES;
    uint8_t growth = queued->command->growth;
    if (growth == GROWTH_FIXED) bound->added += FIXED_BYTES;
    if (growth == GROWTH_PADS) bound->added += padding(storages, queued, keys_move);
    if (growth == GROWTH_BY_VALUE)
        bound->added += growth_by_value(storages, queued, bound->all_arguments);
    if (growth != GROWTH_COPIES) return;
    struct buffer positions = {0};
    for (size_t i = 0, keys = list_keys(queued, &positions); i < keys; i++) {
        struct bytes key = key_at(queued, &positions, i);
        bound->sources += expanded_size(storages, keyspace_physical(storages, queued->db, key));
    }
    buffer_clear(&positions);
    bound->copies++;
}

/* No copy, union or intersection holds an element twice. So none is larger than all sources
 * together with everything that the transaction adds to them. `kinds`: bits 1 << command_growth. */
static bool surely_fits(const struct storages *storages, const struct forecast_command *commands,
                        uint32_t count, uint32_t kinds) {
    bool keys_move = (kinds & (1u << GROWTH_MOVES | 1u << GROWTH_DELIVERS)) != 0;
    if (kinds & (1u << GROWTH_SORTS | 1u << GROWTH_UNPACKS | 1u << GROWTH_DELIVERS)) return false;
    if (keys_move && (kinds & 1u << GROWTH_COPIES)) return false;
    if ((kinds & 1u << GROWTH_BY_VALUE) && (keys_move || (kinds & 1u << GROWTH_COPIES)))
        return false;
    struct bound bound = {0};
    for (uint32_t i = 0; i < count; i++)
        bound.all_arguments += commands[i].count;
    for (uint32_t i = 0; i < count; i++)
        if (writes(storages, &commands[i])) add_to_bound(&bound, storages, &commands[i], keys_move);
    unsigned __int128 growth = bound.added + bound.copies * (bound.sources + bound.added);
    return growth <= (uint64_t)(meter_unit_limit(&storages->meter) - storages->meter.growth);
}

/* --- the dry run ------------------------------------------------------------------------------ */

struct dry_run {
    struct storages *original, *scratch;
    struct table *names; /* of struct name: keys that matter to the forecast */
    bool has_patterns;   /* SORT may read any string or hash */
};

/* Stands for that key in every database. */
struct name {
    struct bytes key;
    bool is_copied; /* the scratch state alone says whether it exists */
};

static struct bytes name_key(const void *name) {
    return ((const struct name *)name)->key;
}

static struct name *add_name(struct dry_run *run, struct bytes key) {
    struct name *name = table_get(run->names, key);
    if (name != NULL) return name;
    name = memory_allocate(sizeof(*name));
    *name = (struct name){.key = key};
    table_add(run->names, name);
    return name;
}

static struct command_call scratch_call(const struct dry_run *run,
                                        const struct forecast_command *queued,
                                        struct reply *reply) {
    return (struct command_call){.command = queued->command,
                                 .storages = run->scratch,
                                 .args = queued->args,
                                 .count = queued->count,
                                 .db = queued->db,
                                 .reply = reply,
                                 .now_ms = run->scratch->now_ms,
                                 .present_ms = run->scratch->now_ms,
                                 .seed = queued->seed,
                                 .user = USER_OPERATOR,
                                 .in_group = true};
}

static void copy_key(struct dry_run *run, struct name *name) {
    if (name->is_copied) return;
    name->is_copied = true;
    struct command_call call = {.storages = run->scratch};
    struct meter *meter = &run->scratch->meter;
    for (unsigned db = 0; db < storages_database_count(run->original); db++) {
        if (storages_db_size(run->original, (uint8_t)db) == 0) continue;
        const struct item *item = keyspace_physical(run->original, (uint8_t)db, name->key);
        if (item == NULL || keyspace_physical(run->scratch, (uint8_t)db, name->key) != NULL)
            continue;
        /* The copy takes real memory, although the transaction will not. */
        uint64_t size = keyspace_logical_size(run->original, item);
        meter->scratch_bytes += size;
        if (meter->growth + (int64_t)meter->scratch_bytes > meter->member_limit) {
            meter->has_refused = true;
            continue;
        }
        growth_watch_expect(&meter->watch, size);
        keyspace_copy(&call, item, (uint8_t)db, name->key);
    }
}

/* Other commands are left out, so that a cheap change to a large value does not copy it. */
static bool matters(const struct dry_run *run, uint8_t db, struct bytes key) {
    if (table_get(run->names, key) != NULL) return true;
    if (!run->has_patterns) return false;
    const struct item *item = keyspace_physical(run->original, db, key);
    if (item == NULL || item_type_of(item) == ITEM_RECORD) return true;
    return storages_class(run->original, item_type_of(item))->is_read_by_patterns;
}

/* Copies the keys that the command may change in place. False if it need not run. */
static bool prepare(struct dry_run *run, const struct forecast_command *queued,
                    struct buffer *positions) {
    uint8_t growth = queued->command->growth;
    if (growth == GROWTH_COPIES || growth == GROWTH_SORTS) return true;
    if (queued->command->id == COMMAND_ID_SWAPDB) {
        for (uint32_t i = 0; i < table_size(run->names); i++)
            copy_key(run, table_at(run->names, i));
        return true;
    }
    size_t keys = list_keys(queued, positions);
    bool is_needed = false;
    for (size_t i = 0; i < keys && !is_needed; i++)
        is_needed = matters(run, queued->db, key_at(queued, positions, i));
    for (size_t i = 0; i < keys && is_needed; i++)
        copy_key(run, add_name(run, key_at(queued, positions, i)));
    return is_needed;
}

static struct storages *create_scratch(struct dry_run *run) {
    const struct storages *original = run->original;
    struct storages *scratch = storages_create_with(original->catalog, original->hash_seed);
    storages_include_database(scratch, (uint8_t)(storages_database_count(original) - 1));
    scratch->settings = original->settings;
    scratch->level = original->level;
    scratch->now_ms = original->now_ms;
    scratch->offset_ms = original->offset_ms;
    scratch->meter = original->meter;
    scratch->meter.has_refused = false;
    scratch->meter.dry_run = run;
    return scratch;
}

static enum forecast dry_run(struct storages *storages, const struct forecast_command *commands,
                             uint32_t count, uint32_t kinds) {
    struct dry_run run = {.original = storages,
                          .names = table_create(name_key, storages->hash_seed),
                          .has_patterns = (kinds & 1u << GROWTH_SORTS) != 0};
    run.scratch = create_scratch(&run);
    struct buffer positions = {0};
    for (const struct forecast_command *queued = commands; queued < commands + count; queued++) {
        if (queued->command->growth == GROWTH_BY_ARGUMENTS || !writes(storages, queued)) continue;
        for (size_t i = 0, keys = list_keys(queued, &positions); i < keys; i++)
            (void)add_name(&run, key_at(queued, &positions, i));
    }
    const struct meter *meter = &run.scratch->meter;
    bool fits = true;
    for (uint32_t i = 0; i < count && fits; i++) {
        if (!writes(storages, &commands[i]) || !prepare(&run, &commands[i], &positions)) continue;
        struct reply nowhere = {.protocol = 2};
        struct command_call call = scratch_call(&run, &commands[i], &nowhere);
        storages_run(&call);
        fits = !meter->has_refused && meter->growth <= meter_unit_limit(meter);
    }
    enum forecast excess =
        meter_is_bound_by_member(meter) ? FORECAST_EXCEEDS_MEMBER : FORECAST_EXCEEDS_MAXMEMORY;
    buffer_clear(&positions);
    storages_destroy(run.scratch);
    for (uint32_t i = 0; i < table_size(run.names); i++)
        memory_release(table_at(run.names, i));
    table_destroy(run.names);
    return fits ? FORECAST_FITS : excess;
}

/* --- arguments and conversions ---------------------------------------------------------------- */

/* The most that one write adds beyond its arguments by converting a collection. */
static uint64_t largest_conversion(const struct storages_settings *settings) {
    enum { ELEMENT_BYTES = 96, NEW_KEY_BYTES = 4096 };
    int64_t elements = settings->set_max_intset_entries;
    if (settings->hash_max_listpack_entries > elements)
        elements = settings->hash_max_listpack_entries;
    if (settings->zset_max_listpack_entries > elements)
        elements = settings->zset_max_listpack_entries;
    return NEW_KEY_BYTES +
           (elements > UINT32_MAX ? UINT32_MAX : (uint64_t)elements) * ELEMENT_BYTES;
}

bool forecast_has_room_for(const struct storages *storages, uint64_t writes, uint64_t stored) {
    const struct meter *meter = &storages->meter;
    if (meter->limit.node == 0) return true;
    unsigned __int128 most = (unsigned __int128)writes * largest_conversion(&storages->settings);
    return most + stored <= (uint64_t)(meter->member_limit - meter->growth);
}

static uint64_t stored_bytes(const struct forecast_command *queued) {
    if (!(queued->command->flags & COMMAND_DENYOOM)) return 0;
    uint64_t bytes = 0;
    for (uint32_t i = 1; i < queued->count; i++)
        bytes += queued->args[i].size;
    return forecast_of_arguments(bytes, queued->count - 1);
}

/* The spare room that an existing string gets if the write moves it to a larger block. */
static uint64_t spare_room(const struct storages *storages, const struct forecast_command *queued) {
    bool pads = queued->command->growth == GROWTH_PADS;
    if (!pads && queued->command->id != COMMAND_ID_APPEND) return 0;
    const struct item *item = keyspace_physical(storages, queued->db, queued->args[1]);
    if (item == NULL || item_type_of(item) != ITEM_RECORD || item->flags & ITEM_INTEGER) return 0;
    size_t old_size = item_text(item).size;
    size_t size = (pads ? padded_length(queued) : old_size) + queued->args[queued->count - 1].size;
    return size > old_size + item_text_rounding(item, old_size) ? size / 4 : 0;
}

/* Whether the write can be tried on a copy of its one key, which is absent or small. */
static bool is_tried_alone(const struct storages *storages, const struct forecast_command *queued) {
    const struct command *command = queued->command;
    if (command->growth != GROWTH_BY_ARGUMENTS || !command_names_one_key(command)) return false;
    const struct item *item = keyspace_physical(storages, queued->db, queued->args[1]);
    return item == NULL || is_packed(storages, item) || keyspace_surplus(storages, item) > 0;
}

/* For the other writes. A collection that is moved or copied may be converted under its new name.
 * `counted` has the items whose surplus or spare room is included already. */
static uint64_t estimate(const struct storages *storages, const struct forecast_command *queued,
                         struct buffer *positions, struct table *counted) {
    const struct command *command = queued->command;
    uint64_t bytes = stored_bytes(queued);
    bool converts = command->growth == GROWTH_MOVES || command->id == COMMAND_ID_COPY ||
                    command->id == COMMAND_ID_SMOVE;
    for (size_t i = 0, keys = converts ? list_keys(queued, positions) : 0; i < keys; i++) {
        struct bytes key = key_at(queued, positions, i);
        const struct item *item = keyspace_physical(storages, queued->db, key);
        if (is_packed(storages, item)) bytes += expanded_size(storages, item);
        uint64_t surplus = item == NULL ? 0 : keyspace_surplus(storages, item);
        if (surplus == 0 || table_get(counted, key) != NULL) continue;
        table_add(counted, (void *)(uintptr_t)item);
        bytes += surplus;
    }
    uint64_t spare = spare_room(storages, queued);
    if (spare == 0 || table_get(counted, queued->args[1]) != NULL) return bytes;
    table_add(counted, keyspace_physical(storages, queued->db, queued->args[1]));
    return bytes + spare;
}

static int compare_keys(const struct forecast_command *one, const struct forecast_command *other) {
    return one->db != other->db ? one->db - other->db : bytes_compare(one->args[1], other->args[1]);
}

/* By key, and then in the order of the transaction. */
static int compare_writes(const void *one, const void *other) {
    const struct forecast_command *a = *(const struct forecast_command *const *)one;
    const struct forecast_command *b = *(const struct forecast_command *const *)other;
    int order = compare_keys(a, b);
    return order != 0 ? order : (a > b) - (a < b);
}

/* Runs the writes, holding one key at a time. Returns what they add, or more than `room`. */
static uint64_t try_alone(struct storages *storages, const struct forecast_command **tried,
                          uint32_t count, uint64_t room) {
    if (count == 0) return 0;
    sort_least(tried, count, sizeof(*tried), count, compare_writes);
    struct dry_run run = {.original = storages};
    run.scratch = create_scratch(&run);
    struct meter *meter = &run.scratch->meter;
    meter->dry_run = NULL;
    int64_t before = meter->growth;
    for (uint32_t i = 0; i < count && meter->growth - before <= (int64_t)room; i++) {
        const struct forecast_command *queued = tried[i];
        struct reply nowhere = {.protocol = 2};
        struct command_call call = scratch_call(&run, queued, &nowhere);
        const struct item *item = keyspace_physical(storages, queued->db, queued->args[1]);
        if (item != NULL && (i == 0 || compare_keys(tried[i - 1], queued) != 0))
            keyspace_copy(&call, item, queued->db, queued->args[1]);
        int64_t growth = meter->growth;
        storages_run(&call);
        /* In the transaction, memory that one key releases may come too late for another. */
        if (meter->growth < growth) meter->growth = growth;
        if (i + 1 < count && compare_keys(queued, tried[i + 1]) == 0) continue;
        (void)keyspace_delete(&call, queued->args[1]);
        storages_unit_end(run.scratch);
        (void)storages_free_some(run.scratch, UINT64_MAX);
    }
    uint64_t added = (uint64_t)(meter->growth - before);
    storages_destroy(run.scratch);
    return added;
}

/* What arguments and conversions add, or more than `room`. */
static uint64_t forecast_additions(struct storages *storages,
                                   const struct forecast_command *commands, uint32_t count,
                                   uint64_t room) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += stored_bytes(&commands[i]) + spare_room(storages, &commands[i]);
    if (forecast_has_room_for(storages, count, bytes)) return bytes;
    const struct forecast_command **tried = memory_allocate(count * sizeof(*tried));
    uint32_t tried_count = 0;
    struct buffer positions = {0};
    struct table *counted = storages_create_table(storages);
    bytes = 0;
    for (const struct forecast_command *queued = commands; queued < commands + count; queued++) {
        if (!writes(storages, queued) || queued->command->key_flags == NULL) continue;
        if (stored_bytes(queued) < MEMBER_MINIMUM_BYTES && is_tried_alone(storages, queued))
            tried[tried_count++] = queued;
        else
            bytes += estimate(storages, queued, &positions, counted);
    }
    table_destroy(counted);
    if (bytes <= room) bytes += try_alone(storages, tried, tried_count, room - bytes);
    buffer_clear(&positions);
    memory_release(tried);
    return bytes;
}

/* --- the decision ----------------------------------------------------------------------------- */

static enum forecast forecast_results(struct storages *storages,
                                      const struct forecast_command *commands, uint32_t count) {
    uint32_t kinds = 0;
    bool has_script = false, is_needed = false;
    for (uint32_t i = 0; i < count; i++) {
        has_script |= (commands[i].command->flags & COMMAND_SCRIPTED) != 0;
        is_needed |= forecast_is_needed_for(commands[i].command);
        if (writes(storages, &commands[i])) kinds |= 1u << commands[i].command->growth;
    }
    if (!is_needed && storages->meter.limit.node != 0) return FORECAST_FITS;
    enum forecast result = surely_fits(storages, commands, count, kinds)
                               ? FORECAST_FITS
                               : dry_run(storages, commands, count, kinds);
    /* A script would use the margin up. */
    if (result == FORECAST_FITS && !has_script)
        storages->meter.unit_limit += storages->meter.allowance.overshoot;
    return result;
}

enum forecast forecast_admit(struct storages *storages, const struct forecast_command *commands,
                             uint32_t count) {
    struct meter *meter = &storages->meter;
    CHECK(meter->is_active);
    if (meter->limit.node == 0) return forecast_results(storages, commands, count);
    uint64_t room = (uint64_t)(meter->member_limit - meter->growth);
    uint64_t additions = forecast_additions(storages, commands, count, room);
    if (additions > room) return FORECAST_EXCEEDS_MEMBER;
    meter->member_limit -= (int64_t)additions;
    enum forecast result = forecast_results(storages, commands, count);
    meter->member_limit += (int64_t)additions + MEMBER_MINIMUM_BYTES;
    return result;
}

struct item *forecast_find_original(const struct command_call *call, struct bytes key) {
    const struct dry_run *run = call->storages->meter.dry_run;
    const struct name *name = table_get(run->names, key);
    if (name != NULL && name->is_copied) return NULL;
    struct item *item = keyspace_physical(run->original, call->db, key);
    return item == NULL || keyspace_has_expired(run->original, item) ? NULL : item;
}
