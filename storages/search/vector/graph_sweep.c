/* graph_sweep.c: frees the nodes of removed vectors, in steps.
 *
 * Nothing records which links lead to a node, so a sweep reads all lists. It begins only when
 * enough nodes are removed to pay for that. Their copies are first made unlinked. Each link to such
 * a node is then replaced by one to a neighbor of that node. */
#include "base/memory.h"
#include "storages/search/vector/graph_beam.h"
#include "storages/search/vector/graph_selection.h"

enum {
    SWEEP_DIVISOR = 64,      /* of all vectors */
    CANDIDATES_PER_ROOM = 3, /* for the links that a list has lost */
    OFFERS_PER_ROOM = 12,    /* the links among which they are chosen */
    UNITS_PER_REPAIR = 200,
};
_Static_assert(SELECTION_CANDIDATES_MAX / GRAPH_LIST_MAX >= CANDIDATES_PER_ROOM, "they fit");

/* The replacement of the links in one list. */
struct graph_repair {
    uint32_t slot, level;
    struct selection selection;
};

static void enter(struct vector_graph *graph, enum graph_phase phase) {
    graph->phase = phase;
    graph->cursor = 0;
}

static void cancel_repair(struct vector_graph *graph) {
    memory_release(graph->repair);
    graph->repair = NULL;
}

/* --- resetting -------------------------------------------------------------------------------- */

void graph_begin_reset(struct vector_graph *graph) {
    graph_cancel_insertion(graph);
    cancel_repair(graph);
    graph->entry = NO_SLOT;
    enter(graph, PHASE_RESETTING);
}

static uint64_t reset_step(struct vector_graph *graph) {
    uint32_t slot = store_next_slot(graph->store, graph->cursor);
    graph->cursor = slot + 1;
    if (slot == NO_SLOT)
        enter(graph, PHASE_LINKING);
    else if (node_at(graph, slot)->role != ROLE_NONE)
        graph_forget(graph, slot);
    return 2 * (uint64_t)UNITS_PER_SLOT;
}

/* Too few neighbors would be left to repair with, and linking the rest again is no more work. */
static bool is_mostly_removed(const struct vector_graph *graph) {
    return 4 * ((uint64_t)graph->removed.count + graph->swept.count) >
           3 * (uint64_t)graph->node_count;
}

/* --- repairing -------------------------------------------------------------------------------- */

static bool has_candidate(const neighbor *candidates, uint32_t count, uint32_t slot) {
    bool has = false;
    for (uint32_t i = 0; i < count; i++)
        has |= candidates[i] == slot;
    return has;
}

/* Takes from the lists of the lost nodes in turns, so that each of their directions is offered. */
static uint32_t gather_candidates(const struct vector_graph *graph, struct graph_repair *repair,
                                  const uint32_t *lost, uint32_t lost_count) {
    const struct link_list *own = node_list(graph, node_at(graph, repair->slot), repair->level);
    neighbor *candidates = repair->selection.candidates;
    uint32_t count = 0, room = list_room(graph, repair->level);
    for (uint32_t at = 0; at < room && at * lost_count < OFFERS_PER_ROOM * room; at++) {
        for (uint32_t i = 0; i < lost_count && count < CANDIDATES_PER_ROOM * room; i++) {
            const struct link_list *list = node_list(graph, node_at(graph, lost[i]), repair->level);
            uint32_t slot = at < list->count ? list->slots[at] : repair->slot;
            if (slot != repair->slot && !slot_set_has(&graph->swept, slot) &&
                !list_has(own, slot) && !has_candidate(candidates, count, slot))
                candidates[count++] = slot;
        }
    }
    return count;
}

static uint64_t begin_repair(struct vector_graph *graph, uint32_t slot, uint32_t level) {
    struct graph_repair *repair = graph->repair = memory_allocate(sizeof(*repair));
    struct selection *selection = &repair->selection;
    const struct link_list *list = node_list(graph, node_at(graph, slot), level);
    repair->slot = slot;
    repair->level = level;
    selection_begin(selection, 0, list->count);
    uint32_t lost[GRAPH_LIST_MAX], lost_count = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        if (slot_set_has(&graph->swept, list->slots[i]))
            lost[lost_count++] = list->slots[i];
        else
            selection->chosen[selection->chosen_count++] = list->slots[i];
    }
    uint32_t count = selection->candidate_count =
        gather_candidates(graph, repair, lost, lost_count);
    struct vector_probe probe = node_probe(graph, slot);
    graph_measure_all(graph, &probe, selection->candidates, count);
    neighbors_sort(selection->candidates, count);
    return UNITS_PER_REPAIR + count * (graph->distance_units + UNITS_PER_SLOT) +
           (uint64_t)list_room(graph, level) * OFFERS_PER_ROOM * UNITS_PER_SLOT / 2;
}

/* The list keeps its length, with covered candidates if necessary. */
static uint64_t finish_repair(struct vector_graph *graph) {
    struct graph_repair *repair = graph->repair;
    struct selection *selection = &repair->selection;
    struct link_list *list = node_list(graph, node_at(graph, repair->slot), repair->level);
    selection_fill_up(selection);
    uint32_t kept = 0, before = list->count;
    for (uint32_t i = 0; i < before; i++) {
        if (!slot_set_has(&graph->swept, list->slots[i]))
            list->slots[kept++] = list->slots[i];
        else if (repair->level == 0)
            node_at(graph, list->slots[i])->incoming--;
    }
    for (list->count = kept; kept < selection->chosen_count; kept++)
        graph_append_link(graph, repair->slot, repair->level, selection->chosen[kept]);
    if (2 * list->count < before) graph_relink(graph, repair->slot);
    cancel_repair(graph);
    return UNITS_PER_REPAIR;
}

static bool has_swept_link(const struct vector_graph *graph, const struct link_list *list) {
    bool has = false;
    for (uint32_t i = 0; i < list->count; i++)
        has |= slot_set_has(&graph->swept, list->slots[i]);
    return has;
}

static void end_repairs(struct vector_graph *graph) {
    graph->entry = graph->next_entry;
    if (graph->entry == NO_SLOT)
        graph_begin_reset(graph);
    else
        enter(graph, PHASE_RELEASING);
}

/* The cursor stays at a node until all its lists are repaired. */
static uint64_t repair_step(struct vector_graph *graph) {
    if (graph->repair != NULL) {
        struct selection *selection = &graph->repair->selection;
        return selection_is_done(selection) ? finish_repair(graph)
                                            : selection_step(selection, graph);
    }
    uint32_t slot = store_next_slot(graph->store, graph->cursor);
    if (slot == NO_SLOT) {
        end_repairs(graph);
        return UNITS_PER_SLOT;
    }
    const struct graph_node *node = node_at(graph, slot);
    if (node->role == ROLE_NODE && !slot_set_has(&graph->swept, slot)) {
        for (uint32_t level = 0; level <= node->level; level++)
            if (has_swept_link(graph, node_list(graph, node, level)))
                return begin_repair(graph, slot, level);
        graph->next_entry = graph_better_entry(graph, graph->next_entry, slot);
    }
    graph->cursor = slot + 1;
    return UNITS_PER_SLOT + graph->links;
}

/* --- the other phases ------------------------------------------------------------------------- */

static uint64_t detach_step(struct vector_graph *graph) {
    uint32_t slot = slot_set_next(&graph->swept, graph->cursor);
    if (slot == NO_SLOT) {
        graph->next_entry = NO_SLOT;
        enter(graph, PHASE_REPAIRING);
    } else if (node_at(graph, slot)->next_copy != NO_SLOT) {
        graph->cursor = slot;
        graph_detach_copy(graph, node_at(graph, slot)->next_copy);
    } else {
        graph->cursor = slot + 1;
    }
    return 2 * (uint64_t)UNITS_PER_SLOT;
}

/* Swept nodes may have links to each other. A slot that was freed is no node again before the
 * sweep ends. */
static uint64_t release_step(struct vector_graph *graph) {
    uint32_t slot = slot_set_next(&graph->swept, graph->cursor);
    if (slot == NO_SLOT) {
        enter(graph, PHASE_AUDITING);
        return UNITS_PER_SLOT;
    }
    graph->cursor = slot + 1;
    const struct link_list *list = node_list(graph, node_at(graph, slot), 0);
    uint64_t units = (uint64_t)(2 + list->count) * UNITS_PER_SLOT;
    for (uint32_t i = 0; i < list->count; i++) {
        uint32_t to = list->slots[i];
        if (!graph_has_node(graph, to) || slot_set_has(&graph->swept, to)) continue;
        if (--node_at(graph, to)->incoming == 0) graph_relink(graph, to);
    }
    graph_forget(graph, slot);
    graph->changes++;
    return units;
}

/* A cluster of vectors may have lost all links from outside, and still have its own. Any but a tiny
 * one has a node above level 0. */
static uint64_t audit_step(struct vector_graph *graph) {
    uint32_t slot = store_next_slot(graph->store, graph->cursor);
    if (slot == NO_SLOT) {
        enter(graph, PHASE_LINKING);
        return UNITS_PER_SLOT;
    }
    graph->cursor = slot + 1;
    const struct graph_node *node = node_at(graph, slot);
    if (node->role != ROLE_NODE || node->level == 0 || node_is_removed(graph, node) ||
        slot_set_has(&graph->unlinked, slot))
        return UNITS_PER_SLOT;
    graph_begin_audit(graph, slot);
    return UNITS_PER_REPAIR;
}

static uint64_t begin_sweep(struct vector_graph *graph) {
    struct slot_set empty = graph->swept;
    graph->swept = graph->removed;
    graph->removed = empty;
    enter(graph, PHASE_DETACHING);
    return UNITS_PER_SLOT;
}

bool graph_sweep_is_due(const struct vector_graph *graph) {
    return (uint64_t)graph->removed.count * SWEEP_DIVISOR > graph->store->count;
}

uint64_t graph_sweep_some(struct vector_graph *graph, uint64_t units) {
    static uint64_t (*const steps[])(struct vector_graph *) = {
        [PHASE_LINKING] = begin_sweep,   [PHASE_DETACHING] = detach_step,
        [PHASE_REPAIRING] = repair_step, [PHASE_RELEASING] = release_step,
        [PHASE_AUDITING] = audit_step,   [PHASE_RESETTING] = reset_step};
    if (graph->phase != PHASE_RESETTING && is_mostly_removed(graph)) graph_begin_reset(graph);
    uint64_t done = 0;
    do
        done += steps[graph->phase](graph);
    while (done < units && graph->phase != PHASE_LINKING && graph->insertion == NULL);
    return done;
}
