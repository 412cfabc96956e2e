/* field_expiry_commands.c: HEXPIRE, HTTL, HPERSIST and related commands, HGETEX, HSETEX, HGETDEL.
 *
 * Each write parses all its arguments, removes the due fields that it names, and only then looks at
 * the hash (map_access.h). A deadline that has already passed deletes the field, as HDEL does. */
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/keyspace/work.h"
#include "storages/map/field_arguments.h"
#include "storages/map/map_effects.h"

/* The per-field replies of HEXPIRE, HPERSIST and HTTL. */
enum field_reply {
    FIELD_MISSING = -2,
    FIELD_HAS_NO_DEADLINE = -1,
    FIELD_CONDITION_FAILED = 0,
    FIELD_CHANGED = 1,
    FIELD_DELETED = 2,
};

static const struct expiry_unit ttl_ms = {0}, ttl_s = {.is_seconds = true};
static const struct expiry_unit date_ms = {.is_date = true};
static const struct expiry_unit date_s = {.is_seconds = true, .is_date = true};

/* --- changing deadlines ----------------------------------------------------------------------- */

struct changes {
    uint32_t set, removed; /* deadlines */
    uint32_t deleted;      /* fields */
};

/* False if the command has exceeded its work budget; then nothing has changed. */
static bool begin_write(struct map_write *write, const struct field_request *request) {
    uint64_t lookups = (uint64_t)request->fields.count + request->expected.count;
    if (!work_try(write->call, lookups * cost_of_map_lookup(write->map))) return false;
    write->changed.is_enabled |= effects_are_on(write->call->storages);
    map_write_expire(write, request->expected);
    map_write_expire(write, request->fields);
    return true;
}

/* At most one of the counts is positive, and write->changed has those fields. */
static void end_write(struct map_write *write, const struct field_request *request,
                      struct changes changes) {
    if (changes.set > 0) map_effect_deadline(write, changes.set, request->deadline);
    if (changes.removed > 0) map_effect_persist(write, changes.removed);
    if (changes.deleted > 0) map_effect_delete(write, changes.deleted);
    if (changes.set > 0) map_write_changed(write, "hexpire", changes.set);
    if (changes.removed > 0) map_write_changed(write, "hpersist", changes.removed);
    if (changes.deleted > 0) map_write_changed(write, "hdel", changes.deleted);
    if (write->map != NULL) map_write_close(write);
}

/* A field without a deadline counts as expiring later than any other. */
static bool conditions_hold(const struct storages *storages, const struct field_request *request,
                            struct deadline old) {
    if (old.at_ms < 0) return (request->conditions & (IF_DEADLINE | IF_LATER)) == 0;
    int64_t old_ms = storages_log_ms(storages, old);
    int64_t new_ms = storages_log_ms(storages, request->deadline);
    if (request->conditions & IF_LATER) return new_ms > old_ms;
    if (request->conditions & IF_EARLIER) return new_ms < old_ms;
    return (request->conditions & IF_NO_DEADLINE) == 0;
}

static void note_new_deadline(struct map_write *write, struct bytes field) {
    subkeys_add(&write->changed, field);
    if (UNLIKELY(write->changed.feeds != NULL))
        feeds_add_element(write->changed.feeds, (struct feed_element){.field = feed_value(field)});
}

/* Sets or removes the deadline of one field, as the request says. */
static enum field_reply change_deadline(struct map_write *write,
                                        const struct field_request *request, struct bytes field,
                                        struct changes *changes) {
    uint32_t position = write->map == NULL ? MAP_NO_POSITION : map_position(write->map, field);
    if (position == MAP_NO_POSITION) return FIELD_MISSING;
    struct deadline old = map_deadline_at(write->map, position);
    if (request->expiry == FIELD_EXPIRY_REMOVE) {
        if (old.at_ms < 0) return FIELD_HAS_NO_DEADLINE;
        map_write_set_deadline(write, position, no_deadline);
        note_new_deadline(write, field);
        changes->removed++;
        return FIELD_CHANGED;
    }
    if (!conditions_hold(write->call->storages, request, old)) return FIELD_CONDITION_FAILED;
    if (expiry_has_passed(write->call, request->deadline)) {
        changes->deleted += map_write_delete(write, field);
        return FIELD_DELETED;
    }
    map_write_set_deadline(write, position, request->deadline);
    note_new_deadline(write, field);
    changes->set++;
    return FIELD_CHANGED;
}

static void change_deadlines(struct map_write *write, const struct field_request *request) {
    struct changes changes = {0};
    if (!begin_write(write, request)) return;
    reply_array(write->call->reply, request->fields.count);
    for (uint32_t i = 0; i < request->fields.count; i++) {
        struct bytes field = field_list_at(request->fields, i);
        reply_integer(write->call->reply, change_deadline(write, request, field, &changes));
    }
    end_write(write, request, changes);
}

static void expire(struct command_call *call, struct expiry_unit unit) {
    struct map_write write;
    struct field_request request;
    if (map_write_open(&write, call) && parse_hexpire(call, unit, &request))
        change_deadlines(&write, &request);
}

static void run_hexpire(struct command_call *call) {
    expire(call, ttl_s);
}

static void run_hpexpire(struct command_call *call) {
    expire(call, ttl_ms);
}

static void run_hexpireat(struct command_call *call) {
    expire(call, date_s);
}

static void run_hpexpireat(struct command_call *call) {
    expire(call, date_ms);
}

static void run_hpersist(struct command_call *call) {
    struct map_write write;
    struct field_request request;
    if (!map_write_open(&write, call) || !parse_field_names(call, &request)) return;
    request.expiry = FIELD_EXPIRY_REMOVE;
    change_deadlines(&write, &request);
}

/* --- reading deadlines ------------------------------------------------------------------------ */

/* Seconds are rounded up, unlike those of TTL. */
static int64_t deadline_in_unit(const struct command_call *call, struct deadline deadline,
                                struct expiry_unit unit) {
    if (deadline.at_ms < 0) return FIELD_HAS_NO_DEADLINE;
    int64_t ms = unit.is_date ? storages_wall_ms(call->storages, deadline)
                              : storages_log_ms(call->storages, deadline) - call->present_ms;
    if (ms < 0) return 0; /* It is due, and the log has not reached it yet. */
    return unit.is_seconds ? ms / 1000 + (ms % 1000 > 0) : ms;
}

static void reply_deadlines(struct command_call *call, struct expiry_unit unit) {
    bool wrong_type;
    struct field_request request;
    const struct map *map = keyspace_open(call, call->args[1], ITEM_MAP, &wrong_type);
    if (wrong_type || !parse_field_names(call, &request)) return;
    if (!work_try(call, request.fields.count * cost_of_map_lookup(map))) return;
    reply_array(call->reply, request.fields.count);
    for (uint32_t i = 0; i < request.fields.count; i++) {
        uint32_t position = map_live_position(call, map, field_list_at(request.fields, i));
        if (position == MAP_NO_POSITION)
            reply_integer(call->reply, FIELD_MISSING);
        else
            reply_integer(call->reply,
                          deadline_in_unit(call, map_deadline_at(map, position), unit));
    }
}

static void run_httl(struct command_call *call) {
    reply_deadlines(call, ttl_s);
}

static void run_hpttl(struct command_call *call) {
    reply_deadlines(call, ttl_ms);
}

static void run_hexpiretime(struct command_call *call) {
    reply_deadlines(call, date_s);
}

static void run_hpexpiretime(struct command_call *call) {
    reply_deadlines(call, date_ms);
}

/* --- values ----------------------------------------------------------------------------------- */

/* False after an -OOM reply, which ends the write. */
static bool may_deliver(struct map_write *write, const struct field_request *request) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; write->map != NULL && i < request->fields.count; i++) {
        struct bytes value;
        char scratch[NUMBER_TEXT_MAX];
        if (map_get(write->map, field_list_at(request->fields, i), &value, scratch))
            bytes += value.size;
    }
    if (delivery_require(write->call, bytes, request->fields.count)) return true;
    end_write(write, request, (struct changes){0});
    return false;
}

static void run_hgetex(struct command_call *call) {
    struct map_write write;
    struct field_request request;
    struct changes changes = {0};
    if (!map_write_open(&write, call) || !parse_hgetex(call, &request)) return;
    if (!begin_write(&write, &request) || !may_deliver(&write, &request)) return;
    reply_array(call->reply, request.fields.count);
    for (uint32_t i = 0; i < request.fields.count; i++) {
        struct bytes field = field_list_at(request.fields, i);
        map_reply_value(call, write.map, field);
        if (request.expiry != FIELD_EXPIRY_UNSTATED)
            (void)change_deadline(&write, &request, field, &changes);
    }
    end_write(&write, &request, changes);
}

/* The value that follows a field among the arguments. */
static struct bytes value_at(struct field_list fields, uint32_t index) {
    return fields.first[(size_t)index * fields.step + 1];
}

/* FIFEQ. A missing field equals nothing. */
static bool has_expected_values(const struct map_write *write, struct field_list expected) {
    for (uint32_t i = 0; i < expected.count; i++) {
        struct bytes value;
        char scratch[NUMBER_TEXT_MAX];
        if (!map_get_live(write->call, write->map, field_list_at(expected, i), &value, scratch) ||
            !bytes_equal(value, value_at(expected, i)))
            return false;
    }
    return true;
}

static bool may_set(const struct map_write *write, const struct field_request *request) {
    unsigned conditions = request->conditions;
    if (conditions & (write->map == NULL ? IF_KEY_EXISTS : IF_KEY_MISSING)) return false;
    bool checks_fields = (conditions & (IF_FIELDS_MISSING | IF_FIELDS_EXIST)) != 0;
    for (uint32_t i = 0; checks_fields && i < request->fields.count; i++) {
        bool exists = write->map != NULL && map_has(write->map, field_list_at(request->fields, i));
        if (conditions & (exists ? IF_FIELDS_MISSING : IF_FIELDS_EXIST)) return false;
    }
    return has_expected_values(write, request->expected);
}

static void set_values(struct map_write *write, const struct field_request *request) {
    struct field_list fields = request->fields;
    bool expires = request->expiry == FIELD_EXPIRY_SET;
    bool has_passed = expires && expiry_has_passed(write->call, request->deadline);
    bool keeps_deadlines = request->expiry == FIELD_EXPIRY_KEEP || has_passed;
    uint64_t added = 0;
    map_write_create(write);
    for (uint32_t i = 0; i < fields.count; i++)
        added += map_write_set(write, field_list_at(fields, i), value_at(fields, i),
                               keeps_deadlines ? NULL : &request->deadline);
    if (!has_passed) map_effect_set(write, fields, keeps_deadlines);
    map_write_changed(write, "hset", added);

    struct changes changes = {.set = expires && !has_passed ? fields.count : 0};
    for (uint32_t i = 0; i < changes.set; i++)
        note_new_deadline(write, field_list_at(fields, i));
    for (uint32_t i = 0; has_passed && i < fields.count; i++)
        changes.deleted += map_write_delete(write, field_list_at(fields, i));
    end_write(write, request, changes);
}

static void run_hsetex(struct command_call *call) {
    struct map_write write;
    struct field_request request;
    if (!parse_hsetex(call, &request) || !map_write_open(&write, call)) return;
    if (!begin_write(&write, &request)) return;
    bool is_allowed = may_set(&write, &request);
    if (is_allowed) set_values(&write, &request);
    reply_integer(call->reply, is_allowed);
}

/* A field that would come back without its expiry is better gone. */
static void undo_deletions(const struct map_write *write, struct field_list fields) {
    if (write->call->undo == NULL || write->map == NULL || map_has_deadlines(write->map)) return;
    undo_add(write->call, BYTES("hsetnx"));
    undo_add(write->call, write->call->args[1]);
    for (uint32_t i = 0; i < fields.count; i++) {
        struct bytes value;
        char scratch[NUMBER_TEXT_MAX];
        if (!map_get(write->map, field_list_at(fields, i), &value, scratch)) continue;
        undo_add(write->call, field_list_at(fields, i));
        undo_add(write->call, value);
    }
}

static void run_hgetdel(struct command_call *call) {
    struct map_write write;
    struct field_request request;
    struct changes changes = {0};
    if (!map_write_open(&write, call) || !parse_hgetdel(call, &request)) return;
    if (!begin_write(&write, &request)) return;
    bool is_allowed = has_expected_values(&write, request.expected);
    if (is_allowed && !may_deliver(&write, &request)) return;
    if (is_allowed) undo_deletions(&write, request.fields);
    reply_array(call->reply, request.fields.count);
    for (uint32_t i = 0; i < request.fields.count; i++) {
        struct bytes field = field_list_at(request.fields, i);
        map_reply_value(call, is_allowed ? write.map : NULL, field);
        if (is_allowed) changes.deleted += map_write_delete(&write, field);
    }
    end_write(&write, &request, changes);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define FIELD_COMMAND                                                                              \
    .keys = {.first = 1, .last = 1, .step = 1}, .categories = "hash", .group = "hash",             \
    .complexity = "O(N) for N fields"
#define FIELD_CHANGE(more_flags)                                                                   \
    FIELD_COMMAND, .place = COMMAND_LOG, .effect = EFFECT_OWN,                                     \
                   .flags = COMMAND_WRITE | COMMAND_FAST | (more_flags)
#define FIELD_WRITE FIELD_CHANGE(0)
#define DEADLINE_WRITE FIELD_WRITE, .key_flags = "RW UPDATE", .since = "7.4.0"
#define DEADLINE_READ                                                                              \
    FIELD_COMMAND, .arity = -5, .place = COMMAND_READ, .flags = COMMAND_READONLY | COMMAND_FAST,   \
                   .key_flags = "RO ACCESS", .since = "7.4.0", .arguments = "k:key#0 " FIELDS

#define FIELDS "b:fields=FIELDS(i:numfields s:field*)"
#define CONDITION "o:condition?(t:nx=NX t:xx=XX t:gt=GT t:lt=LT)"
#define EXPIRY                                                                                     \
    "i:seconds=EX i:milliseconds=PX u:unix-time-seconds=EXAT u:unix-time-milliseconds=PXAT"
#define EXPECTED "b:expected=FIFEQ?*+(s:field s:value)"

static const struct command commands[] = {
    {.id = 216,
     .name = "hexpire",
     .run = run_hexpire,
     DEADLINE_WRITE,
     .arity = -6,
     .element = 5,
     .summary = "Set the TTL of hash fields in seconds",
     .arguments = "k:key#0 i:seconds " CONDITION " " FIELDS},
    {.id = 217,
     .name = "hpexpire",
     .run = run_hpexpire,
     DEADLINE_WRITE,
     .arity = -6,
     .element = 5,
     .summary = "Set the TTL of hash fields in milliseconds",
     .arguments = "k:key#0 i:milliseconds " CONDITION " " FIELDS},
    {.id = 218,
     .name = "hexpireat",
     .run = run_hexpireat,
     DEADLINE_WRITE,
     .arity = -6,
     .element = 5,
     .summary = "Make hash fields expire at a Unix time in seconds",
     .arguments = "k:key#0 u:unix-time-seconds " CONDITION " " FIELDS},
    {.id = 219,
     .name = "hpexpireat",
     .run = run_hpexpireat,
     DEADLINE_WRITE,
     .arity = -6,
     .element = 5,
     .summary = "Make hash fields expire at a Unix time in milliseconds",
     .arguments = "k:key#0 u:unix-time-milliseconds " CONDITION " " FIELDS},
    {.id = 220,
     .name = "hpersist",
     .run = run_hpersist,
     FIELD_CHANGE(COMMAND_NEVER_GROWS),
     .key_flags = "RW UPDATE",
     .since = "7.4.0",
     .arity = -5,
     .element = 4,
     .summary = "Stop hash fields from expiring",
     .arguments = "k:key#0 " FIELDS},
    {.id = 221,
     .name = "httl",
     .run = run_httl,
     DEADLINE_READ,
     .tips = "nondeterministic_output",
     .summary = "Get the seconds until hash fields expire"},
    {.id = 222,
     .name = "hpttl",
     .run = run_hpttl,
     DEADLINE_READ,
     .tips = "nondeterministic_output",
     .summary = "Get the milliseconds until hash fields expire"},
    {.id = 223,
     .name = "hexpiretime",
     .run = run_hexpiretime,
     DEADLINE_READ,
     .summary = "Get the Unix time in seconds at which hash fields expire"},
    {.id = 224,
     .name = "hpexpiretime",
     .run = run_hpexpiretime,
     DEADLINE_READ,
     .summary = "Get the Unix time in milliseconds at which hash fields expire"},
    {.id = 225,
     .name = "hgetex",
     .run = run_hgetex,
     FIELD_WRITE,
     .arity = -5,
     .key_flags = "RW ACCESS UPDATE",
     .since = "8.0.0",
     .summary = "Read hash fields and change when they expire",
     .arguments = "k:key#0 o:expiration?(" EXPIRY " t:persist=PERSIST) " FIELDS},
    {.id = 226,
     .name = "hsetex",
     .run = run_hsetex,
     FIELD_COMMAND,
     .arity = -6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .key_flags = "RW UPDATE",
     .since = "8.0.0",
     .summary = "Write hash fields together with their expiry, if conditions hold",
     .arguments = "k:key#0 o:key-condition?(t:nx=NX t:xx=XX) "
                  "o:condition?(t:fnx=FNX t:fxx=FXX) " EXPECTED " o:expiration?(" EXPIRY
                  " t:keepttl=KEEPTTL) "
                  "b:fields=FIELDS(i:numfields b:data*(s:field s:value))"},
    {.id = 227,
     .name = "hgetdel",
     .run = run_hgetdel,
     FIELD_CHANGE(COMMAND_NEVER_GROWS),
     .arity = -5,
     .element = 4,
     .key_flags = "RW ACCESS DELETE",
     .since = "8.0.0",
     .summary = "Read hash fields and delete them",
     .arguments = "k:key#0 " EXPECTED " " FIELDS},
};

const struct command_family field_expiry_family = {commands, COUNT_OF(commands)};
