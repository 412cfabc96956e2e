/* tracker.c: see tracker.h. */
#include "src/sentinel/tracker.h"

void sentinel_tracker_init(struct sentinel_tracker *tracker, uint64_t now_us) {
    *tracker = (struct sentinel_tracker){.state = SENTINEL_MASTER_AWAITED, .awaited_us = now_us};
}

static void add_event(struct sentinel_changes *changes, struct sentinel_event event) {
    CHECK(changes->count < COUNT_OF(changes->events));
    changes->events[changes->count++] = event;
}

static bool is_same_address(const struct sentinel_address *a, const struct sentinel_address *b) {
    return a->port == b->port && a->tls_port == b->tls_port && strcmp(a->host, b->host) == 0;
}

/* Without a leader this node cannot know of a cut-over, so it does not name the source either. */
static const struct sentinel_address *find_master(const struct sentinel_topology *topology,
                                                  uint32_t *id) {
    const struct sentinel_node *leader = sentinel_find_node(topology, topology->leader);
    if (leader == NULL || leader->is_witness || topology->writer == SENTINEL_WRITER_UNDECIDED)
        return NULL;
    *id = topology->writer == SENTINEL_WRITER_LEADER ? leader->id : 0;
    return *id != 0 ? &leader->data : &topology->source;
}

static void set_master(struct sentinel_tracker *tracker, const struct sentinel_address *master,
                       uint32_t id) {
    uint64_t now_us = tracker->topology.now_us;
    bool is_new = !tracker->has_had_master || !is_same_address(&tracker->master, master);
    if (is_new && tracker->has_had_master) {
        tracker->is_cut_over = id == 0 || tracker->master_id == 0;
        tracker->owes_switch = true;
        tracker->previous_master = tracker->master;
        tracker->previous_master_id = tracker->master_id;
    }
    if (is_new || tracker->state != SENTINEL_MASTER_UP)
        tracker->switch_due_us = now_us + SENTINEL_SWITCH_DELAY_US;
    if (is_new) tracker->master_since_us = now_us;
    tracker->has_had_master = true;
    tracker->master = *master;
    tracker->master_id = id;
    tracker->state = SENTINEL_MASTER_UP;
}

static void miss_master(struct sentinel_tracker *tracker, struct sentinel_changes *changes) {
    const struct sentinel_topology *topology = &tracker->topology;
    if (tracker->state == SENTINEL_MASTER_UP) {
        tracker->state = SENTINEL_MASTER_AWAITED;
        tracker->awaited_us = topology->now_us;
    }
    uint64_t limit_us = tracker->awaited_us + SENTINEL_HOLD_ELECTIONS * topology->election_us;
    if (tracker->state != SENTINEL_MASTER_AWAITED || topology->now_us < limit_us) return;
    tracker->state = SENTINEL_MASTER_DOWN;
    changes->has_lost_master = true;
}

/* A former leader still takes writes, so its clients may stay. After a cut-over the former master
 * refuses them, and +slave moves the clients that ignore +switch-master. */
static void publish_switch(struct sentinel_tracker *tracker, struct sentinel_changes *changes) {
    if (!tracker->owes_switch || tracker->state != SENTINEL_MASTER_UP ||
        tracker->topology.now_us < tracker->switch_due_us)
        return;
    tracker->owes_switch = false;
    struct sentinel_event event = {.kind = SENTINEL_EVENT_SWITCH,
                                   .address = tracker->previous_master};
    add_event(changes, event);
    event.kind = SENTINEL_EVENT_NEW_REPLICA;
    if (tracker->is_cut_over) add_event(changes, event);
}

static void check_member(struct sentinel_tracker *tracker, const struct sentinel_node *node,
                         bool has_started, struct sentinel_changes *changes) {
    uint64_t now_us = tracker->topology.now_us;
    struct sentinel_health *health = &tracker->health[node->id];
    if (!health->is_member)
        *health =
            (struct sentinel_health){.is_member = true, .is_new = has_started, .alive_us = now_us};
    uint64_t sign_us = node->is_self ? now_us : node->last_packet_us;
    if (sign_us > health->alive_us) health->alive_us = sign_us;
    health->is_down =
        node->has_stalled_disk ||
        now_us >= health->alive_us + SENTINEL_DOWN_ELECTIONS * tracker->topology.election_us;

    /* A node that shuts down has released its clients; an event would only disturb the others'. */
    bool is_failed = health->is_down && !node->is_stopping;
    if (node->is_witness || is_failed == health->was_published) return;
    health->was_published = is_failed;
    add_event(changes, (struct sentinel_event){
                           .kind = is_failed ? SENTINEL_EVENT_DOWN : SENTINEL_EVENT_UP,
                           .is_about_master = node->id == tracker->master_id,
                           .address = node->data,
                       });
}

bool sentinel_tracker_is_usable(const struct sentinel_tracker *tracker,
                                const struct sentinel_node *node) {
    return node->serves && !node->is_witness && !node->is_stopping &&
           !tracker->health[node->id].is_down;
}

/* Clients that read from replicas list them again only after an event, and skip those with a flag.
 * The event therefore waits until SENTINEL REPLICAS shows the member without flags. */
static void announce_member(struct sentinel_tracker *tracker, const struct sentinel_node *node,
                            struct sentinel_changes *changes) {
    struct sentinel_health *health = &tracker->health[node->id];
    if (!node->is_connected || !sentinel_tracker_is_usable(tracker, node)) {
        health->is_announced = false;
        return;
    }
    if (health->is_announced || tracker->state != SENTINEL_MASTER_UP) return;
    enum sentinel_event_kind kind =
        health->is_new ? SENTINEL_EVENT_NEW_REPLICA : SENTINEL_EVENT_RETURNED;
    if (node->id != tracker->master_id)
        add_event(changes, (struct sentinel_event){.kind = kind, .address = node->data});
    health->is_announced = true;
    health->is_new = false;
}

/* For clients, a data node that restarts as a witness has left, and the reverse is a new replica.
 */
static void withdraw_witness(struct sentinel_health *health, const struct sentinel_node *node,
                             struct sentinel_changes *changes) {
    if (health->is_announced)
        add_event(changes,
                  (struct sentinel_event){.kind = SENTINEL_EVENT_DOWN, .address = node->data});
    health->is_announced = health->was_published = false;
    health->is_new = true;
}

/* A removed node rejects commands, so clients must stop reading from it. */
static void forget_removed(struct sentinel_tracker *tracker, const struct sentinel_topology *next,
                           struct sentinel_changes *changes) {
    for (uint32_t i = 0; i < tracker->topology.count; i++) {
        const struct sentinel_node *node = &tracker->topology.nodes[i];
        if (sentinel_find_node(next, node->id) != NULL) continue;
        struct sentinel_event event = {.kind = SENTINEL_EVENT_DOWN, .address = node->data};
        if (tracker->health[node->id].is_announced) add_event(changes, event);
        tracker->health[node->id].is_member = false;
    }
}

void sentinel_tracker_update(struct sentinel_tracker *tracker,
                             const struct sentinel_topology *topology,
                             struct sentinel_changes *changes) {
    CHECK(topology->count <= SENTINEL_NODES_MAX);
    changes->has_lost_master = false;
    changes->count = 0;
    forget_removed(tracker, topology, changes);
    tracker->topology = *topology;
    bool has_started = tracker->has_had_master;
    uint32_t master_id = 0;
    const struct sentinel_address *master = find_master(topology, &master_id);
    if (master != NULL)
        set_master(tracker, master, master_id);
    else
        miss_master(tracker, changes);
    publish_switch(tracker, changes);
    for (uint32_t i = 0; i < topology->count; i++) {
        const struct sentinel_node *node = &topology->nodes[i];
        check_member(tracker, node, has_started, changes);
        if (node->is_witness)
            withdraw_witness(&tracker->health[node->id], node, changes);
        else
            announce_member(tracker, node, changes);
    }
}

bool sentinel_tracker_is_waiting(const struct sentinel_tracker *tracker) {
    return tracker->state == SENTINEL_MASTER_AWAITED ||
           (tracker->state == SENTINEL_MASTER_UP && tracker->owes_switch);
}

const struct sentinel_node *sentinel_tracker_predecessor(const struct sentinel_tracker *tracker) {
    if (!tracker->owes_switch || tracker->is_cut_over || tracker->state != SENTINEL_MASTER_UP)
        return NULL;
    const struct sentinel_node *node =
        sentinel_find_node(&tracker->topology, tracker->previous_master_id);
    return node != NULL && node->is_connected ? node : NULL;
}

bool sentinel_library_resends(struct bytes name) {
    return bytes_equal(bytes_slice(name, 0, strlen("go-redis")), BYTES("go-redis"));
}
