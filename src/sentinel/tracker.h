/* tracker.h: turns a series of topologies into what a Sentinel reports: the master, whether it is
 * available, which members are down, and the events to publish. docs/internals/sentinel.md gives
 * the reasons for the delays. Pure. */
#pragma once

#include "src/sentinel/topology.h"

enum {
    SENTINEL_HOLD_ELECTIONS = 3, /* election timeouts for which queries wait for a master */
    SENTINEL_DOWN_ELECTIONS = 2, /* election timeouts of silence before a member is down */
    SENTINEL_SWITCH_DELAY_US = 200 * 1000,
};

enum sentinel_master_state {
    SENTINEL_MASTER_AWAITED, /* discovery replies are held */
    SENTINEL_MASTER_UP,
    SENTINEL_MASTER_DOWN,
};

enum sentinel_event_kind {
    SENTINEL_EVENT_SWITCH, /* the address is the previous master's */
    SENTINEL_EVENT_NEW_REPLICA,
    SENTINEL_EVENT_RETURNED,
    SENTINEL_EVENT_DOWN,
    SENTINEL_EVENT_UP,
    SENTINEL_EVENT_KINDS
};

struct sentinel_event {
    enum sentinel_event_kind kind;
    bool is_about_master;
    struct sentinel_address address;
};

struct sentinel_changes {
    bool has_lost_master; /* the state has just become DOWN: disconnect the subscribers */
    uint32_t count;
    struct sentinel_event events[2 * SENTINEL_NODES_MAX + 2];
};

struct sentinel_health {
    bool is_member, is_down, was_published;
    bool is_new;       /* it was added while this node ran, and has not served yet */
    bool is_announced; /* subscribers know that it serves */
    uint64_t alive_us; /* the last sign of life, or when the member was first seen */
};

struct sentinel_tracker {
    struct sentinel_topology topology; /* the latest */
    enum sentinel_master_state state;
    uint64_t awaited_us; /* AWAITED: since when */

    /* The present master or, unless UP, the last one. */
    bool has_had_master;
    uint32_t master_id; /* 0: the Redis that the cluster follows */
    struct sentinel_address master;
    uint64_t master_since_us;

    /* A switch that is not published yet. */
    bool owes_switch, is_cut_over;
    struct sentinel_address previous_master;
    uint32_t previous_master_id;
    uint64_t switch_due_us;

    struct sentinel_health health[SENTINEL_NODES_MAX + 1]; /* by id */
};

void sentinel_tracker_init(struct sentinel_tracker *tracker, uint64_t now_us);
/* Answer the held queries after this call, and then publish the events. */
void sentinel_tracker_update(struct sentinel_tracker *tracker,
                             const struct sentinel_topology *topology,
                             struct sentinel_changes *changes);
/* Whether a member serves clients. If not, it is listed with the flag s_down. */
bool sentinel_tracker_is_usable(const struct sentinel_tracker *tracker,
                                const struct sentinel_node *node);
/* Whether a short timer is running, so that updates should come every few milliseconds. */
bool sentinel_tracker_is_waiting(const struct sentinel_tracker *tracker);

/* The former leader, while it is connected and its switch is not published yet; otherwise NULL. */
const struct sentinel_node *sentinel_tracker_predecessor(const struct sentinel_tracker *tracker);
/* Whether this library closes busy connections when it learns of a new master, and resends. */
bool sentinel_library_resends(struct bytes name);
