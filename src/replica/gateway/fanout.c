/* fanout.c: see fanout.h. */
#include "src/replica/gateway/fanout.h"

#include "src/replica/session/run.h"
#include "storages/core/cluster/split_commands.h"
#include "storages/core/structures/restore_state.h"

struct fanout_row {
    /* `has_several_slots`: the command has keys of different slots in database 0. */
    bool (*applies)(struct replica *replica, const struct request *request, bool has_several_slots);
    struct fanout *(*create)(struct replica *replica, const struct request *request);
    bool is_refused_in_transaction;
};

static bool is_split(struct replica *replica, const struct request *request,
                     bool has_several_slots) {
    (void)replica;
    return has_several_slots && split_command_of(request->command) != NULL;
}

static const struct fanout_row rows[] = {
    {is_split, split_create, true},
    {sharded_applies, sharded_create, true},
    {channel_counts_apply, channel_counts_create, false},
    {walk_applies, walk_create, true},
    {info_applies, info_create, false}, /* In a transaction, it reports what it has not counted. */
    {script_cache_applies, script_command_create, true},
    {script_load_applies, script_command_create, false}, /* The other shards get it on demand. */
};

static const struct fanout_row *row_of(struct replica *replica, const struct request *request,
                                       bool has_several_slots) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i].applies(replica, request, has_several_slots)) return &rows[i];
    return NULL;
}

bool fanout_is_needed(struct replica *replica, const struct request *request,
                      bool has_several_slots) {
    return row_of(replica, request, has_several_slots) != NULL;
}

bool fanout_is_refused_in_transaction(struct replica *replica, const struct request *request) {
    const struct fanout_row *row = row_of(replica, request, false);
    return row != NULL && row->is_refused_in_transaction;
}

struct fanout *fanout_create(struct replica *replica, const struct request *request) {
    return row_of(replica, request, true)->create(replica, request);
}

void fanout_add(struct fanout_step *step, uint8_t shard, const struct request *request) {
    struct unit *part = unit_of_request(step->replica, step->session, request);
    part->client = step->unit->client;
    part->place = PLACE_SHARD;
    part->shard = shard;
    part->is_part = true;
    part->is_provisional = step->unit->is_provisional;
    part->parsed_us = step->unit->parsed_us;
    unit_recount(part);
    *step->added = part;
    step->added = &part->next;
}

void fanout_add_optional(struct fanout_step *step, uint8_t shard, const struct request *request) {
    struct unit **added = step->added;
    fanout_add(step, shard, request);
    (*added)->is_optional = true;
}

enum readiness fanout_readiness(struct replica *replica, uint8_t shard) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct route *route = gateway_of(replica)->routes[shard];
    enum readiness heard =
        route != NULL && route_is_unreachable(replica, route) ? SHARD_SILENT : SHARD_ANSWERS;
    if (shard == SHARD_SELF) return heard;
    if (state == NULL || shard >= state->record_count) return SHARD_GONE;
    const struct shard_record *record = &state->records[shard];
    if (record->standing == STANDING_LOST || !shard_state_is_listed(state, shard))
        return SHARD_GONE;
    if (record->is_unreachable || catalog_is_apart(&state->catalog.head, &record->status))
        return SHARD_UNUSABLE;
    return heard;
}

/* Its route becomes its owner. */
static void give_up_part(struct replica *replica, struct unit *part) {
    struct gateway_client *client = part->client;
    struct unit *unit = client->first;
    while (unit->parts == NULL)
        unit = unit->next;
    struct unit **at = &unit->parts;
    while (*at != part)
        at = &(*at)->next;
    *at = part->next;
    client->session->memory.gateway_bytes -= part->charged_bytes;
    client->outstanding--;
    part->client = NULL;
    rounds_schedule(replica, client);
}

static void give_up_optional(struct replica *replica, struct unit *units) {
    for (; units != NULL; units = units->next_at_route)
        if (units->is_optional && units->client != NULL) give_up_part(replica, units);
}

uint64_t fanout_patience_us(const struct replica *replica) {
    return 5 * replica->config.shards.retry_us;
}

/* A leader that has lost its majority still answers hellos for some time, but no reads. */
void fanout_tend_route(struct replica *replica, const struct route *route) {
    bool is_unreachable = route_is_unreachable(replica, route);
    for (struct flight *flight = route->read_flights; flight != NULL; flight = flight->next)
        if (is_unreachable || replica->now.now_us - flight->began_us >= fanout_patience_us(replica))
            give_up_optional(replica, flight->units);
    if (!is_unreachable) return;
    give_up_optional(replica, route->writes.first);
    give_up_optional(replica, route->reads.first);
    for (struct flight *flight = route->batches; flight != NULL; flight = flight->next)
        give_up_optional(replica, flight->units);
}

/* A shard cannot judge a part that stands for another command. It runs the part only if it has the
 * same users as this node, so this check is as good as its own. */
static bool is_refused(const struct fanout_step *step) {
    bool is_judged_by_shards = step->unit->fanout->is_judged_by_shards ||
                               (step->parts != NULL && step->parts->user != RECORD_OF_NOBODY);
    return !is_judged_by_shards &&
           run_refusal(step->replica, RUN_FANOUT, run_caller_of(step->session), step->request,
                       step->reply) != RUN_ALLOWED;
}

/* This node's shard takes part in every restore. */
static bool spans_restore(const struct replica *replica, struct fanout *fanout) {
    const struct restore_state *restore = storages_restore_state(replica->storages);
    uint64_t mark = 1 + restore->id * RESTORE_PHASES + restore->phase;
    if (fanout->restore_mark == 0) fanout->restore_mark = mark;
    return fanout->restore_mark != mark;
}

bool fanout_advance(struct replica *replica, struct unit *unit) {
    struct command_record record = unit_first_record(unit);
    struct request_args args;
    struct request request = {0};
    (void)request_args_init(&args, &record);
    bool has_request = !unit->fanout->is_preparation;
    if (has_request)
        request =
            request_of_record(command_by_id(replica->config.registry, record.id), &record, args.at);
    struct reply reply = unit_begin_reply(unit);
    struct unit *former = unit->parts;
    unit->parts = NULL;
    struct fanout_step step = {.replica = replica,
                               .session = unit->client->session,
                               .request = &request,
                               .parts = former,
                               .reply = &reply,
                               .spans_restore = spans_restore(replica, unit->fanout),
                               .unit = unit,
                               .added = &unit->parts};
    bool is_finished =
        (has_request && is_refused(&step)) || unit->fanout->step(unit->fanout, &step);
    CHECK(!is_finished || unit->parts == NULL);
    request_args_clear(&args);
    bool is_too_large = reply.overflowed || unit->outcome == OUTCOME_TOO_LARGE;
    for (struct unit *next; former != NULL; former = next) {
        next = former->next;
        is_too_large |= former->outcome == OUTCOME_TOO_LARGE;
        unit_destroy(replica, former);
    }
    unit->ends_connection = step.ends_connection;
    if (is_too_large) unit->reply.size = 0; /* The other parts alone would give a wrong reply. */
    unit->outcome = is_too_large ? OUTCOME_TOO_LARGE : OUTCOME_REPLY;
    return is_finished;
}
