/* fanout.c: see fanout.h. */
#include "src/replica/gateway/fanout.h"

#include "src/replica/session/rights.h"
#include "src/replica/state/request_record.h"
#include "storages/cluster/split_commands.h"

struct fanout_row {
    /* `has_several_slots`: the command has keys of different slots in database 0. */
    bool (*applies)(struct replica *replica, const struct request *request, bool has_several_slots);
    struct fanout *(*create)(struct replica *replica, const struct request *request);
    bool is_refused_in_transaction;
};

static bool is_split(struct replica *replica, const struct request *request,
                     bool has_several_slots) {
    return has_several_slots && !replica->config.shards.gateway.refuses_splits &&
           split_command_of(request->command) != NULL;
}

static const struct fanout_row rows[] = {
    {is_split, split_create, true},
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
    part->parsed_us = step->unit->parsed_us;
    unit_recount(part);
    *step->added = part;
    step->added = &part->next;
}

/* A shard cannot judge a part that stands for another command. It runs the part only if it has the
 * same users as this node, so this check is as good as its own. */
static bool is_refused(const struct fanout_step *step) {
    bool is_judged_by_shards = step->parts != NULL && step->parts->user != RECORD_OF_NOBODY;
    return !is_judged_by_shards && !replica_allows(step->replica, step->session->user,
                                                   step->session, step->request, step->reply);
}

bool fanout_advance(struct replica *replica, struct unit *unit) {
    struct command_record record = unit_first_record(unit);
    struct request_args args;
    struct request request = request_of_record(command_by_id(replica->config.registry, record.id),
                                               &record, request_args_init(&args, &record));
    struct reply reply = unit_begin_reply(unit);
    struct unit *former = unit->parts;
    unit->parts = NULL;
    struct fanout_step step = {.replica = replica,
                               .session = unit->client->session,
                               .request = &request,
                               .parts = former,
                               .reply = &reply,
                               .unit = unit,
                               .added = &unit->parts};
    bool is_finished = is_refused(&step) || unit->fanout->step(unit->fanout, &step);
    CHECK(!is_finished || unit->parts == NULL);
    request_args_clear(&args);
    bool is_too_large = false;
    for (struct unit *next; former != NULL; former = next) {
        next = former->next;
        is_too_large |= former->outcome == OUTCOME_TOO_LARGE;
        unit_destroy(replica, former);
    }
    unit->ends_connection = step.ends_connection;
    unit->outcome = is_too_large ? OUTCOME_TOO_LARGE : OUTCOME_REPLY;
    return is_finished;
}
