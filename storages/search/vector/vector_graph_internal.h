/* vector_graph_internal.h: the inside of a graph, for the files of this folder.
 *
 * Links are directed, and always lead to a node that has their level. A node whose vector was
 * removed stays until a sweep has replaced the links to it. Only one job changes links at a time,
 * so the job may be interrupted between any two of its steps. */
#pragma once

#include "base/random.h"
#include "storages/search/vector/slot_set.h"
#include "storages/search/vector/vector_graph.h"
#include "storages/search/vector/vector_store_internal.h"

enum { GRAPH_BUILD_WIDTH_MAX = 1024, GRAPH_LEVEL_MAX = 15 };
enum { UNITS_PER_SLOT = 20 }; /* to look at a slot that is not in the cache */

enum graph_role {
    ROLE_NONE, /* unlinked, unsuitable or free */
    ROLE_NODE,
    /* It has the same vector as a node, and is found with it. Equal vectors as nodes would fill
     * each other's lists, and a search could not leave them. */
    ROLE_COPY,
};

struct link_list {
    uint32_t count;
    uint32_t slots[];
};

/* The beginning of a record. The list of level 0 follows, with twice the room of the others. */
struct graph_node {
    uint32_t *tower;    /* the lists of the levels from 1 on; or NULL */
    uint32_t next_copy; /* or NO_SLOT; a node has its first copy here */
    union {
        uint32_t incoming; /* of a node: the links to it at level 0 */
        uint32_t previous; /* of a copy: the previous copy, or the node */
    };
    uint8_t role, level;
};
enum { FIRST_LIST_OFFSET = 20 };

enum graph_phase {
    PHASE_LINKING,
    PHASE_DETACHING, /* this and the next three are a sweep */
    PHASE_REPAIRING,
    PHASE_RELEASING,
    PHASE_AUDITING,
    PHASE_RESETTING, /* all vectors become unlinked */
};

struct vector_graph {
    struct vector_store *store;
    vector_kernel *kernel;
    uint32_t links, build_width;
    uint64_t distance_units;
    struct random random;

    uint32_t entry; /* the node where searches begin, or NO_SLOT */
    uint32_t node_count;
    uint64_t tower_memory, changes;

    struct slot_set unlinked;   /* also the nodes that have too few links */
    struct slot_set unsuitable; /* their distances say nothing, so they are never linked */
    struct slot_set removed;    /* nodes that wait for the next sweep */
    struct slot_set swept;      /* removed nodes that this sweep frees */

    enum graph_phase phase;
    uint32_t cursor;     /* the next slot of the phase */
    uint32_t next_entry; /* the best one that PHASE_REPAIRING has met */
    bool is_restoring;   /* graph_file.c makes the links, and no job runs */

    struct graph_insertion *insertion; /* the interrupted job, if any */
    struct graph_repair *repair;
};

static inline struct graph_node *node_at(const struct vector_graph *graph, uint32_t slot) {
    return (struct graph_node *)(void *)slot_address(graph->store, slot);
}

/* For any number. */
static inline bool graph_has_node(const struct vector_graph *graph, uint32_t slot) {
    return store_find_slot(graph->store, slot) != NULL && node_at(graph, slot)->role == ROLE_NODE;
}

static inline bool node_is_removed(const struct vector_graph *graph,
                                   const struct graph_node *node) {
    return slot_owner(graph->store, (const char *)node) == 0;
}

static inline struct bytes node_vector(const struct vector_graph *graph,
                                       const struct graph_node *node) {
    return slot_vector(graph->store, (const char *)node);
}

static inline uint32_t list_room(const struct vector_graph *graph, uint32_t level) {
    return level == 0 ? 2 * graph->links : graph->links;
}

static inline struct link_list *node_list(const struct vector_graph *graph,
                                          const struct graph_node *node, uint32_t level) {
    if (level == 0) return (struct link_list *)((uintptr_t)node + FIRST_LIST_OFFSET);
    return (struct link_list *)(node->tower + (size_t)(level - 1) * (1 + graph->links));
}

static inline bool list_has(const struct link_list *list, uint32_t slot) {
    bool has = false;
    for (uint32_t i = 0; i < list->count; i++)
        has |= list->slots[i] == slot;
    return has;
}

/* It is valid until the next vector is added or freed. */
static inline struct vector_probe node_probe(const struct vector_graph *graph, uint32_t slot) {
    const char *address = slot_address(graph->store, slot);
    return (struct vector_probe){graph->kernel, graph->store->shape,
                                 slot_squared_norm(graph->store, address),
                                 address + graph->store->vector_offset};
}

/* A slot in the low half, and in the high half its distance as a number with the same order. That
 * keeps 20 bits of the fraction. NaN comes last. */
typedef uint64_t neighbor;

static inline uint32_t neighbor_slot(neighbor found) {
    return (uint32_t)found;
}

static inline uint32_t neighbor_distance(neighbor found) {
    return (uint32_t)(found >> 32);
}

static inline neighbor graph_measure(const struct vector_graph *graph,
                                     const struct vector_probe *probe, uint32_t slot) {
    double distance = slot_distance(graph->store, slot_address(graph->store, slot), probe);
    uint64_t bits = load_u64(&distance);
    return ((bits >> 63 ? ~bits : bits | 1ull << 63) & 0xffffffff00000000) | slot;
}

/* --- vector_graph.c --------------------------------------------------------------------------- */
/* These give a role to a slot that has none. A new node is still unlinked; a copy is not. */
void graph_make_node(struct vector_graph *graph, uint32_t slot, uint32_t level);
void graph_make_copy(struct vector_graph *graph, uint32_t slot, uint32_t original);
void graph_detach_copy(struct vector_graph *graph, uint32_t slot); /* It becomes unlinked. */
/* Takes the role of a slot, whatever refers to it. The slot becomes unlinked, or free if its vector
 * was removed. */
void graph_forget(struct vector_graph *graph, uint32_t slot);
/* Appends a link to a list that has room. */
void graph_append_link(struct vector_graph *graph, uint32_t from, uint32_t level, uint32_t to);
/* Has a node linked again, unless it was removed. It keeps the links that it has. */
void graph_relink(struct vector_graph *graph, uint32_t slot);
/* Returns the better entry of the two. The first may be NO_SLOT. */
uint32_t graph_better_entry(const struct vector_graph *graph, uint32_t best, uint32_t slot);

/* --- graph_insertion.c ------------------------------------------------------------------------ */
/* Continues the insertion, or begins that of the next unlinked vector, and returns the units spent.
 */
uint64_t graph_insert_some(struct vector_graph *graph, uint64_t units);
/* Begins an insertion that searches for a node as a query would. If it does not find the node, it
 * links it with those where the search has ended. */
void graph_begin_audit(struct vector_graph *graph, uint32_t slot);
void graph_cancel_insertion(struct vector_graph *graph);
/* For a slot without a role that is about to be freed. */
void graph_cancel_insertion_of(struct vector_graph *graph, uint32_t slot);

/* --- graph_sweep.c ---------------------------------------------------------------------------- */
bool graph_sweep_is_due(const struct vector_graph *graph);
/* Begins or continues a sweep or a reset, and returns the units spent. */
uint64_t graph_sweep_some(struct vector_graph *graph, uint64_t units);
void graph_begin_reset(struct vector_graph *graph);
