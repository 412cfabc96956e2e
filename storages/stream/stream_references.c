/* stream_references.c: see stream_references.h. There is no index from entries to groups: it would
 * cost memory and time for every delivery, also where these options are never used. */
#include "storages/stream/stream_references.h"

#include "base/memory.h"
#include "storages/core/keyspace/work.h"
#include "storages/stream/stream_effects.h"
#include "storages/stream/stream_groups.h"

bool references_parse_policy(const struct command_call *call, uint32_t at,
                             enum reference_policy *policy) {
    if (*policy != REFERENCES_DEFAULT || !command_has_level(call, LEVEL_OF_REDIS_8)) return false;
    if (command_option(call, at, "keepref")) *policy = REFERENCES_KEEP;
    if (command_option(call, at, "delref")) *policy = REFERENCES_DELETE;
    if (command_option(call, at, "acked")) *policy = REFERENCES_ACKED;
    return *policy != REFERENCES_DEFAULT;
}

bool references_look_at_groups(enum reference_policy policy) {
    return policy == REFERENCES_DELETE || policy == REFERENCES_ACKED;
}

static uint64_t cost_per_entry(const struct stream *stream) {
    return (uint64_t)stream_groups_count(stream->groups) * COST_PENDING;
}

bool references_can_afford(struct command_call *call, const struct stream *stream,
                           enum reference_policy policy, uint64_t entries) {
    uint64_t units;
    if (!references_look_at_groups(policy)) return true;
    if (!effects_are_affordable(call, stream_groups_count(stream->groups), call->args[1].size))
        return false;
    if (__builtin_mul_overflow(entries, cost_per_entry(stream), &units)) units = UINT64_MAX / 2;
    return work_allows(call, units);
}

/* The last ID that every group has read. */
static struct stream_id read_by_all(const struct stream *stream) {
    struct stream_id last = stream_id_max;
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++)
        if (stream_id_compare(stream->groups->at[i]->last, last) < 0)
            last = stream->groups->at[i]->last;
    return last;
}

/* An upper bound of the entries with an ID up to `last`, from the sizes of their blocks. Counting
 * stops at `enough`. */
static uint64_t entries_up_to(const struct stream *stream, struct stream_id last, uint64_t enough) {
    uint64_t entries = 0;
    for (struct id_cursor at = id_tree_first(&stream->blocks);
         id_cursor_record(at) != NULL && entries < enough; id_cursor_next(&at)) {
        const struct block_record *record = id_cursor_record(at);
        if (stream_id_compare(record->first, last) > 0) break;
        entries += stream_block_living(record->block);
    }
    return entries;
}

bool references_can_afford_trim(struct command_call *call, const struct stream *stream,
                                enum reference_policy policy, const struct stream_trim *trim) {
    if (!references_look_at_groups(policy)) return true;
    if (!trim->by_id && stream->length < trim->length) return true;
    uint64_t enough = trim->by_id ? stream->length : stream->length - trim->length;
    if (trim->limit > 0 && (uint64_t)trim->limit < enough) enough = (uint64_t)trim->limit;
    struct stream_id last = trim->by_id ? trim->from : stream_id_max;
    if (policy == REFERENCES_ACKED) {
        /* Pending entries are looked at too, but unread ones are not. */
        for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++)
            enough += stream->groups->at[i]->pending.size;
        if (stream_id_compare(read_by_all(stream), last) < 0) last = read_by_all(stream);
    }
    return references_can_afford(call, stream, policy, 1 + entries_up_to(stream, last, enough));
}

static void collect(const struct command_call *call, const struct stream *stream,
                    struct released_references *released, uint32_t group, struct stream_id id) {
    if (!effects_are_on(call->storages)) return;
    if (released->by_group == NULL)
        released->by_group = memory_allocate_zeroed(stream->groups->count * sizeof(struct buffer));
    stream_collect_id(call, &released->by_group[group], id);
}

void references_emit(struct command_call *call, const struct stream *stream,
                     struct released_references *released) {
    for (uint32_t i = 0; released->by_group != NULL && i < stream->groups->count; i++)
        stream_effect_ack(call, stream->groups->at[i], &released->by_group[i]);
    memory_release(released->by_group);
}

bool references_release(struct command_call *call, struct stream *stream,
                        enum reference_policy policy, struct stream_id id,
                        struct released_references *released) {
    if (!references_look_at_groups(policy)) return true;
    work_add(call->storages, cost_per_entry(stream));
    for (uint32_t i = 0; i < stream_groups_count(stream->groups); i++) {
        struct stream_group *group = stream->groups->at[i];
        if (policy == REFERENCES_DELETE) {
            if (stream_pending_remove(group, id)) collect(call, stream, released, i, id);
        } else if (stream_id_compare(group->last, id) < 0 ||
                   stream_pending_find(group, id) != NULL) {
            return false;
        }
    }
    return true;
}

struct trimming {
    struct stream_filter filter; /* first */
    struct command_call *call;
    struct stream *stream;
    enum reference_policy policy;
    /* For the effects: */
    struct released_references released;
    bool has_kept_one;
    uint64_t leading;     /* entries that went before the first one that was kept */
    struct buffer others; /* the IDs of those that went after it */
};

static bool release_trimmed(struct stream_filter *filter, struct stream_id id) {
    struct trimming *trimming = (struct trimming *)filter;
    bool goes = references_release(trimming->call, trimming->stream, trimming->policy, id,
                                   &trimming->released);
    if (!goes)
        trimming->has_kept_one = true;
    else if (trimming->has_kept_one)
        stream_collect_id(trimming->call, &trimming->others, id);
    else
        trimming->leading++;
    return goes;
}

uint64_t references_trim(struct command_call *call, struct stream *stream,
                         enum reference_policy policy, const struct stream_trim *trim) {
    if (!references_look_at_groups(policy)) return stream_trim(stream, trim);
    struct trimming trimming = {
        .filter = {.releases = release_trimmed,
                   .last = policy == REFERENCES_ACKED ? read_by_all(stream) : stream_id_max},
        .call = call,
        .stream = stream,
        .policy = policy,
    };
    work_add(call->storages, cost_per_entry(stream));
    uint64_t trimmed = stream_trim_filtered(stream, trim, &trimming.filter);
    references_emit(call, stream, &trimming.released);
    stream_effect_delete(call, &trimming.others);
    if (trimming.leading > 0)
        EFFECT(call, BYTES("XTRIM"), call->args[1], BYTES("MAXLEN"),
               EFFECT_INTEGER((int64_t)stream->length));
    return trimmed;
}
