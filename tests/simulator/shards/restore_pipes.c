/* restore_pipes.c: see restores.h. */
#include "base/memory.h"
#include "src/replica/restore/restore_command.h"
#include "src/replica/source/source_link_internal.h"
#include "tests/simulator/shards/restores.h"

enum { PIPES_MAX = 64 };

struct pipe {
    struct node *node; /* NULL: the node has no connection */
    struct session *session;
    bool has_client, is_standalone;
    struct buffer requests, replies;
    size_t reply_size; /* of the one that the client has taken */
    uint64_t due_us;   /* when the requests arrive, or after them the end */
};

struct pipes {
    struct pipe at[PIPES_MAX];
    struct source_link *links[GROUPS_MAX][NODES_MAX + 1];
};

static struct pipes *only_pipes; /* A command does not know its node. */

static void run_restore(struct command_call *call) {
    for (const struct pipe *pipe = only_pipes->at; pipe < only_pipes->at + PIPES_MAX; pipe++)
        if (pipe->session == call->session)
            restore_command_run(only_pipes->links[pipe->node->world->group][pipe->node->id], call);
}

struct pipes *pipes_create(struct world *first) {
    static const struct command row = {.id = COMMAND_ID_RAFT_RESTORE,
                                       .name = "raft|restore",
                                       .run = run_restore,
                                       .arity = -3,
                                       .place = COMMAND_LOCAL,
                                       .waits = true};
    static const struct command_family family = {&row, 1};
    command_registry_add(first->registry, &family);
    return only_pipes = memory_allocate_zeroed(sizeof(struct pipes));
}

void pipes_destroy(struct pipes *pipes) {
    for (uint32_t i = 0; pipes != NULL && i < PIPES_MAX; i++) {
        buffer_clear(&pipes->at[i].requests);
        buffer_clear(&pipes->at[i].replies);
    }
    memory_release(pipes);
}

/* --- the client's end ------------------------------------------------------------------------- */

static void delay(struct pipe *pipe, uint32_t long_per_mille) {
    struct world *world = pipe->node->world;
    bool is_long = !world->healed && world_chance(world, long_per_mille);
    pipe->due_us = world->now_us + (is_long ? world_paced_us(world, 200, 5) : 100);
}

struct pipe *pipe_open(struct node *node, bool is_standalone) {
    const struct world *world = node->world;
    if (node->replica == NULL || world->group == world->coordinator->lost) return NULL;
    for (struct pipe *pipe = only_pipes->at; pipe < only_pipes->at + PIPES_MAX; pipe++) {
        if (pipe->node != NULL || pipe->has_client) continue;
        pipe->node = node;
        pipe->has_client = true;
        pipe->is_standalone = is_standalone;
        pipe->requests.size = pipe->replies.size = pipe->reply_size = 0;
        return pipe;
    }
    return NULL;
}

void pipe_send(struct pipe *pipe, const struct bytes *words, uint32_t count) {
    if (pipe->node == NULL) return;
    if (pipe->requests.size == 0) delay(pipe, 30);
    source_write_command(&pipe->requests, words, count);
}

struct reply_value *pipe_receive(struct pipe *pipe) {
    struct reply_value *value;
    if (pipe->reply_size > 0) buffer_consume(&pipe->replies, pipe->reply_size);
    if (parse_reply(buffer_bytes(&pipe->replies), &value, &pipe->reply_size) == REPLY_DONE)
        return value;
    pipe->reply_size = 0;
    return NULL;
}

bool pipe_is_broken(const struct pipe *pipe) {
    return pipe->node == NULL;
}

void pipe_close(struct pipe *pipe) {
    if (pipe == NULL) return;
    pipe->has_client = false;
    if (pipe->node != NULL) delay(pipe, 200);
}

/* --- the node's end --------------------------------------------------------------------------- */

static struct pipes *pipes_of(const struct world *world) {
    return world->coordinator == NULL ? NULL : world->coordinator->pipes;
}

static bool has_news(const struct pipe *pipe, const struct node *node) {
    return pipe->node == node && (pipe->requests.size > 0 || !pipe->has_client);
}

static void end(struct pipe *pipe) {
    if (pipe->session != NULL) replica_client_close(pipe->node->replica, pipe->session);
    pipe->session = NULL;
    pipe->node = NULL;
}

static void deliver(struct world *world, struct pipe *pipe) {
    struct replica *replica = pipe->node->replica;
    struct replica_moment moment = node_moment(world, pipe->node);
    if (pipe->session == NULL) {
        pipe->session = replica_client_open(replica, NULL, moment);
        pipe->session->is_standalone = pipe->is_standalone;
    }
    size_t size = pipe->requests.size, room = size;
    memcpy(session_input_room(pipe->session, &room), pipe->requests.data, size);
    pipe->requests.size = 0;
    delay(pipe, 200);
    replica_client_received(replica, pipe->session, size, moment);
}

void pipes_tend(struct world *world, struct node *node) {
    struct pipes *pipes = pipes_of(world);
    if (pipes == NULL) return;
    struct source_link **link = &pipes->links[world->group][node->id];
    if (*link == NULL) *link = source_link_create(node->replica);
    for (struct pipe *pipe = pipes->at; pipe < pipes->at + PIPES_MAX; pipe++) {
        if (!has_news(pipe, node) || pipe->due_us > world->now_us) continue;
        if (pipe->requests.size > 0)
            deliver(world, pipe);
        else
            end(pipe);
    }
    uint64_t election_us = world->coordinator->election_us;
    struct replica_moment moment = node_moment(world, node);
    /* The pause before another attempt would last for most of a run. */
    if ((*link)->session.retry_us > moment.now_us + election_us)
        (*link)->session.retry_us = moment.now_us + election_us;
    struct source_settings settings = {.timeout_us = (world->healed ? 1000 : 5) * election_us};
    source_link_tend(*link, &settings, moment);
    checks_node(world, node);
}

bool pipes_hear(struct world *world, struct node *node, struct session *session) {
    struct pipes *pipes = pipes_of(world);
    for (uint32_t i = 0; pipes != NULL && i < PIPES_MAX; i++) {
        struct pipe *pipe = &pipes->at[i];
        if (pipe->session != session) continue;
        buffer_append_bytes(&pipe->replies, buffer_bytes(&session->output));
        buffer_consume(&session->output, session->output.size);
        replica_client_sent(node->replica, session, node_moment(world, node));
        if (session_may_end(session)) end(pipe);
        return true;
    }
    return false;
}

uint64_t pipes_due_us(const struct world *world, const struct node *node) {
    const struct pipes *pipes = pipes_of(world);
    if (pipes == NULL) return UINT64_MAX;
    const struct source_link *link = pipes->links[world->group][node->id];
    uint64_t due_us =
        link == NULL ? UINT64_MAX : node_world_us(node, source_link_deadline_us(link));
    for (const struct pipe *pipe = pipes->at; pipe < pipes->at + PIPES_MAX; pipe++)
        if (has_news(pipe, node) && pipe->due_us < due_us) due_us = pipe->due_us;
    return due_us;
}

void pipes_node_stops(struct world *world, struct node *node) {
    struct pipes *pipes = pipes_of(world);
    if (pipes == NULL) return;
    source_link_destroy(pipes->links[world->group][node->id]);
    pipes->links[world->group][node->id] = NULL;
    for (struct pipe *pipe = pipes->at; pipe < pipes->at + PIPES_MAX; pipe++) {
        if (pipe->node != node) continue;
        pipe->session = NULL;
        pipe->node = NULL;
    }
}
