/* idmp_commands.c: idempotent producers: the IDMP and IDMPAUTO options of XADD (stream_commands.h),
 * XCFGSET and XIDMPRECORD. The records are in idmp.h. */
#include "base/hash.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_view.h"

/* --- records ---------------------------------------------------------------------------------- */

static struct idmp *open_idmp(const struct storages *storages, struct stream *stream) {
    if (stream->idmp == NULL)
        stream->idmp = idmp_create(idmp_config_of(NULL), storages_hash_seed(storages));
    return stream->idmp;
}

void idmp_apply_settings(struct storages *storages, struct stream *stream) {
    const struct storages_settings *settings = storages_settings(storages);
    struct idmp_config config = {settings->stream_idmp_duration, settings->stream_idmp_maxsize};
    if (!idmp_config_equal(config, idmp_config_of(NULL)))
        open_idmp(storages, stream)->config = config;
}

/* An AOF does not say when a command ran. Redis counts a record's age from its entry's ID. */
static int64_t record_time(const struct command_call *call, struct stream_id id) {
    if (!call->is_imported) return call->now_ms;
    return id.ms > INT64_MAX ? INT64_MAX : (int64_t)id.ms;
}

static void purge(struct command_call *call, struct idmp *idmp, struct bytes producer) {
    work_add(call->storages, idmp_purge(idmp, producer, call->now_ms) * COST_INSERT);
}

static void add_record(struct command_call *call, struct stream *stream, struct idmp_key key,
                       struct stream_id id) {
    struct idmp *idmp = open_idmp(call->storages, stream);
    purge(call, idmp, key.producer);
    idmp_add(idmp, idmp_open_producer(idmp, key.producer), key.iid, id, record_time(call, id));
    idmp->added += 1;
    work_add(call->storages, 4ULL * COST_INSERT);
}

static const struct idmp_record *find_record(const struct command_call *call,
                                             const struct stream *stream, struct idmp_key key) {
    return stream->idmp == NULL ? NULL : idmp_find(stream->idmp, key, call->now_ms);
}

/* --- XADD ------------------------------------------------------------------------------------- */

bool idmp_is_option(const struct command_call *call, uint32_t at) {
    bool is_named = (at + 2 < call->count && command_option(call, at, "idmp")) ||
                    (at + 1 < call->count && command_option(call, at, "idmpauto"));
    return is_named && command_has_level(call, LEVEL_OF_REDIS_8);
}

bool idmp_parse_option(struct command_call *call, uint32_t *at, struct idmp_option *option) {
    if (idmp_option_is_given(option))
        return stream_refuse(call, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
    option->is_auto = command_option(call, *at, "idmpauto");
    option->key.producer = call->args[++*at];
    if (option->key.producer.size == 0) {
        reply_error_format(call->reply, "ERR syntax error, %s requires a non-empty producer ID",
                           option->is_auto ? "IDMPAUTO" : "IDMP");
        return false;
    }
    if (option->is_auto) return true;
    option->key.iid = call->args[++*at];
    return option->key.iid.size > 0 ||
           stream_refuse(call, "ERR syntax error, IDMP requires a non-empty idempotent ID");
}

/* Two independent 64-bit sums over the pairs. A sum ignores the order of the pairs, but unlike XOR
 * it does not cancel a pair that occurs twice. The result is stored, so it must never change. */
void idmp_complete_option(const struct command_call *call, uint32_t first,
                          struct idmp_option *option) {
    if (!option->is_auto) return;
    for (size_t half = 0; half < 2; half++) {
        uint64_t sum = 0;
        for (uint32_t at = first; at < call->count; at += 2)
            sum += hash_bytes(call->args[at + 1], hash_bytes(call->args[at], half));
        store_u64(option->auto_iid + half * sizeof(sum), sum);
    }
    option->key.iid = bytes_of(option->auto_iid, sizeof(option->auto_iid));
}

bool idmp_reply_to_duplicate(struct command_call *call, struct stream *stream,
                             const struct idmp_option *option) {
    const struct idmp_record *record = find_record(call, stream, option->key);
    /* Redis logs an added entry with its ID and a duplicate with "*", whatever we remember. */
    if (record == NULL && !call->is_imported && !command_is_from_source(call)) return false;
    struct idmp *idmp = open_idmp(call->storages, stream);
    idmp->duplicates += 1;
    stream_reply_id(call->reply, record == NULL ? stream->last : record->id);
    keyspace_changed_within(call, call->args[1], EVENT_NONE, idmp->duplicates);
    return true;
}

void idmp_note_entry(struct command_call *call, struct stream *stream,
                     const struct idmp_option *option, struct stream_id id) {
    if (idmp_option_is_given(option))
        add_record(call, stream, option->key, id);
    else if (stream->idmp != NULL)
        purge(call, stream->idmp, BYTES(""));
}

/* --- XCFGSET ---------------------------------------------------------------------------------- */

struct parameter {
    const char *option, *name, *unit;
    int64_t maximum;
    int64_t *value;
    bool is_given;
};

static bool parse_parameter(struct command_call *call, uint32_t at, struct parameter *parameter) {
    if (parameter->is_given) {
        reply_error_format(call->reply, "ERR %s specified multiple times", parameter->name);
        return false;
    }
    parameter->is_given = true;
    if (!command_integer(call, at, parameter->value)) return false;
    if (*parameter->value >= 1 && *parameter->value <= parameter->maximum) return true;
    reply_error_format(call->reply, "ERR %s must be between 1 and %lld %s", parameter->name,
                       (long long)parameter->maximum, parameter->unit);
    return false;
}

static bool parse_config(struct command_call *call, struct idmp_config *config) {
    struct parameter parameters[] = {
        {"idmp-duration", "IDMP-DURATION", "seconds", STREAM_IDMP_DURATION_MAX, &config->duration_s,
         false},
        {"idmp-maxsize", "IDMP-MAXSIZE", "entries", STREAM_IDMP_MAXSIZE_MAX, &config->max_size,
         false},
    };
    if (call->count == 2)
        return stream_refuse(call, "ERR At least one parameter must be specified");
    for (uint32_t at = 2; at < call->count; at += 2) {
        struct parameter *named = NULL;
        for (size_t i = 0; i < COUNT_OF(parameters); i++)
            if (command_option(call, at, parameters[i].option)) named = &parameters[i];
        if (named == NULL || at + 1 == call->count) return stream_refuse(call, REPLY_SYNTAX_ERROR);
        if (!parse_parameter(call, at + 1, named)) return false;
    }
    return true;
}

/* Forgets all records but keeps the counters. There may be many, so an otherwise empty stream takes
 * them along to be freed in pieces. */
static void reconfigure(struct storages *storages, struct stream *stream,
                        struct idmp_config config) {
    struct stream *rest = stream_create();
    rest->idmp = open_idmp(storages, stream);
    idmp_touch_all(rest->idmp);
    stream->idmp = idmp_create(config, storages_hash_seed(storages));
    stream->idmp->added = rest->idmp->added;
    stream->idmp->duplicates = rest->idmp->duplicates;
    keyspace_release_value(storages, ITEM_STREAM, rest);
}

static void run_xcfgset(struct command_call *call) {
    struct stream *stream = stream_open_existing(call, 1);
    if (stream == NULL) return;
    struct idmp_config config = idmp_config_of(stream->idmp);
    if (!parse_config(call, &config)) return;
    if (!idmp_config_equal(config, idmp_config_of(stream->idmp))) {
        reconfigure(call->storages, stream, config);
        keyspace_changed_within(call, call->args[1], EVENT_NONE, 0);
    }
    reply_ok(call->reply);
}

/* --- XIDMPRECORD ------------------------------------------------------------------------------ */

/* The error, or NULL. */
static const char *record_entry(struct command_call *call, struct stream *stream,
                                struct stream_id id) {
    struct idmp_key key = {.producer = call->args[2], .iid = call->args[3]};
    struct stream_entry entry;
    work_add(call->storages, cost_of_stream_seek(stream, id));
    /* A rewritten AOF may hold records of deleted entries, and reuse iids that had expired. */
    if (!call->is_imported && !command_is_from_source(call)) {
        if (!stream_find(stream, id, &entry)) return "ERR No such message in stream";
        const struct idmp_record *record = find_record(call, stream, key);
        if (record != NULL && stream_id_equal(record->id, id)) return NULL;
        if (record != NULL)
            return "ERR IID already exists for this producer with a different stream ID";
    }
    add_record(call, stream, key, id);
    keyspace_changed_within(call, call->args[1], EVENT_NONE, stream->idmp->added);
    return NULL;
}

static bool parse_xidmprecord(struct command_call *call, struct stream_id *id) {
    if (!stream_parse_id(call, 4, (struct stream_id_form){0}, id)) return false;
    if (call->args[2].size == 0) return stream_refuse(call, "ERR producer ID must be non-empty");
    return call->args[3].size > 0 || stream_refuse(call, "ERR idempotent ID must be non-empty");
}

static void run_xidmprecord(struct command_call *call) {
    struct stream_id id;
    if (!parse_xidmprecord(call, &id)) return;
    struct stream *stream = stream_open_existing(call, 1);
    if (stream == NULL) return;
    const char *error = record_entry(call, stream, id);
    if (error == NULL)
        reply_ok(call->reply);
    else
        reply_error(call->reply, error);
}

/* --- rows ------------------------------------------------------------------------------------- */

static const struct command commands[] = {
    {.id = 929,
     .name = "xcfgset",
     .run = run_xcfgset,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN_TO_REDIS_8,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "8.6.0",
     .complexity = "O(1)",
     .summary = "Set how long and how many idempotent IDs a stream remembers for each producer.",
     .arguments = "k:key#0 i:idmp-duration=IDMP-DURATION? i:idmp-maxsize=IDMP-MAXSIZE?"},
    {.id = 930,
     .name = "xidmprecord",
     .run = run_xidmprecord,
     .arity = 5,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN_TO_REDIS_8,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "8.6.2",
     .complexity = "O(1)",
     .summary = "Attach a producer's idempotent ID to an existing entry. Used by AOF files.",
     .arguments = "k:key#0 s:pid s:iid s:stream-id"},
};

const struct command_family idmp_family = {commands, COUNT_OF(commands)};
