/* stream_commands.c: XADD, XTRIM, XDEL, XSETID, XLEN, XRANGE, XREVRANGE. */
#include "storages/stream/stream_commands.h"

#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/rdb/rdb_effect.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_effects.h"
#include "storages/stream/stream_references.h"

static const struct stream_id_form plain_id = {0};

static uint64_t hash_of(struct stream_id id) {
    return hash_chain(id.ms, id.sequence);
}

static bool refuse(struct command_call *call, const char *text) {
    reply_error(call->reply, text);
    return false;
}

/* A block is copied when it grows, and is loaded from a listpack that can be far larger. */
struct stream_limits stream_limits_for(struct storages *storages) {
    enum { NODE_BYTES_MAX = 1 << 20 };
    const struct storages_settings *settings = storages_settings(storages);
    int64_t bytes = settings->stream_node_max_bytes;
    if (UNLIKELY(bytes == 0 || bytes > NODE_BYTES_MAX) &&
        storages_level(storages) >= LEVEL_OF_STREAM_NODES)
        bytes = NODE_BYTES_MAX;
    return (struct stream_limits){bytes, settings->stream_node_max_entries};
}

/* --- trimming -----------------------------------------------------------------------------------
 */

/* The options of XADD and XTRIM. */
struct trim_options {
    struct stream_trim trim;
    bool is_given, has_limit, only_existing;
    enum reference_policy policy;
};

static bool parse_threshold(struct command_call *call, uint32_t *at, struct trim_options *options) {
    struct stream_trim *trim = &options->trim;
    if (options->is_given)
        return refuse(call, "ERR syntax error, MAXLEN and MINID options at the same time are not "
                            "compatible");
    options->is_given = true;
    trim->by_id = command_option(call, *at, "minid");
    *at += 1;
    bool has_more = *at + 1 < call->count;
    trim->is_rough = has_more && bytes_equal(call->args[*at], BYTES("~"));
    if (trim->is_rough || (has_more && bytes_equal(call->args[*at], BYTES("=")))) *at += 1;
    if (trim->by_id) return stream_parse_id(call, *at, plain_id, &trim->from);
    int64_t length;
    if (!command_integer(call, *at, &length)) return false;
    if (length < 0) return refuse(call, "ERR The MAXLEN argument must be >= 0.");
    trim->length = (uint64_t)length;
    return true;
}

/* Takes one option; *at is its last argument then. *known: whether it is one. */
static bool parse_option(struct command_call *call, uint32_t *at, struct trim_options *options,
                         bool *known) {
    bool has_more = *at + 1 < call->count;
    *known = true;
    if (has_more && (command_option(call, *at, "maxlen") || command_option(call, *at, "minid")))
        return parse_threshold(call, at, options);
    if (has_more && command_option(call, *at, "limit")) {
        *at += 1;
        options->has_limit = true;
        if (!command_integer(call, *at, &options->trim.limit)) return false;
        return options->trim.limit >= 0 || refuse(call, "ERR The LIMIT argument must be >= 0.");
    }
    *known = references_parse_policy(call, *at, &options->policy);
    return true;
}

/* How much a rough trim may do at once if the client does not say. */
static int64_t usual_limit(const struct command_call *call) {
    int64_t entries = stream_limits_for(call->storages).block_entries;
    if (entries <= 0) return 10000;
    return entries > 10000 ? 1000000 : 100 * entries;
}

static bool check_options(struct command_call *call, struct trim_options *options) {
    if (options->trim.limit != 0 && !options->is_given)
        return refuse(call, "ERR syntax error, LIMIT cannot be used without specifying a trimming "
                            "strategy");
    /* Redis replicates `~ n LIMIT m` as `= k LIMIT m`, where k is the length that it reached. */
    if (options->has_limit && command_is_from_source(call)) {
        options->has_limit = false;
        options->trim.limit = 0;
    }
    if (options->has_limit && !options->trim.is_rough)
        return refuse(call, "ERR syntax error, LIMIT cannot be used without the special ~ option");
    if (!options->has_limit && options->trim.is_rough) options->trim.limit = usual_limit(call);
    return true;
}

static bool can_afford_trim(struct command_call *call, const struct stream *stream,
                            const struct trim_options *options) {
    return stream == NULL || !options->is_given ||
           references_can_afford_trim(call, stream, options->policy, &options->trim);
}

static uint64_t trim(struct command_call *call, struct stream *stream,
                     const struct trim_options *options) {
    uint64_t trimmed =
        options->is_given ? references_trim(call, stream, options->policy, &options->trim) : 0;
    if (trimmed > 0)
        work_add(call->storages,
                 trimmed / 4 + (options->trim.is_rough
                                    ? 0
                                    : 2 * cost_of_stream_seek(stream, stream_first_id(stream))));
    if (trimmed > 0) keyspace_changed(call, call->args[1], "xtrim", trimmed);
    return trimmed;
}

/* A replica's blocks may be split differently, so the effect has the exact length. */
static uint64_t trim_and_emit(struct command_call *call, struct stream *stream,
                              const struct trim_options *options) {
    uint64_t trimmed = trim(call, stream, options);
    if (trimmed > 0 && !references_look_at_groups(options->policy))
        EFFECT(call, BYTES("xtrim"), call->args[1], BYTES("MAXLEN"), BYTES("="),
               EFFECT_INTEGER((int64_t)stream->length));
    return trimmed;
}

static void run_xtrim(struct command_call *call) {
    struct trim_options options = {0};
    bool wrong_type = false;
    for (uint32_t at = 2; at < call->count; at++) {
        bool known;
        if (!parse_option(call, &at, &options, &known)) return;
        if (known) continue;
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    if (!options.is_given) {
        reply_error(call->reply,
                    options.trim.limit != 0
                        ? "ERR syntax error, LIMIT cannot be used without specifying a "
                          "trimming strategy"
                        : "ERR syntax error, XTRIM must be called with a trimming "
                          "strategy");
        return;
    }
    if (!check_options(call, &options)) return;
    struct stream *stream = stream_open(call, 1, &wrong_type);
    if (wrong_type || !can_afford_trim(call, stream, &options)) return;
    reply_integer(call->reply, stream == NULL ? 0 : (int64_t)trim_and_emit(call, stream, &options));
}

/* --- adding -------------------------------------------------------------------------------------
 */

/* What the client says of the new entry's ID: nothing, all, or the ms only. */
struct wanted_id {
    bool is_given, any_sequence;
    struct stream_id id;
    struct idmp_option idmp;
};

/* Options, then the ID, which *at leads to. */
static bool parse_xadd(struct command_call *call, uint32_t *at, struct trim_options *options,
                       struct wanted_id *wanted) {
    struct stream_id_form form = {.any = &wanted->any_sequence};
    for (*at = 2; *at < call->count; *at += 1) {
        bool known;
        if (bytes_equal(call->args[*at], BYTES("*"))) break;
        if (!parse_option(call, at, options, &known)) return false;
        if (known) continue;
        if (command_option(call, *at, "nomkstream")) {
            options->only_existing = true;
            continue;
        }
        if (idmp_is_option(call, *at)) {
            if (!idmp_parse_option(call, at, &wanted->idmp)) return false;
            continue;
        }
        wanted->is_given = true;
        if (!stream_parse_id(call, *at, form, &wanted->id)) return false;
        if (idmp_option_is_given(&wanted->idmp) && !call->is_imported &&
            !command_is_from_source(call))
            return refuse(call, "ERR syntax error, IDMP/IDMPAUTO can be used only with "
                                "auto-generated IDs");
        break;
    }
    return check_options(call, options);
}

/* The ID of the next entry; false if the wanted one is not above the last. */
static bool next_id(const struct command_call *call, const struct stream *stream,
                    const struct wanted_id *wanted, struct stream_id *id) {
    struct stream_id last = stream == NULL ? stream_id_min : stream->last;
    *id = wanted->id;
    if (!wanted->is_given) {
        int64_t now_ms = stream_wall_ms(call, call->now_ms);
        *id = (struct stream_id){now_ms < 0 ? 0 : (uint64_t)now_ms, 0};
        if (id->ms > last.ms) return true;
        *id = last;
        return stream_id_step(id, false);
    }
    if (wanted->any_sequence && last.ms == id->ms) {
        id->sequence = last.sequence + 1;
        return last.sequence != UINT64_MAX;
    }
    return stream_id_compare(*id, last) > 0;
}

static bool fits(const struct command_call *call, uint32_t first) {
    uint64_t size = 0;
    for (uint32_t i = first; i < call->count; i++)
        size += call->args[i].size;
    return size <= STREAM_ENTRY_MAX;
}

/* `length`: of the stream after it was trimmed, or -1. */
static void emit_xadd(struct command_call *call, struct stream_id id, uint32_t first,
                      int64_t length) {
    if (!effects_are_on(call->storages)) return;
    uint32_t words = call->count - first;
    struct effects *effects = effect_open(call, (uint64_t)words + (length < 0 ? 3 : 6));
    effect_add_all(effects, (struct bytes[]){BYTES("xadd"), call->args[1]}, 2);
    if (length >= 0)
        effect_add_all(effects,
                       (struct bytes[]){BYTES("MAXLEN"), BYTES("="), EFFECT_INTEGER(length)}, 3);
    effect_add(effects, EFFECT_STREAM_ID(id));
    effect_add_all(effects, call->args + first, words);
}

/* After the entry was added. An IDMP option is not passed on, because a replica that still has an
 * older record would drop the entry as a duplicate. */
static void finish_xadd(struct command_call *call, struct stream *stream, uint32_t first,
                        const struct trim_options *options, const struct idmp_option *idmp) {
    struct stream_id id = stream->last;
    if (!idmp_option_is_given(idmp) && !references_look_at_groups(options->policy)) {
        bool has_trimmed = trim(call, stream, options) > 0;
        emit_xadd(call, id, first, has_trimmed ? (int64_t)stream->length : -1);
        return;
    }
    emit_xadd(call, id, first, -1);
    if (idmp_option_is_given(idmp) && effects_are_on(call->storages)) {
        EFFECT(call, BYTES("XIDMPRECORD"), call->args[1], idmp->key.producer, idmp->key.iid,
               EFFECT_STREAM_ID(id));
        effects_note_need(&call->storages->effects, EFFECTS_NEED_REDIS_8_STREAMS);
    }
    (void)trim_and_emit(call, stream, options);
}

static void run_xadd(struct command_call *call) {
    struct trim_options options = {0};
    struct wanted_id wanted = {0};
    uint32_t at;
    if (!parse_xadd(call, &at, &options, &wanted)) return;
    uint32_t first = at + 1;
    if (call->count < first + 2 || (call->count - first) % 2 != 0) {
        reply_error(call->reply, "ERR wrong number of arguments for 'xadd' command");
        return;
    }
    if (wanted.is_given && !wanted.any_sequence && stream_id_equal(wanted.id, stream_id_min)) {
        reply_error(call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    bool wrong_type = false;
    struct stream *stream = stream_open(call, 1, &wrong_type);
    if (wrong_type) return;
    if (stream == NULL && options.only_existing) {
        reply_null(call->reply);
        return;
    }
    if (idmp_option_is_given(&wanted.idmp)) {
        idmp_complete_option(call, first, &wanted.idmp);
        if (stream != NULL && !wanted.is_given &&
            idmp_reply_to_duplicate(call, stream, &wanted.idmp))
            return;
    }
    if (!can_afford_trim(call, stream, &options)) return;
    struct stream_id id;
    if (stream != NULL && stream_id_equal(stream->last, stream_id_max)) {
        reply_error(call->reply, "ERR The stream has exhausted the last possible ID, unable to add "
                                 "more items");
    } else if (!next_id(call, stream, &wanted, &id)) {
        reply_error(call->reply, "ERR The ID specified in XADD is equal or smaller than the target "
                                 "stream top item");
    } else if (!fits(call, first)) {
        reply_error(call->reply, "ERR Elements are too large to be stored");
    } else {
        struct stream_limits limits = stream_limits_for(call->storages);
        if (stream == NULL) stream = stream_create_at(call, 1);
        stream_add(stream, id, call->args + first, (call->count - first) / 2, &limits);
        idmp_note_entry(call, stream, &wanted.idmp, id);
        stream_reply_id(call->reply, id);
        keyspace_changed(call, call->args[1], "xadd", hash_of(id));
        finish_xadd(call, stream, first, &options, &wanted.idmp);
        stream_note_news(call, call->args[1]);
    }
}

/* --- removing and setting -----------------------------------------------------------------------
 */

static void run_xdel(struct command_call *call) {
    bool wrong_type = false;
    int64_t deleted = 0;
    struct stream_id *ids = NULL;
    struct stream *stream = stream_open(call, 1, &wrong_type);
    if (stream == NULL) {
        if (!wrong_type) reply_integer(call->reply, 0);
        return;
    }
    if (stream_parse_ids(call, 2, &ids)) {
        for (uint32_t i = 0; i < call->count - 2; i++) {
            work_add(call->storages, cost_of_stream_seek(stream, ids[i]));
            deleted += stream_delete(stream, ids[i]);
        }
        if (deleted > 0) keyspace_changed(call, call->args[1], "xdel", stream->length);
        reply_integer(call->reply, deleted);
    }
    memory_release(ids);
}

struct xsetid {
    struct stream_id last, max_deleted;
    int64_t entries_added; /* -1: not told */
};

static bool parse_xsetid(struct command_call *call, struct xsetid *wanted) {
    *wanted = (struct xsetid){.entries_added = -1};
    if (!stream_parse_id(call, 2, plain_id, &wanted->last)) return false;
    for (uint32_t at = 3; at < call->count; at += 2) {
        bool has_value = at + 1 < call->count;
        if (has_value && command_option(call, at, "entriesadded")) {
            if (!command_integer(call, at + 1, &wanted->entries_added)) return false;
            if (wanted->entries_added < 0)
                return refuse(call, "ERR entries_added must be positive");
        } else if (has_value && command_option(call, at, "maxdeletedid")) {
            if (!stream_parse_id(call, at + 1, plain_id, &wanted->max_deleted)) return false;
            if (stream_id_compare(wanted->last, wanted->max_deleted) < 0)
                return refuse(call, "ERR The ID specified in XSETID is smaller than the provided "
                                    "max_deleted_entry_id");
        } else {
            return refuse(call, REPLY_SYNTAX_ERROR);
        }
    }
    return true;
}

/* The last entry's ID. Requires one. */
static struct stream_id top_id(const struct stream *stream) {
    struct stream_walk walk = stream_walk(stream, stream_id_min, stream_id_max, true);
    bool found = stream_walk_next(&walk);
    CHECK(found);
    struct stream_id id = walk.entry.id;
    stream_walk_end(&walk);
    return id;
}

static void run_xsetid(struct command_call *call) {
    struct xsetid wanted;
    bool wrong_type = false;
    if (!parse_xsetid(call, &wanted)) return;
    struct stream *stream = stream_open(call, 1, &wrong_type);
    work_add(call->storages, 2 * cost_of_stream_seek(stream, stream_id_max));
    if (stream == NULL) {
        if (!wrong_type) reply_error(call->reply, REPLY_NO_SUCH_KEY);
    } else if (storages_replies_as_redis_8(call->storages) &&
               stream_id_compare(wanted.last, stream->max_deleted) < 0) {
        reply_error(call->reply, "ERR The ID specified in XSETID is smaller than current "
                                 "max_deleted_entry_id");
    } else if (stream->length > 0 && stream_id_compare(wanted.last, top_id(stream)) < 0) {
        reply_error(call->reply, "ERR The ID specified in XSETID is smaller than the target stream "
                                 "top item");
    } else if (stream->length > 0 && wanted.entries_added >= 0 &&
               stream->length > (uint64_t)wanted.entries_added) {
        reply_error(call->reply, "ERR The entries_added specified in XSETID is smaller than the "
                                 "target stream length");
    } else {
        bool redis_8_refuses = stream_id_compare(wanted.last, stream->max_deleted) < 0;
        if (redis_8_refuses &&
            !rdb_effect_require_room(
                call, keyspace_physical(call->storages, call->db, call->args[1]), false))
            return;
        if (stream_id_compare(wanted.last, stream->last) < 0)
            stream_groups_forget_deleted(stream->groups);
        stream->last = wanted.last;
        if (wanted.entries_added >= 0) stream->entries_added = (uint64_t)wanted.entries_added;
        if (!stream_id_equal(wanted.max_deleted, stream_id_min))
            stream->max_deleted = wanted.max_deleted;
        keyspace_changed(call, call->args[1], "xsetid", hash_of(wanted.last));
        if (redis_8_refuses) rdb_effect_of_key(call);
        reply_ok(call->reply);
    }
}

/* --- looking ------------------------------------------------------------------------------------
 */

static void run_xlen(struct command_call *call) {
    bool wrong_type = false;
    const struct stream *stream = stream_open(call, 1, &wrong_type);
    if (!wrong_type) reply_integer(call->reply, stream == NULL ? 0 : (int64_t)stream->length);
}

/* -1: all. */
static bool parse_range_count(struct command_call *call, int64_t *count) {
    *count = -1;
    for (uint32_t at = 4; at < call->count; at += 2) {
        if (at + 1 >= call->count || !command_option(call, at, "count"))
            return refuse(call, REPLY_SYNTAX_ERROR);
        if (!command_integer(call, at + 1, count)) return false;
        if (*count < 0) *count = 0;
    }
    return true;
}

static void reply_range(struct command_call *call, bool backwards) {
    struct stream_id first, last;
    int64_t count;
    bool wrong_type = false;
    if (!stream_parse_start(call, backwards ? 3 : 2, &first) ||
        !stream_parse_end(call, backwards ? 2 : 3, &last) || !parse_range_count(call, &count))
        return;
    const struct stream *stream = stream_open(call, 1, &wrong_type);
    if (wrong_type) return;
    if (stream == NULL) {
        reply_array(call->reply, 0);
        return;
    }
    if (count == 0) {
        reply_null_array(call->reply);
        return;
    }
    uint64_t replied = 0;
    size_t mark = reply_deferred_open(call->reply);
    work_add(call->storages, backwards ? 2 * cost_of_stream_seek(stream, last)
                                       : cost_of_stream_seek(stream, first));
    struct stream_walk walk = stream_walk(stream, first, last, backwards);
    for (; replied != (uint64_t)count && stream_walk_next(&walk); replied++)
        stream_reply_entry(call->reply, &walk.entry);
    work_add(call->storages, replied * COST_STREAM_ENTRY);
    stream_walk_end(&walk);
    reply_deferred_array(call->reply, mark, replied);
}

static void run_xrange(struct command_call *call) {
    reply_range(call, false);
}

static void run_xrevrange(struct command_call *call) {
    reply_range(call, true);
}

/* --- rows ---------------------------------------------------------------------------------------
 */

#define RANGE_COMPLEXITY "O(log B + M) for a stream of B blocks and M returned entries"
#define TRIM_ARGUMENTS                                                                             \
    "(o:strategy(t:maxlen=MAXLEN t:minid=MINID@6.2.0) o:operator?(t:equal== t:approximately=~) "   \
    "s:threshold i:count=LIMIT@6.2.0?)"
#define POLICY_ARGUMENT " o:condition@8.2.0?(t:keepref=KEEPREF t:delref=DELREF t:acked=ACKED)"

static const struct command commands[] = {
    {.id = 900,
     .name = "xadd",
     .run = run_xadd,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST | COMMAND_ADDS_ARGUMENTS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .key_notes = "MAXLEN and MINID can delete existing entries",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log B) for a stream of B blocks, plus that of XTRIM",
     .summary = "Write an entry at the end of a stream, and optionally trim its start",
     .arguments = "k:key#0 t:nomkstream=NOMKSTREAM@6.2.0?" POLICY_ARGUMENT
                  " o:idmp@8.6.0?(s:pid=IDMPAUTO b:idmp=IDMP(s:pid s:iid)) b:trim?" TRIM_ARGUMENTS
                  " o:id_or_auto(t:auto_id=* s:id) b:field_value*(s:field s:value)"},
    {.id = 901,
     .name = "xtrim",
     .run = run_xtrim,
     .arity = -4,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .tips = "nondeterministic_output",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log B) per dropped block, of B. With DELREF or ACKED, a step per entry",
     .summary = "Drop a stream's oldest entries, by length or by ID",
     .arguments = "k:key#0 b:trim" TRIM_ARGUMENTS POLICY_ARGUMENT},
    {.id = 902,
     .name = "xdel",
     .run = run_xdel,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(log B) per ID for a stream of B blocks, plus a walk within a block",
     .summary = "Delete stream entries by ID, and count those that existed",
     .arguments = "k:key#0 s:id*"},
    {.id = 903,
     .name = "xsetid",
     .run = run_xsetid,
     .arity = -3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Overwrite a stream's last ID, and its records of added and deleted entries",
     .arguments = "k:key#0 s:last-id i:entries_added=ENTRIESADDED@7.0.0? "
                  "s:max_deleted_entry_id=MAXDELETEDID@7.0.0?"},
    {.id = 904,
     .name = "xlen",
     .run = run_xlen,
     .arity = 2,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Count a stream's entries",
     .arguments = "k:key#0"},
    {.id = 905,
     .name = "xrange",
     .run = run_xrange,
     .arity = -4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = RANGE_COMPLEXITY,
     .summary = "Read the stream entries between two IDs, oldest first",
     .arguments = "k:key#0 s:start s:end i:count=COUNT?"},
    {.id = 906,
     .name = "xrevrange",
     .run = run_xrevrange,
     .arity = -4,
     .place = COMMAND_READ,
     .flags = COMMAND_READONLY,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RO ACCESS",
     .categories = "stream",
     .group = "stream",
     .since = "5.0.0",
     .complexity = RANGE_COMPLEXITY,
     .summary = "Read the stream entries between two IDs, newest first",
     .arguments = "k:key#0 s:end s:start i:count=COUNT?"},
};

const struct command_family stream_family = {commands, COUNT_OF(commands)};
