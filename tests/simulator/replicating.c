/* replicating.c: a Redis replica that moves from node to node while effects are on.
 *
 * It attaches as the server's links do: it proposes RAFT EFFECTS ON, and src/replica/psync/resync.h
 * then decides between a partial and a full sync. These invariants are checked:
 *   - an offset of a stream holds the same byte on all nodes, also after restarts;
 *   - after its proposal a node is never behind the replica, whichever node fed it before;
 *   - the effects of the attached node turn a copy of its data into its current data. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/psync/resync.h"
#include "tests/simulator/world.h"
#include "tests/unit/fixtures/shadow.h"

enum { STREAMS_MAX = 64, STAY_MAX_US = 1500 * 1000, COMPARE_US = 20 * 1000, KNOWN = 0x100 };

struct known_stream {
    char id[EFFECTS_ID_SIZE + 1];
    struct buffer bytes; /* uint16_t for each offset: KNOWN | byte, or 0 */
};

struct replicating {
    struct random random;
    struct known_stream streams[STREAMS_MAX];
    uint32_t stream_count;
    struct backlog_cursor *checked[NODES_MAX + 1]; /* how far each node's bytes were compared */
    struct known_stream *checked_stream[NODES_MAX + 1];

    /* The replica. */
    struct resync_request position;
    uint32_t node; /* 0: it is not connected */
    uint64_t boot, leave_us, compare_us;
    struct session *request;       /* its RAFT EFFECTS ON, or NULL */
    struct backlog_cursor *cursor; /* NULL: not attached */
    struct shadow *shadow;
};

/* Crashing commands are left out: a node applies bytes there that it never lives to send. */
void replicating_create(struct world *world) {
    bool is_wanted = random_mix(world->options->seed ^ 0x9517c) % 3 == 0;
    if (!is_wanted || world->crashing != NULL) return;
    world->replicating = memory_allocate_zeroed(sizeof(*world->replicating));
    random_init(&world->replicating->random, world->options->seed);
}

static void detach(struct replicating *replicating) {
    backlog_cursor_close(replicating->cursor);
    shadow_destroy(replicating->shadow);
    replicating->cursor = NULL;
    replicating->shadow = NULL;
    replicating->request = NULL;
    replicating->node = 0;
}

void replicating_destroy(struct world *world) {
    struct replicating *replicating = world->replicating;
    if (replicating == NULL) return;
    detach(replicating);
    for (uint32_t id = 1; id <= NODES_MAX; id++)
        backlog_cursor_close(replicating->checked[id]);
    for (uint32_t i = 0; i < replicating->stream_count; i++)
        buffer_clear(&replicating->streams[i].bytes);
    memory_release(replicating);
}

/* --- the bytes of all nodes ------------------------------------------------------------------ */

/* NULL if there are too many. */
static struct known_stream *find_stream(struct replicating *replicating, const char *id) {
    for (uint32_t i = 0; i < replicating->stream_count; i++)
        if (strcmp(replicating->streams[i].id, id) == 0) return &replicating->streams[i];
    if (replicating->stream_count == STREAMS_MAX) return NULL;
    struct known_stream *stream = &replicating->streams[replicating->stream_count++];
    memcpy(stream->id, id, sizeof(stream->id));
    return stream;
}

/* Reads to the end of the node's stream. */
static void compare_bytes(struct world *world, uint32_t node, struct known_stream *stream,
                          struct backlog_cursor *cursor) {
    struct chunk *chunk;
    for (struct bytes bytes; (bytes = backlog_cursor_peek(cursor, &chunk)).size > 0;) {
        uint64_t offset = backlog_cursor_offset(cursor);
        while (stream->bytes.size < (offset + bytes.size) * sizeof(uint16_t))
            buffer_append_u64(&stream->bytes, 0);
        for (size_t i = 0; i < bytes.size; i++) {
            char *at = stream->bytes.data + (offset + i) * sizeof(uint16_t);
            uint16_t known = load_u16(at), own = KNOWN | (uint8_t)bytes.data[i];
            if (known != 0 && known != own)
                world_violation(world, "n%u has another byte at offset %llu of the stream %s", node,
                                (unsigned long long)offset + i, stream->id);
            world->result->figures.effect_bytes_compared += known != 0;
            store_u16(at, own);
        }
        backlog_cursor_advance(cursor, bytes.size);
    }
}

static void check_node(struct world *world, const struct node *node) {
    struct replicating *replicating = world->replicating;
    struct backlog_cursor **cursor = &replicating->checked[node->id];
    struct known_stream **stream = &replicating->checked_stream[node->id];
    if (*cursor != NULL) {
        compare_bytes(world, node->id, *stream, *cursor);
        if (backlog_cursor_status(*cursor) == BACKLOG_CURSOR_OPEN) return;
        backlog_cursor_close(*cursor);
        *cursor = NULL;
    }
    struct storages *storages = replica_storages(node->replica);
    struct backlog *backlog = effects_backlog(storages_effects(storages));
    if (backlog == NULL) return;
    *stream = find_stream(replicating, storages_effects_state(storages)->id);
    if (*stream != NULL) *cursor = backlog_cursor_open(backlog, backlog_first_offset(backlog), 0);
}

/* --- the replica ----------------------------------------------------------------------------- */

static void connect_to(struct world *world, struct node *node) {
    struct replicating *replicating = world->replicating;
    struct effects_timing timing =
        resync_timing(1 + (int64_t)random_below(&replicating->random, 4), 1);
    char text[64];
    size_t size = (size_t)snprintf(text, sizeof(text), "RAFT EFFECTS ON %lld %lld\r\n",
                                   (long long)timing.ttl_ms, (long long)timing.ping_ms);
    world_trace(world, node->id, "a Redis replica connects to n%u", node->id);
    replicating->node = node->id;
    replicating->boot = node->boots;
    replicating->leave_us = world->now_us + random_below(&replicating->random, STAY_MAX_US);
    replicating->request = replica_client_open(node->replica, NULL, node_moment(world, node));
    size_t room = size;
    memcpy(session_input_room(replicating->request, &room), text, size);
    replica_client_received(node->replica, replicating->request, size, node_moment(world, node));
}

static void attach(struct world *world, const struct node *node) {
    struct replicating *replicating = world->replicating;
    struct resync_request *position = &replicating->position;
    struct storages *storages = replica_storages(node->replica);
    const struct effects_state *state = storages_effects_state(storages);
    if (strcmp(position->id, state->id) == 0 && position->offset > state->offset)
        world_violation(world, "n%u is behind a Redis replica after its own write", node->id);
    if (resync_can_continue(storages, position, ~0U)) {
        world->result->figures.partial_syncs++;
    } else {
        *position = resync_request_of(bytes_of_text(state->id), (int64_t)state->offset + 1);
        world->result->figures.full_syncs++;
    }
    replicating->cursor =
        backlog_cursor_open(effects_backlog(storages_effects(storages)), position->offset, 0);
    replicating->shadow = shadow_create(world->registry, storages);
}

void replicating_hear(struct world *world, struct node *node, struct session *session) {
    struct replicating *replicating = world->replicating;
    CHECK(session == replicating->request);
    if (session->output.size == 0 && !session_may_end(session)) return;
    bool is_on = bytes_equal(buffer_bytes(&session->output), BYTES("+OK\r\n")) &&
                 !replica_is_unloaded(node->replica) &&
                 storages_effects_state(replica_storages(node->replica))->is_on;
    replica_client_close(node->replica, session);
    replicating->request = NULL;
    if (is_on)
        attach(world, node);
    else
        detach(replicating);
}

/* False if the node has dropped the replica. */
static bool follow(struct world *world, const struct node *node) {
    struct replicating *replicating = world->replicating;
    struct storages *storages = replica_storages(node->replica);
    if (backlog_cursor_status(replicating->cursor) != BACKLOG_CURSOR_OPEN ||
        replica_is_unloaded(node->replica))
        return false;
    struct known_stream *stream = find_stream(replicating, replicating->position.id);
    if (stream != NULL) compare_bytes(world, node->id, stream, replicating->cursor);
    replicating->position.offset = backlog_cursor_offset(replicating->cursor);
    if (world->now_us < replicating->compare_us) return true;
    replicating->compare_us = world->now_us + COMPARE_US;
    if (!shadow_can_follow(replicating->shadow, storages)) return false;
    const char *difference = shadow_follow(replicating->shadow, storages);
    if (difference != NULL) world_violation(world, "the replica of n%u: %s", node->id, difference);
    return true;
}

void replicating_tend(struct world *world, struct node *node) {
    struct replicating *replicating = world->replicating;
    check_node(world, node);
    const struct node *own = &world->nodes[replicating->node];
    if (replicating->node != 0 && (own->replica == NULL || own->boots != replicating->boot))
        detach(replicating);
    if (replicating->node == 0 && !world->healed && replica_serves(node->replica) &&
        random_below(&replicating->random, 50) == 0) {
        connect_to(world, node);
    } else if (replicating->node == node->id) {
        bool stays = replicating->cursor == NULL || follow(world, node);
        if (stays && (world->healed || world->now_us < replicating->leave_us)) return;
        if (replicating->request != NULL) replica_client_close(node->replica, replicating->request);
        detach(replicating);
    }
}
