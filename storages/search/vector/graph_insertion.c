/* graph_insertion.c: links one vector, in steps.
 *
 * It first searches and chooses the neighbors at all levels, and changes nothing until then. The
 * vector counts as unlinked until the last link is made. */
#include "base/memory.h"
#include "storages/search/vector/graph_beam.h"
#include "storages/search/vector/graph_selection.h"

enum { UNITS_PER_INSERTION = 400, UNITS_PER_SORTED = 12, AUDIT_WIDTH = 8 };

enum stage { STAGE_SEARCH, STAGE_CHOOSE, STAGE_CONNECT, STAGE_PRUNE, STAGE_DONE, STAGE_FAILED };

struct link {
    uint32_t from, level, to;
};

struct graph_insertion {
    struct vector_graph *graph;
    enum stage stage;
    bool is_audit;
    uint32_t slot, level;
    uint32_t own_distance; /* from itself */
    struct beam beam;
    struct buffer planned; /* struct link, from the slot */
    size_t connected;      /* counts each planned link, and then each of their reverses */
    struct link pruned;    /* the link that its list has no room for */
    struct selection selection;
};

/* --- searching -------------------------------------------------------------------------------- */

static void search_level(struct graph_insertion *job, uint32_t level) {
    struct vector_probe probe = node_probe(job->graph, job->slot);
    uint32_t width = level > job->level ? 1 : job->graph->build_width;
    if (job->is_audit) width = level > 0 ? 1 : AUDIT_WIDTH;
    beam_begin_level(&job->beam, &probe, level, width);
    job->stage = STAGE_SEARCH;
}

static bool is_original(const struct graph_insertion *job, neighbor met) {
    if (neighbor_distance(met) != job->own_distance) return false;
    const struct vector_graph *graph = job->graph;
    const struct graph_node *own = node_at(graph, job->slot);
    const struct graph_node *other = node_at(graph, neighbor_slot(met));
    return own->role == ROLE_NONE &&
           bytes_equal(node_vector(graph, own), node_vector(graph, other));
}

static uint64_t begin_choice(struct graph_insertion *job) {
    struct selection *selection = &job->selection;
    uint32_t count = 0;
    beam_list(&job->beam, selection->candidates);
    for (uint32_t i = 0; i < job->beam.found.count; i++)
        if (neighbor_slot(selection->candidates[i]) != job->slot) /* It may have been removed. */
            selection->candidates[count++] = selection->candidates[i];
    selection_begin(selection, count, job->is_audit ? 1 : job->graph->links);
    job->stage = STAGE_CHOOSE;
    return (uint64_t)count * UNITS_PER_SORTED;
}

static uint64_t search(struct graph_insertion *job) {
    struct beam *beam = &job->beam;
    if (beam_is_done(beam) && beam->level <= job->level) return begin_choice(job);
    if (beam_is_done(beam)) {
        search_level(job, beam->level - 1);
    } else if (job->is_audit && neighbor_distance(beam->open.at[0]) <= job->own_distance) {
        job->stage = STAGE_DONE;
    } else if (is_original(job, beam->open.at[0])) {
        graph_make_copy(job->graph, job->slot, neighbor_slot(beam->open.at[0]));
        job->stage = STAGE_DONE;
    } else {
        struct vector_probe probe = node_probe(job->graph, job->slot);
        beam_step(beam, &probe);
    }
    uint64_t units = beam->units;
    beam->units = 0;
    return units;
}

static uint64_t choose(struct graph_insertion *job) {
    struct vector_graph *graph = job->graph;
    struct selection *selection = &job->selection;
    if (!selection_is_done(selection)) return selection_step(selection, graph);
    uint32_t level = job->beam.level;
    selection_fill_up(selection);
    for (uint32_t i = 0; i < selection->chosen_count; i++)
        buffer_append(&job->planned, &(struct link){job->slot, level, selection->chosen[i]},
                      sizeof(struct link));
    if (level > 0) {
        search_level(job, level - 1);
    } else if (selection->chosen_count == 0) {
        job->stage = STAGE_FAILED; /* The entry leads only to nodes that have lost their links. */
    } else {
        if (node_at(graph, job->slot)->role == ROLE_NONE)
            graph_make_node(graph, job->slot, job->level);
        job->stage = STAGE_CONNECT;
    }
    return 1;
}

/* --- connecting ------------------------------------------------------------------------------- */

static uint64_t begin_pruning(struct graph_insertion *job, struct link link) {
    const struct vector_graph *graph = job->graph;
    const struct link_list *list = node_list(graph, node_at(graph, link.from), link.level);
    neighbor *candidates = job->selection.candidates;
    for (uint32_t i = 0; i < list->count; i++)
        candidates[i] = list->slots[i];
    candidates[list->count] = link.to;
    struct vector_probe probe = node_probe(graph, link.from);
    graph_measure_all(graph, &probe, candidates, list->count + 1);
    neighbors_sort(candidates, list->count + 1);
    selection_begin(&job->selection, list->count + 1, list->count);
    job->pruned = link;
    job->stage = STAGE_PRUNE;
    return (list->count + 1) * (graph->distance_units + UNITS_PER_SORTED);
}

static void finish(struct graph_insertion *job) {
    struct vector_graph *graph = job->graph;
    slot_set_remove(&graph->unlinked, job->slot);
    graph->entry = graph_better_entry(graph, graph->entry, job->slot);
    graph->changes++;
    job->stage = STAGE_DONE;
}

static uint64_t connect(struct graph_insertion *job) {
    struct vector_graph *graph = job->graph;
    size_t count = job->planned.size / sizeof(struct link);
    if (job->connected == 2 * count) {
        finish(job);
        return UNITS_PER_SLOT;
    }
    struct link link = ((const struct link *)(void *)job->planned.data)[job->connected % count];
    if (job->connected++ >= count) link = (struct link){link.to, link.level, link.from};
    const struct link_list *list = node_list(graph, node_at(graph, link.from), link.level);
    if (list_has(list, link.to)) return UNITS_PER_SLOT;
    if (list->count == list_room(graph, link.level)) return begin_pruning(job, link);
    graph_append_link(graph, link.from, link.level, link.to);
    return UNITS_PER_SLOT;
}

/* Without any link to it, a node would never be found. So its last link stays if there is room, or
 * takes the place of one of the longest links. */
static void drop_link(struct vector_graph *graph, struct link_list *list, uint32_t to) {
    uint32_t room = list_room(graph, 0);
    if (node_at(graph, to)->incoming == 1 && list->count < room) {
        list->slots[list->count++] = to;
        return;
    }
    for (uint32_t at = room; node_at(graph, to)->incoming == 1 && at > room - room / 4; at--) {
        uint32_t other = list->slots[at - 1];
        if (node_at(graph, other)->incoming == 1) continue;
        list->slots[at - 1] = to;
        to = other;
    }
    node_at(graph, to)->incoming--;
}

static uint64_t prune(struct graph_insertion *job) {
    struct vector_graph *graph = job->graph;
    const struct selection *selection = &job->selection;
    if (!selection_is_done(selection)) return selection_step(&job->selection, graph);
    struct link_list *list = node_list(graph, node_at(graph, job->pruned.from), job->pruned.level);
    list->count = selection->chosen_count;
    memcpy(list->slots, selection->chosen, list->count * sizeof(uint32_t));
    job->stage = STAGE_CONNECT;
    if (job->pruned.level > 0) return UNITS_PER_SLOT;

    node_at(graph, job->pruned.to)->incoming++;
    for (uint32_t i = 0; i < selection->candidate_count; i++)
        if (i < selection->covered_count || i >= selection->examined)
            drop_link(graph, list, neighbor_slot(selection->candidates[i]));
    return (uint64_t)selection->candidate_count * UNITS_PER_SLOT;
}

/* --- the job ---------------------------------------------------------------------------------- */

/* Each level has one in `links` of the nodes below it. */
static uint32_t draw_level(struct vector_graph *graph) {
    uint32_t level = 0;
    while (level < GRAPH_LEVEL_MAX && random_below(&graph->random, graph->links) == 0)
        level++;
    return level;
}

static void begin(struct vector_graph *graph, uint32_t slot, bool is_audit) {
    const struct graph_node *node = node_at(graph, slot);
    struct vector_probe probe = node_probe(graph, slot);
    struct graph_insertion *job = graph->insertion = memory_allocate(sizeof(*job));
    memset(job, 0, offsetof(struct graph_insertion, selection));
    job->graph = graph;
    job->is_audit = is_audit;
    job->slot = slot;
    job->level = node->role == ROLE_NODE ? node->level : draw_level(graph);
    job->own_distance = neighbor_distance(graph_measure(graph, &probe, slot));
    beam_init(&job->beam, graph, is_audit ? AUDIT_WIDTH : graph->build_width);
    if (graph->entry != NO_SLOT) {
        search_level(job, node_at(graph, graph->entry)->level);
    } else {
        graph_make_node(graph, slot, job->level);
        finish(job);
    }
}

static void begin_next(struct vector_graph *graph) {
    uint32_t slot = slot_set_next(&graph->unlinked, graph->cursor);
    if (slot == NO_SLOT) slot = slot_set_next(&graph->unlinked, 0);
    graph->cursor = slot + 1;
    begin(graph, slot, false);
}

void graph_begin_audit(struct vector_graph *graph, uint32_t slot) {
    CHECK(graph->insertion == NULL && graph->entry != NO_SLOT);
    begin(graph, slot, true);
}

uint64_t graph_insert_some(struct vector_graph *graph, uint64_t units) {
    static uint64_t (*const steps[])(struct graph_insertion *) = {[STAGE_SEARCH] = search,
                                                                  [STAGE_CHOOSE] = choose,
                                                                  [STAGE_CONNECT] = connect,
                                                                  [STAGE_PRUNE] = prune};
    uint64_t done = graph->insertion == NULL ? UNITS_PER_INSERTION : 1;
    if (graph->insertion == NULL) begin_next(graph);
    struct graph_insertion *job = graph->insertion;
    while (job->stage < STAGE_DONE) {
        done += steps[job->stage](job);
        if (done >= units) break;
    }
    if (job->stage == STAGE_FAILED)
        graph_begin_reset(graph);
    else if (job->stage == STAGE_DONE)
        graph_cancel_insertion(graph);
    return done;
}

void graph_cancel_insertion(struct vector_graph *graph) {
    if (graph->insertion == NULL) return;
    beam_clear(&graph->insertion->beam);
    buffer_clear(&graph->insertion->planned);
    memory_release(graph->insertion);
    graph->insertion = NULL;
}

void graph_cancel_insertion_of(struct vector_graph *graph, uint32_t slot) {
    if (graph->insertion != NULL && graph->insertion->slot == slot) graph_cancel_insertion(graph);
}
