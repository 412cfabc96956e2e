/* jobs.c: tokens that are pushed once each, to two lists and a sorted set, and clients that wait
 * for them. Each is taken once. One may be missing only where nobody could know better: its taker
 * was lost together with its node, or with what that node knew of it. Who leaves by himself takes
 * nothing along: what reaches him afterwards is read all the same, and counts as taken.
 *
 * An element finally leaves a queue only through a record that the client's own node proposed
 * while the client was connected. So a taker gets no token, and excuses none, if it was blocked,
 * and its node had proposed nothing since that could take one. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/gateway/gateway_internal.h"
#include "storages/core/keyspace/storages.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/standalone_errors.h"
#include "tests/simulator/world.h"

enum { TAKEN_AT_ONCE_MAX = 3, WORDS_SIZE = 128 };

/* What is due is a job's number, and how many replies to the same job come behind this one. */
enum { REPLIES_MAX = 8 };

static uint64_t job_of(uint64_t due) {
    return due / REPLIES_MAX;
}

bool jobs_is_last(uint64_t due) {
    return due % REPLIES_MAX == 0;
}

enum fate {
    FATE_OPEN,
    FATE_ANSWERED, /* or refused */
    FATE_LEFT,     /* its client is gone, and the node may not have noticed */
    FATE_NOTICED,  /* the node has */
    FATE_SETTLED,  /* and so has the cluster: what was taken is given back */
    FATE_UNKNOWN,  /* nobody will know */
};

struct job {
    uint32_t node; /* place_of() */
    uint8_t fate;
    bool was_unheard;   /* its node, when the slot moved */
    bool is_standalone; /* its client */
    bool borrows;       /* every group had reached LEVEL_OF_LOANS when it was asked for */
    bool is_protected;  /* no record of its node can have taken anything for it */
    uint32_t client;
    uint64_t session, nonce; /* its id, and that of its node's proposer, once it was protected */
    bool takes, passes;      /* passes: what is pushed is gone when the unit ends */
    uint32_t first, count;   /* of the tokens that are pushed; of a taker: how many at most */
    int64_t timeout_ms;      /* 0: none */
    uint64_t log_ms;         /* when it was asked for */
};

struct token {
    bool is_pushed, is_refused, passes;
    uint32_t seen; /* taken, or there in the end */
};

/* A client that left, as long as something may come for it. */
struct farewell {
    struct farewell *next;
    struct buffer replies;
    uint64_t *due;
    uint32_t due_count, due_taken;
};

/* Numbers the nodes of all groups. */
enum { PLACES = GROUPS_MAX * (NODES_MAX + 1) };

static uint32_t place_of(const struct world *world, uint32_t node) {
    return world->group * (NODES_MAX + 1) + node;
}

struct jobs {
    uint32_t per_mille;
    struct job *at;
    uint64_t count, capacity;
    uint64_t first_watched; /* no earlier job can change its `is_protected` */
    struct token *tokens;
    uint32_t token_count, token_capacity;
    struct farewell *farewells;
    uint32_t waiting;         /* takers that have not left */
    uint32_t leaving[PLACES]; /* jobs whose clients have left, and which are not settled */
    uint64_t origins[PLACES];
};

static const char *const lists[] = {"jobs0", "jobs1"};
#define RANKED "ranked"

void jobs_create(struct world *world) {
    world->jobs = memory_allocate_zeroed(sizeof(*world->jobs));
    if (world_chance(world, 600) || (world->coordinator != NULL && world->coordinator->favors_jobs))
        world->jobs->per_mille = (uint32_t)world_between(world, 30, 300);
}

void jobs_destroy(struct world *world) {
    struct jobs *jobs = world->jobs;
    while (jobs->farewells != NULL) {
        struct farewell *farewell = jobs->farewells;
        jobs->farewells = farewell->next;
        buffer_clear(&farewell->replies);
        memory_release(farewell->due);
        memory_release(farewell);
    }
    memory_release(jobs->at);
    memory_release(jobs->tokens);
    memory_release(jobs);
}

bool jobs_are_wanted(struct world *world) {
    return world_chance(world, world->jobs->per_mille);
}

bool jobs_have_workers(const struct world *world) {
    return world->jobs->per_mille > 0;
}

bool jobs_are_awaited(const struct world *world) {
    return world->jobs->waiting > 0;
}

/* --- asking --------------------------------------------------------------------------------- */

/* With several shards, adds a hash tag to each key. */
static const char *tag_keys(const struct world *world, const char *words,
                            char tagged[2 * WORDS_SIZE]) {
    if (world->coordinator == NULL) return words;
    char *to = tagged;
    for (const char *at = words; *at != 0; at++) {
        *to++ = *at;
        if (strncmp(at, " jobs", 5) == 0 || strncmp(at, " " RANKED, 7) == 0)
            to = stpcpy(to, JOBS_HASH_TAG);
    }
    *to = 0;
    return tagged;
}

static void write_request(const struct world *world, struct buffer *out, const char *words) {
    char tagged[2 * WORDS_SIZE];
    dialogue_write(out, tag_keys(world, words, tagged));
}

/* A standalone client's time-out runs in whichever shard has the slot. */
static struct slot_time time_of(const struct world *world, bool is_standalone) {
    if (!is_standalone) return (struct slot_time){world->log_ms, world->log_ms};
    return ownership_slot_time(world, key_slot(BYTES(JOBS_HASH_TAG)));
}

static struct job *open_job(struct world *world, uint32_t client) {
    struct jobs *jobs = world->jobs;
    if (jobs->count == jobs->capacity) {
        jobs->capacity = jobs->capacity * 2 + 64;
        jobs->at = memory_resize(jobs->at, jobs->capacity * sizeof(*jobs->at));
    }
    bool is_standalone = standalone_has_client(world, client);
    jobs->at[jobs->count] =
        (struct job){.node = place_of(world, clients_node_of(world, client)),
                     .is_standalone = is_standalone,
                     .borrows = clients_have_reached_level(world, LEVEL_OF_LOANS),
                     .client = client,
                     .log_ms = time_of(world, is_standalone).low_ms};
    world->result->figures.operations++;
    return &jobs->at[jobs->count++];
}

static struct bytes new_token(struct world *world, bool passes, char text[HISTORY_TOKEN_SIZE]) {
    struct jobs *jobs = world->jobs;
    if (jobs->token_count == jobs->token_capacity) {
        jobs->token_capacity = jobs->token_capacity * 2 + 64;
        jobs->tokens = memory_resize(jobs->tokens, jobs->token_capacity * sizeof(*jobs->tokens));
    }
    jobs->tokens[jobs->token_count] = (struct token){.passes = passes};
    return history_token(jobs->token_count++, text);
}

/* Between MULTI and EXEC it is there, and nobody may get it. */
static uint32_t push_and_remove(struct world *world, struct job *job, struct buffer *out) {
    char text[HISTORY_TOKEN_SIZE], push[WORDS_SIZE], remove[WORDS_SIZE];
    const char *list = lists[world_below(world, COUNT_OF(lists))];
    job->passes = true;
    struct bytes token = new_token(world, true, text);
    snprintf(push, sizeof(push), "LPUSH %s %.*s", list, (int)token.size, token.data);
    snprintf(remove, sizeof(remove), "LREM %s 1 %.*s", list, (int)token.size, token.data);
    const char *const lines[] = {"MULTI", push, remove, "EXEC"};
    for (size_t i = 0; i < COUNT_OF(lines); i++)
        write_request(world, out, lines[i]);
    return COUNT_OF(lines);
}

static uint32_t push(struct world *world, struct job *job, struct buffer *out) {
    char words[WORDS_SIZE], text[HISTORY_TOKEN_SIZE];
    bool is_ranked = world_chance(world, 250);
    size_t size = (size_t)(is_ranked ? snprintf(words, sizeof(words), "ZADD " RANKED)
                                     : snprintf(words, sizeof(words), "%s %s",
                                                world_chance(world, 500) ? "LPUSH" : "RPUSH",
                                                lists[world_below(world, COUNT_OF(lists))]));
    job->first = world->jobs->token_count;
    job->count = (uint32_t)world_between(world, 1, 3);
    for (uint32_t i = 0; i < job->count; i++) {
        struct bytes token = new_token(world, false, text);
        char score[16] = "";
        if (is_ranked) snprintf(score, sizeof(score), " %u", (unsigned)world_below(world, 5));
        size += (size_t)snprintf(words + size, sizeof(words) - size, "%s %.*s", score,
                                 (int)token.size, token.data);
    }
    write_request(world, out, words);
    return 1;
}

uint64_t jobs_ask_push(struct world *world, uint32_t client, struct buffer *out) {
    struct job *job = open_job(world, client);
    job->first = world->jobs->token_count;
    job->count = 1;
    bool passes = !world->healed && world_chance(world, 200);
    uint32_t replies = passes ? push_and_remove(world, job, out) : push(world, job, out);
    return (world->jobs->count - 1) * REPLIES_MAX + replies - 1;
}

/* "%s": the time-out. */
static const struct {
    const char *words;
    uint32_t takes; /* 0: it moves one, which is there as before */
} ways[] = {
    {"BLPOP jobs0 %s", 1},
    {"BLPOP jobs1 jobs0 %s", 1},
    {"BRPOP jobs0 jobs1 %s", 1},
    {"BRPOP jobs1 jobs1 %s", 1},
    {"BLMPOP %s 2 jobs0 jobs1 LEFT", 1},
    {"BLMPOP %s 1 jobs1 RIGHT COUNT 3", TAKEN_AT_ONCE_MAX},
    {"BLMOVE jobs0 jobs1 LEFT RIGHT %s", 0},
    {"BRPOPLPUSH jobs1 jobs1 %s", 0},
    {"BZPOPMIN ranked %s", 1},
    {"BZPOPMAX ranked jobs2 %s", 1},
    {"BZMPOP %s 1 ranked MIN COUNT 3", TAKEN_AT_ONCE_MAX},
};

/* Whoever has other things to do waits for a short time only. */
uint64_t jobs_ask_take(struct world *world, uint32_t client, bool is_worker, struct buffer *out) {
    char timeout[24], words[WORDS_SIZE];
    struct job *job = open_job(world, client);
    uint32_t way = (uint32_t)world_below(world, COUNT_OF(ways));
    job->takes = true;
    job->count = ways[way].takes;
    bool for_ever = is_worker && world_chance(world, 500);
    if (!for_ever) job->timeout_ms = (int64_t)world_between(world, 1, is_worker ? 1500 : 40);
    world->jobs->waiting++;
    snprintf(timeout, sizeof(timeout), "%lld.%03lld", (long long)job->timeout_ms / 1000,
             (long long)job->timeout_ms % 1000);
    const char *place = strstr(ways[way].words, "%s");
    snprintf(words, sizeof(words), "%.*s%s%s", (int)(place - ways[way].words), ways[way].words,
             timeout, place + 2);
    write_request(world, out, words);
    return (world->jobs->count - 1) * REPLIES_MAX;
}

/* --- answers -------------------------------------------------------------------------------- */

static void end_job(struct world *world, struct job *job, enum fate fate) {
    struct jobs *jobs = world->jobs;
    bool was_leaving = job->fate == FATE_LEFT || job->fate == FATE_NOTICED;
    if (job->fate == FATE_OPEN && job->takes) jobs->waiting--;
    if (was_leaving) jobs->leaving[job->node]--;
    if (fate == FATE_LEFT) jobs->leaving[job->node]++;
    job->fate = (uint8_t)fate;
}

/* The tokens that stand anywhere in it. */
static uint32_t note_tokens(struct world *world, const struct reply_value *value, bool are_taken) {
    const struct jobs *jobs = world->jobs;
    uint32_t count = 0;
    for (size_t i = 0; i < value->count; i++)
        count += note_tokens(world, &value->elements[i], are_taken);
    int64_t token = value->type == REPLY_BULK ? history_token_of(value->text) : -1;
    if (token < 0 || token >= jobs->token_count) return count;
    if (are_taken) jobs->tokens[token].seen++;
    return count + 1;
}

static bool take_taken(struct world *world, const struct job *job,
                       const struct reply_value *value) {
    if (dialogue_is_null(value)) {
        bool is_early =
            (int64_t)(time_of(world, job->is_standalone).high_ms - job->log_ms) < job->timeout_ms;
        return job->timeout_ms > 0 && !is_early;
    }
    uint32_t count = note_tokens(world, value, job->count > 0);
    if (job->count > 0 && job->is_protected)
        world_violation(world, "a client gets a token that no record of its own node has taken");
    world->result->figures.jobs_taken += job->count > 0;
    return job->count == 0 ? count == 1 : count >= 1 && count <= job->count;
}

static bool take_pushed(struct world *world, const struct job *job,
                        const struct reply_value *value) {
    bool is_refused = dialogue_certainly_not(value);
    struct token *tokens = world->jobs->tokens;
    for (uint32_t i = job->first; i < job->first + job->count; i++) {
        tokens[i].is_pushed = !is_refused;
        tokens[i].is_refused = is_refused;
    }
    if (is_refused) return true;
    return job->passes
               ? value->type == REPLY_ARRAY && value->count == 2 && value->elements[1].integer == 1
               : value->type == REPLY_INTEGER;
}

bool jobs_take(struct world *world, uint64_t due, const struct reply_value *value) {
    if (!jobs_is_last(due))
        return dialogue_is_status(value, "OK") || dialogue_is_status(value, "QUEUED") ||
               dialogue_certainly_not(value);
    struct job *job = &world->jobs->at[job_of(due)];
    /* A gateway that releases a client has yet to give back what the shard may have popped. */
    bool is_released = job->is_standalone && dialogue_is_error(value, "UNBLOCKED");
    end_job(world, job, is_released ? FATE_LEFT : FATE_ANSWERED);
    if (is_released) job->fate = FATE_NOTICED;
    if (!job->takes) return take_pushed(world, job, value);
    world->result->figures.moved_waiters += dialogue_is_error(value, "MOVED");
    /* The level may not be reached yet, and who is unblocked has taken nothing. */
    bool is_refused = dialogue_certainly_not(value) || dialogue_is_error(value, "ERR 'b") ||
                      dialogue_is_error(value, "UNBLOCKED");
    return is_refused || take_taken(world, job, value);
}

/* --- clients that are gone ------------------------------------------------------------------ */

void jobs_lost(struct world *world, uint64_t due, bool by_client) {
    if (jobs_is_last(due))
        end_job(world, &world->jobs->at[job_of(due)], by_client ? FATE_LEFT : FATE_UNKNOWN);
}

void jobs_leave(struct world *world, struct connection *connection, struct bytes replies,
                uint64_t *due, uint32_t due_count) {
    struct farewell *farewell = memory_allocate_zeroed(sizeof(*farewell));
    farewell->next = world->jobs->farewells;
    farewell->due = due;
    farewell->due_count = due_count;
    buffer_append_bytes(&farewell->replies, replies);
    world->jobs->farewells = farewell;
    connection->farewell = farewell;
}

/* The next reply that comes too late. */
static void hear_late(struct world *world, struct farewell *farewell,
                      const struct reply_value *value) {
    if (dialogue_is_error(value, "UNKNOWN")) { /* Nothing comes behind it. */
        for (; farewell->due_taken < farewell->due_count; farewell->due_taken++)
            if (farewell->due[farewell->due_taken] != JOBS_NONE)
                jobs_lost(world, farewell->due[farewell->due_taken], false);
        return;
    }
    uint64_t due = farewell->due[farewell->due_taken++];
    if (due != JOBS_NONE && !jobs_take(world, due, value))
        world_violation(world, "a client that has left is sent what it has not asked for");
}

void jobs_hear_late(struct world *world, const struct connection *connection, struct bytes bytes) {
    struct farewell *farewell = connection->farewell;
    if (farewell == NULL) return;
    buffer_append_bytes(&farewell->replies, bytes);
    struct reply_value *value;
    size_t consumed;
    while (farewell->due_taken < farewell->due_count &&
           parse_reply(buffer_bytes(&farewell->replies), &value, &consumed) == REPLY_DONE) {
        hear_late(world, farewell, value);
        reply_value_destroy(value);
        buffer_consume(&farewell->replies, consumed);
    }
}

void jobs_leave_is_noticed(struct world *world, const struct connection *connection) {
    const struct farewell *farewell = connection->farewell;
    for (uint32_t i = 0; farewell != NULL && i < farewell->due_count; i++) {
        if (farewell->due[i] == JOBS_NONE) continue;
        struct job *job = &world->jobs->at[job_of(farewell->due[i])];
        if (job->fate == FATE_LEFT) job->fate = FATE_NOTICED;
    }
}

static void settle_those_who_left(struct world *world, uint32_t node, enum fate from,
                                  enum fate to) {
    struct jobs *jobs = world->jobs;
    uint32_t place = place_of(world, node);
    for (uint64_t i = jobs->count; i-- > 0 && jobs->leaving[place] > 0;)
        if (jobs->at[i].node == place && jobs->at[i].fate == from) end_job(world, &jobs->at[i], to);
}

void jobs_node_forgets(struct world *world, uint32_t node) {
    settle_those_who_left(world, node, FATE_LEFT, FATE_UNKNOWN);
    settle_those_who_left(world, node, FATE_NOTICED, FATE_UNKNOWN);
}

void jobs_node_was_unheard(struct world *world, uint32_t node) {
    for (uint64_t i = 0; i < world->jobs->count; i++) {
        struct job *job = &world->jobs->at[i];
        bool is_open =
            job->fate == FATE_OPEN || job->fate == FATE_LEFT || job->fate == FATE_NOTICED;
        job->was_unheard |= is_open && job->node == place_of(world, node);
    }
}

/* When all that a node had on its way is applied there, so is the farewell of each client that it
 * knows to be gone, and what was given back for it. */
void jobs_tend(struct world *world, const struct node *node) {
    struct jobs *jobs = world->jobs;
    uint32_t place = place_of(world, node->id);
    uint64_t origin = replica_origin(node->replica), former = jobs->origins[place];
    jobs->origins[place] = origin;
    if (jobs->leaving[place] == 0) return;
    if (origin != former && former != 0) jobs_node_forgets(world, node->id);
    /* CLIENT PAUSE also holds back what a node gives back. */
    bool rests = origin != 0 && replica_inflight_batches(node->replica) == 0 &&
                 replica_inflight_bytes(node->replica) == 0 &&
                 node->replica->proposer.postponed == NULL && standalone_gateway_rests(node);
    if (rests) settle_those_who_left(world, node->id, FATE_NOTICED, FATE_SETTLED);
}

/* --- what a node has proposed ----------------------------------------------------------------- */

static bool batch_may_take(const struct batch *batch) {
    if (batch == NULL) return false;
    struct bytes body = batch_body(batch);
    if (batch->lacks_groups || memmem(body.data, body.size, "jobs", strlen("jobs")) != NULL ||
        memmem(body.data, body.size, RANKED, strlen(RANKED)) != NULL)
        return true;
    for (struct command_record record; command_record_take(&body, &record);)
        if (record.id == RECORD_TAKE) return true;
    return false;
}

/* A sole voter may propose and apply a record in one effect. */
static bool node_may_take(const struct node *node) {
    const struct gateway *gateway = node->replica->gateway;
    if (gateway != NULL && gateway->served.size > 0) return true; /* It has just done so. */
    const struct proposer *proposer = &node->replica->proposer;
    for (const struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next)
        if (batch_may_take(batch)) return true;
    return batch_may_take(proposer->open) || batch_may_take(proposer->postponed) ||
           !standalone_gateway_rests(node) || raft_members(replica_raft(node->replica))->count == 1;
}

static bool is_watched(const struct job *job) {
    if (!job->takes || !job->borrows) return false;
    return job->fate == FATE_OPEN || (job->is_protected && job->session != 0 &&
                                      job->fate != FATE_ANSWERED && job->fate != FATE_SETTLED);
}

void jobs_note_proposals(struct world *world, const struct node *node) {
    struct jobs *jobs = world->jobs;
    while (jobs->first_watched < jobs->count && !is_watched(&jobs->at[jobs->first_watched]))
        jobs->first_watched++;
    int may_take = -1; /* not known yet */
    for (uint64_t i = jobs->first_watched; i < jobs->count; i++) {
        struct job *job = &jobs->at[i];
        if (job->node != place_of(world, node->id) || !is_watched(job)) continue;
        const struct replica *replica = node->replica;
        if (job->fate == FATE_UNKNOWN && (replica->proposer.nonce != job->nonce ||
                                          replica_find_session(replica, job->session) == NULL)) {
            job->session = 0;
            continue;
        }
        if (may_take < 0) may_take = node_may_take(node);
        const struct session *session = clients_session_of_job(world, job->client, i * REPLIES_MAX);
        if (may_take) {
            job->is_protected = false;
        } else if (session != NULL && session_waits_for_keys(session)) {
            job->is_protected = true;
            job->session = session->id;
            job->nonce = replica->proposer.nonce;
        }
    }
}

/* --- the verdict ---------------------------------------------------------------------------- */

static void find_tokens(struct world *world, const char *words) {
    struct buffer text = {0};
    char tagged[2 * WORDS_SIZE];
    struct reply_value *value = world_look(world, tag_keys(world, words, tagged), &text);
    (void)note_tokens(world, value, true);
    reply_value_destroy(value);
    buffer_clear(&text);
}

void jobs_judge(struct world *world) {
    const struct jobs *jobs = world->jobs;
    find_tokens(world, "lrange jobs0 0 -1");
    find_tokens(world, "lrange jobs1 0 -1");
    find_tokens(world, "zrange ranked 0 -1");
    uint32_t missing = 0, excused = 0;
    for (uint64_t i = 0; i < jobs->count; i++) {
        const struct job *job = &jobs->at[i];
        bool may_lose =
            job->fate == FATE_UNKNOWN || (job->was_unheard && job->fate != FATE_ANSWERED);
        if (job->takes && may_lose && !job->is_protected) excused += job->count;
    }
    for (uint32_t i = 0; i < jobs->token_count; i++) {
        const struct token *token = &jobs->tokens[i];
        uint32_t most = token->is_refused || token->passes ? 0 : 1;
        if (token->seen > most) {
            world_violation(world, "token %u was taken, or is there, %u times instead of %u", i,
                            token->seen, most);
            return;
        }
        if (!token->is_pushed || token->passes || token->seen > 0) continue;
        missing++;
        if (world->options->trace) printf("token %u is missing\n", i);
    }
    world->result->figures.jobs_lost += missing;
    if (missing <= excused || (world->memory != NULL && filling_evicts_any_key(world))) return;
    world_violation(world,
                    "%u tokens are missing, and at most %u can be with lost clients whose "
                    "nodes had proposed to take them",
                    missing, excused);
}
