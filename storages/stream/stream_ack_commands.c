/* stream_ack_commands.c: XDELEX, XACKDEL and XNACK, which take a counted list of IDs. */
#include "base/hash.h"
#include "base/memory.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream_commands.h"
#include "storages/stream/stream_effects.h"
#include "storages/stream/stream_references.h"

/* IDS numids id [id ...] */
struct id_list {
    uint32_t first, count; /* positions among the arguments; count 0: not given */
    struct stream_id *ids; /* after parse_ids(); owned */
};

/* The commands word these errors differently. */
struct id_list_errors {
    const char *not_positive, *too_few;
    bool is_32_bits; /* a larger count gets `not_positive` */
};

static bool is_id_list(const struct command_call *call, uint32_t at) {
    return at + 1 < call->count && command_option(call, at, "ids");
}

/* Leaves *at on the last ID. */
static bool locate_ids(struct command_call *call, uint32_t *at, struct id_list_errors errors,
                       struct id_list *list) {
    int64_t count;
    if (!command_at_least(call, *at + 1, 1, errors.not_positive, &count)) return false;
    if (errors.is_32_bits && count > INT32_MAX) return stream_refuse(call, errors.not_positive);
    list->first = *at + 2;
    if (count > call->count - list->first) return stream_refuse(call, errors.too_few);
    list->count = (uint32_t)count;
    *at = list->first + list->count - 1;
    return true;
}

static bool parse_ids(struct command_call *call, struct id_list *list) {
    list->ids = memory_allocate(list->count * sizeof(*list->ids));
    for (uint32_t i = 0; i < list->count; i++)
        if (!stream_parse_id(call, list->first + i, (struct stream_id_form){0}, &list->ids[i]))
            return false;
    return true;
}

/* --- XDELEX and XACKDEL ----------------------------------------------------------------------- */

/* The reply for one ID. */
enum outcome { NOT_FOUND = -1, DELETED = 1, STILL_REFERENCED = 2 };

struct deletion {
    struct stream *stream;
    struct stream_group *group; /* XACKDEL: acknowledges first */
    enum reference_policy policy;
    struct id_list list;
    /* For the effects: */
    struct buffer acknowledged, deleted;
    struct released_references released;
};

static bool parse_deletion(struct command_call *call, uint32_t at, struct deletion *deletion) {
    static const struct id_list_errors errors = {
        .not_positive = "ERR Number of IDs must be a positive integer",
        .too_few = "ERR The `numids` parameter must match the number of arguments",
    };
    for (; at < call->count; at++) {
        if (references_parse_policy(call, at, &deletion->policy)) continue;
        if (!is_id_list(call, at)) return stream_refuse(call, REPLY_SYNTAX_ERROR);
        if (!locate_ids(call, &at, errors, &deletion->list)) return false;
    }
    CHECK(deletion->list.count > 0); /* The arity leaves room for more than a policy. */
    return true;
}

static enum outcome delete_one(struct command_call *call, struct deletion *deletion,
                               struct stream_id id) {
    bool acknowledges = deletion->group != NULL;
    work_add(call->storages, COST_PENDING + cost_of_stream_seek(deletion->stream, id));
    if (acknowledges && !stream_pending_remove(deletion->group, id)) return NOT_FOUND;
    if (acknowledges) stream_collect_id(call, &deletion->acknowledged, id);
    if (!references_release(call, deletion->stream, deletion->policy, id, &deletion->released))
        return STILL_REFERENCED;
    if (!stream_delete(deletion->stream, id)) return acknowledges ? DELETED : NOT_FOUND;
    stream_collect_id(call, &deletion->deleted, id);
    return DELETED;
}

static void delete_all(struct command_call *call, struct deletion *deletion) {
    const struct stream *stream = deletion->stream;
    uint64_t length = stream->length;
    reply_array(call->reply, deletion->list.count);
    for (uint32_t i = 0; i < deletion->list.count; i++)
        reply_integer(call->reply, delete_one(call, deletion, deletion->list.ids[i]));
    stream_effect_ack(call, deletion->group, &deletion->acknowledged);
    references_emit(call, stream, &deletion->released);
    stream_effect_delete(call, &deletion->deleted);
    uint64_t detail = hash_chain(stream->length, stream_groups_logical_size(stream->groups));
    if (stream->length < length)
        keyspace_changed(call, call->args[1], "xdel", detail);
    else
        keyspace_changed_within(call, call->args[1], EVENT_NONE, detail);
}

static void run_deletion(struct command_call *call, bool acknowledges) {
    struct deletion deletion = {0};
    bool wrong_type = false;
    if (acknowledges) stream_note_lookup(call, 1);
    deletion.stream = stream_open(call, 1, &wrong_type);
    if (wrong_type || !parse_deletion(call, acknowledges ? 3 : 2, &deletion)) return;
    if (acknowledges && deletion.stream != NULL)
        deletion.group = stream_group_find(deletion.stream->groups, call->args[2]);
    if (deletion.stream == NULL || (acknowledges && deletion.group == NULL)) {
        reply_array(call->reply, deletion.list.count);
        for (uint32_t i = 0; i < deletion.list.count; i++)
            reply_integer(call->reply, NOT_FOUND);
        return;
    }
    if (parse_ids(call, &deletion.list) &&
        references_can_afford(call, deletion.stream, deletion.policy, deletion.list.count))
        delete_all(call, &deletion);
    memory_release(deletion.list.ids);
}

static void run_xdelex(struct command_call *call) {
    run_deletion(call, false);
}

static void run_xackdel(struct command_call *call) {
    run_deletion(call, true);
}

/* --- XNACK ------------------------------------------------------------------------------------ */

struct nack {
    struct stream *stream;
    struct stream_group *group;
    struct id_list list;
    int64_t deliveries; /* the new delivery count; -1: it follows from the old one */
    bool is_silent;     /* the last delivery does not count */
    bool forces;
};

static bool parse_nack_mode(struct command_call *call, struct nack *nack) {
    bool is_fatal = command_option(call, 3, "fatal");
    nack->is_silent = command_option(call, 3, "silent");
    nack->deliveries = is_fatal ? INT64_MAX : -1;
    return is_fatal || nack->is_silent || command_option(call, 3, "fail") ||
           stream_refuse(call, "ERR mode must be SILENT, FAIL, or FATAL");
}

/* Leaves *at on the option's last argument. */
static bool parse_nack_option(struct command_call *call, uint32_t *at, struct nack *nack) {
    static const struct id_list_errors errors = {
        .not_positive = "ERR numids must be a positive integer",
        .is_32_bits = true,
        .too_few = "ERR number of IDs doesn't match numids",
    };
    if (is_id_list(call, *at)) return locate_ids(call, at, errors, &nack->list);
    if (command_option(call, *at, "force")) {
        nack->forces = true;
        return true;
    }
    if (*at + 1 < call->count && command_option(call, *at, "retrycount")) {
        if (!command_integer(call, ++*at, &nack->deliveries)) return false;
        return nack->deliveries >= 0 ||
               stream_refuse(call, "ERR Invalid RETRYCOUNT value, must be >= 0");
    }
    reply_error_format(call->reply, "ERR Unrecognized XNACK option '%.*s'",
                       (int)call->args[*at].size, call->args[*at].data);
    return false;
}

static bool parse_nack(struct command_call *call, struct nack *nack) {
    if (!parse_nack_mode(call, nack)) return false;
    for (uint32_t at = 4; at < call->count; at++)
        if (!parse_nack_option(call, &at, nack)) return false;
    if (nack->list.count == 0) return stream_refuse(call, "ERR syntax error, expected IDS keyword");
    return parse_ids(call, &nack->list);
}

static bool nack_one(struct command_call *call, const struct nack *nack, struct stream_id id) {
    work_add(call->storages, 3ULL * COST_PENDING);
    if (stream_pending_find(nack->group, id) == NULL) {
        struct stream_entry entry;
        if (!nack->forces) return false;
        work_add(call->storages, cost_of_stream_seek(nack->stream, id));
        if (!stream_find(nack->stream, id, &entry)) return false;
    }
    struct stream_pending *pending = stream_pending_nack(nack->group, id);
    if (nack->deliveries >= 0)
        pending->deliveries = nack->deliveries;
    else if (nack->is_silent && pending->deliveries > 0)
        pending->deliveries -= 1;
    return true;
}

static void run_xnack(struct command_call *call) {
    struct nack nack = {0};
    nack.group = stream_open_group(call, &nack.stream);
    if (nack.group != NULL && parse_nack(call, &nack)) {
        int64_t released = 0;
        for (uint32_t i = 0; i < nack.list.count; i++)
            released += nack_one(call, &nack, nack.list.ids[i]);
        if (released > 0) {
            keyspace_changed_within(call, call->args[1], EVENT_NONE, nack.group->nacked.size);
            stream_note_claimable(call, call->args[1]);
        }
        reply_integer(call->reply, released);
    }
    memory_release(nack.list.ids);
}

/* --- rows ------------------------------------------------------------------------------------- */

#define POLICY_ARGUMENT "o:condition?(t:keepref=KEEPREF t:delref=DELREF t:acked=ACKED)"
#define IDS_ARGUMENT "b:ids=IDS(i:numids s:id*)"
#define DELETION_COMPLEXITY                                                                        \
    "O(log N) for each ID. With DELREF or ACKED, multiplied by the number of consumer groups."

static const struct command commands[] = {
    {.id = 926,
     .name = "xdelex",
     .run = run_xdelex,
     .arity = -5,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW DELETE",
     .categories = "stream",
     .group = "stream",
     .since = "8.2.0",
     .complexity = DELETION_COMPLEXITY,
     .summary = "Delete entries, and choose what happens to those that consumer groups refer to.",
     .arguments = "k:key#0 " POLICY_ARGUMENT " " IDS_ARGUMENT},
    {.id = 927,
     .name = "xackdel",
     .run = run_xackdel,
     .arity = -6,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE DELETE",
     .categories = "stream",
     .group = "stream",
     .since = "8.2.0",
     .complexity = DELETION_COMPLEXITY,
     .summary = "Acknowledge pending entries in one consumer group, then delete them like XDELEX.",
     .arguments = "k:key#0 s:group " POLICY_ARGUMENT " " IDS_ARGUMENT},
    {.id = 928,
     .name = "xnack",
     .run = run_xnack,
     .arity = -7,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN_TO_REDIS_8,
     .flags = COMMAND_WRITE | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW UPDATE",
     .categories = "stream",
     .group = "stream",
     .since = "8.8.0",
     .complexity = "O(log N) for each ID, where N is the number of pending entries.",
     .summary = "Take pending entries from their consumers, so that others can claim them at once.",
     .arguments = "k:key#0 s:group o:mode(t:silent=SILENT t:fail=FAIL t:fatal=FATAL) " IDS_ARGUMENT
                  " i:count=RETRYCOUNT? t:force=FORCE?"},
};

const struct command_family stream_ack_family = {commands, COUNT_OF(commands)};
