/* test_vector_graph.c: the graph over a store's vectors, and its file. */
/* pytest marks of this file: heavy */
#include <criterion/criterion.h>
#include <math.h>
#include <stdlib.h>

#include "storages/search/vector/graph_file.h"
#include "tests/unit/search/vector_samples.h"

/* Loops use CHECK, because an assertion of Criterion is slow. */

enum { DIMENSION = 8, COUNT = 2000, NEIGHBORS = 10, QUERIES = 50, FIRST_QUERY = 1000000 };

static const struct vector_shape shape = {VECTOR_FLOAT32, VECTOR_L2, DIMENSION};
static uint32_t slots[2 * COUNT]; /* by the number of a sample */

static struct vector_graph *create(struct vector_shape wanted, uint32_t links) {
    return vector_graph_create(
        &(struct graph_parameters){.shape = wanted, .links = links, .build_width = 40, .seed = 1});
}

static void destroy(struct vector_graph *graph) {
    while (!vector_graph_destroy_some(graph, &(uint64_t){3}))
        (void)vector_graph_report(graph);
}

static void add(struct vector_graph *graph, uint32_t number) {
    float vector[DIMENSION];
    slots[number] = vector_graph_add(graph, sample_vector(number, vector, DIMENSION), number + 1);
}

static void finish_work(struct vector_graph *graph) {
    while (vector_graph_work(graph, 100000) > 0)
        continue;
    vector_graph_check(graph);
    CHECK(vector_graph_report(graph).unlinked == 0 && !vector_graph_is_interrupted(graph));
}

static struct vector_graph *create_unlinked(uint32_t first, uint32_t end) {
    struct vector_graph *graph = create(shape, 8);
    for (uint32_t number = first; number < end; number++)
        add(graph, number);
    return graph;
}

static struct vector_graph *create_linked(void) {
    struct vector_graph *graph = create_unlinked(0, COUNT);
    finish_work(graph);
    return graph;
}

static bool count_units(void *context, uint64_t units, uint64_t bytes) {
    (void)bytes;
    *(uint64_t *)context += units;
    return true;
}

static uint64_t searched_units;

static bool search(const struct vector_graph *graph, const struct vector_probe *probe,
                   uint32_t wanted, uint32_t width, uint32_t *found) {
    return vector_graph_search(
        graph, &(struct graph_search){probe, wanted, width, count_units, &searched_units}, found);
}

static uint32_t count_nearer(const struct vector_store *store, const struct vector_probe *probe,
                             double distance) {
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < vector_store_span(store); slot++)
        count += vector_store_owner(store, slot) != 0 &&
                 vector_store_distance(store, slot, probe) < distance;
    return count;
}

/* The share of the true neighbors that searches find. */
static double recall(const struct vector_graph *graph) {
    const struct vector_store *store = vector_graph_store(graph);
    uint32_t hits = 0;
    for (uint32_t query = 0; query < QUERIES; query++) {
        float vector[DIMENSION];
        struct vector_probe *probe =
            vector_probe_create(NULL, shape, sample_vector(FIRST_QUERY + query, vector, DIMENSION));
        uint32_t found[NEIGHBORS], good = NEIGHBORS;
        CHECK(search(graph, probe, NEIGHBORS, 30, found));
        while (good > 0 &&
               count_nearer(store, probe, vector_store_distance(store, found[good - 1], probe)) >=
                   NEIGHBORS)
            good--;
        hits += good;
        vector_probe_destroy(probe);
    }
    return (double)hits / (NEIGHBORS * QUERIES);
}

/* --- recall ----------------------------------------------------------------------------------- */

Test(vector_graph, finds_neighbors_with_a_part_of_the_work) {
    struct vector_graph *graph = create_linked();
    cr_expect_gt(recall(graph), 0.97);
    cr_expect_lt(searched_units / QUERIES, 2 * vector_graph_search_units(graph, 30));
    cr_expect_gt(searched_units / QUERIES, vector_graph_search_units(graph, 30) / 3);
    destroy(graph);
}

Test(vector_graph, finds_a_vector_before_it_is_linked) {
    struct vector_graph *graph = create_linked();
    float vector[DIMENSION] = {100};
    uint32_t slot = vector_graph_add(graph, bytes_of(vector, sizeof(vector)), 1), found;
    struct vector_probe *probe = vector_probe_create(NULL, shape, bytes_of(vector, sizeof(vector)));
    do
        CHECK(search(graph, probe, 1, 20, &found) && found == slot);
    while (vector_graph_work(graph, 1) > 0);
    cr_expect_eq(vector_graph_report(graph).linked, COUNT + 1);
    vector_probe_destroy(probe);
    destroy(graph);
}

Test(vector_graph, keeps_its_recall_while_all_vectors_are_replaced) {
    struct vector_graph *graph = create_linked();
    for (uint32_t number = 0; number < COUNT; number++) {
        vector_graph_remove(graph, slots[number]);
        add(graph, COUNT + number);
        if (number % 100 == 99) finish_work(graph);
    }
    cr_expect_gt(recall(graph), 0.97);
    cr_expect_leq(vector_store_span(vector_graph_store(graph)), COUNT + 100, "slots are reused");
    destroy(graph);
}

Test(vector_graph, keeps_its_recall_when_whole_clusters_or_most_vectors_are_removed) {
    static const struct {
        uint32_t divisor, removed_of_20;
    } cases[] = {{1, 6}, {1, 14}, {SAMPLE_CLUSTERS, 14}, {SAMPLE_CLUSTERS, 18}};
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct vector_graph *graph = create_linked();
        for (uint32_t number = 0; number < COUNT; number++)
            if (number / cases[i].divisor % 20 < cases[i].removed_of_20)
                vector_graph_remove(graph, slots[number]);
        cr_expect_gt(recall(graph), 0.95, "case %zu, before the sweep", i);
        finish_work(graph);
        cr_expect_eq(vector_graph_report(graph).removed, 0);
        cr_expect_gt(recall(graph), 0.93, "case %zu", i);
        destroy(graph);
    }
}

/* The clusters are far apart, and follow each other like the topics in a cache. */
static struct bytes drifting_vector(uint64_t number, uint64_t noise, float *vector) {
    enum { PER_CLUSTER = 50 };
    for (uint64_t i = 0; i < DIMENSION; i++)
        vector[i] =
            20 * sample_noise(number / PER_CLUSTER << 8 | i) + sample_noise(~noise << 8 | i);
    return bytes_of(vector, DIMENSION * sizeof(float));
}

Test(vector_graph, loses_no_cluster_while_the_oldest_vectors_are_replaced) {
    enum { LIVE = 1000 };
    struct vector_graph *graph = create(shape, 8);
    const struct vector_store *store = vector_graph_store(graph);
    uint32_t searches = 0, misses = 0;
    for (uint32_t number = 0; number < 8 * LIVE; number++) {
        float vector[DIMENSION];
        if (number >= LIVE) vector_graph_remove(graph, slots[number % LIVE]);
        slots[number % LIVE] = vector_graph_add(graph, drifting_vector(number, number, vector), 1);
        while (vector_graph_work(graph, 100000) > 0)
            continue;
        if (number < 2 * LIVE) continue;
        uint32_t wanted = number - 50 - (uint32_t)(random_mix(number) % (LIVE - 100)), found;
        struct vector_probe *probe =
            vector_probe_create(NULL, shape, drifting_vector(wanted, FIRST_QUERY + number, vector));
        searches++;
        misses += search(graph, probe, 1, 30, &found) &&
                  vector_store_distance(store, found, probe) > 4 * DIMENSION;
        vector_probe_destroy(probe);
    }
    vector_graph_check(graph);
    cr_expect_lt(misses, searches / 100, "%u of %u searches end in another cluster", misses,
                 searches);
    destroy(graph);
}

Test(vector_graph, is_not_misled_by_many_equal_vectors) {
    struct vector_graph *graph = create(shape, 8);
    float vector[DIMENSION];
    struct bytes equal = sample_vector(FIRST_QUERY - 1, vector, DIMENSION);
    uint32_t first = vector_graph_add(graph, equal, 1);
    for (uint32_t number = 0; number < COUNT; number++) {
        add(graph, number);
        (void)vector_graph_add(graph, equal, 1);
    }
    struct vector_probe *probe = vector_probe_create(NULL, shape, equal);
    for (int round = 0; round < 2; round++) {
        finish_work(graph);
        cr_expect_gt(recall(graph), 0.97);
        uint32_t found[100];
        cr_assert(search(graph, probe, 100, 100, found));
        cr_expect(vector_store_equals(vector_graph_store(graph), found[99], equal));
        if (round == 0) vector_graph_remove(graph, first);
        for (uint32_t number = 0; round == 0 && number < COUNT / 10; number++)
            vector_graph_remove(graph, slots[number]);
    }
    vector_probe_destroy(probe);
    destroy(graph);
}

Test(vector_graph, frees_its_memory_when_all_vectors_are_removed) {
    struct vector_graph *graph = create_linked(), *empty = create(shape, 8);
    for (uint32_t number = 0; number < COUNT; number++)
        vector_graph_remove(graph, slots[number]);
    finish_work(graph);
    cr_expect_lt(vector_graph_report(graph).memory, vector_graph_report(empty).memory + 2048);
    destroy(graph);
    destroy(empty);
}

Test(vector_graph, takes_short_steps_whatever_its_parameters) {
    struct vector_graph *graph =
        vector_graph_create(&(struct graph_parameters){shape, INT16_MAX, UINT32_MAX, NULL, 1});
    for (uint32_t number = 0; number < 300; number++)
        add(graph, number);
    uint64_t longest = 0;
    for (uint32_t round = 0; round < 2; round++) {
        for (uint64_t units; (units = vector_graph_work(graph, 1)) > 0;)
            longest = units > longest ? units : longest;
        for (uint32_t number = round; number < 300; number += 2)
            vector_graph_remove(graph, slots[number]);
    }
    cr_expect_lt(longest, 200 * 400);
    destroy(graph);
}

/* --- the file --------------------------------------------------------------------------------- */

static struct buffer save(const struct vector_graph *graph) {
    struct buffer file = {0};
    struct graph_saver *saver = graph_saver_create(graph, 7);
    enum graph_file_status status;
    while ((status = graph_saver_step(saver, 5000, &file)) == GRAPH_FILE_CONTINUES)
        continue;
    CHECK(status == GRAPH_FILE_DONE && file.size <= graph_file_size_estimate(graph));
    graph_saver_destroy(saver);
    return file;
}

/* The file arrives in small pieces. */
static enum graph_file_status restore(struct vector_graph *graph, struct bytes file) {
    struct graph_restorer *restorer = graph_restorer_create(graph);
    struct bytes input = bytes_slice(file, 0, 0);
    enum graph_file_status status;
    do {
        CHECK(!vector_graph_has_work(graph));
        status = graph_restorer_step(restorer, 5000, &input);
        if (status != GRAPH_FILE_NEEDS_INPUT) continue;
        size_t left = file.size - (size_t)(input.data - file.data);
        if (input.size == left) break;
        input.size = input.size + 37 < left ? input.size + 37 : left;
    } while (status == GRAPH_FILE_CONTINUES || status == GRAPH_FILE_NEEDS_INPUT);
    graph_restorer_destroy(restorer);
    vector_graph_check(graph);
    return status;
}

Test(graph_file, restores_the_links_of_the_vectors_that_are_left) {
    static const struct {
        uint32_t first, end, unlinked_min, unlinked_max;
        enum graph_file_status status;
    } cases[] = {
        {0, COUNT, 0, 0, GRAPH_FILE_DONE},
        {0, 2 * COUNT, COUNT, COUNT, GRAPH_FILE_DONE},
        {0, COUNT * 97 / 100, 0, COUNT / 50, GRAPH_FILE_DONE},
        {COUNT * 2 / 5, COUNT, COUNT / 5, COUNT * 3 / 5, GRAPH_FILE_DONE},
        {COUNT * 3 / 5, COUNT, 0, COUNT, GRAPH_FILE_OUTDATED},
    };
    struct vector_graph *saved = create_linked();
    struct buffer file = save(saved);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct vector_graph *graph = create_unlinked(cases[i].first, cases[i].end);
        (void)vector_graph_work(graph, 1);
        cr_expect_eq(restore(graph, buffer_bytes(&file)), cases[i].status, "case %zu", i);
        uint64_t unlinked = vector_graph_report(graph).unlinked;
        cr_expect(unlinked >= cases[i].unlinked_min && unlinked <= cases[i].unlinked_max,
                  "case %zu: %u unlinked", i, (unsigned)unlinked);
        if (cases[i].status == GRAPH_FILE_DONE) cr_expect_gt(recall(graph), 0.95, "case %zu", i);
        finish_work(graph);
        cr_expect_gt(recall(graph), 0.95, "case %zu", i);
        destroy(graph);
    }
    buffer_clear(&file);
    destroy(saved);
}

/* With IP, a vector need not be near itself, so the search for its neighbors may miss its equal. */
Test(graph_file, is_used_although_equal_vectors_were_saved_as_nodes) {
    struct vector_graph *graphs[2];
    for (size_t i = 0; i < COUNT_OF(graphs); i++) {
        graphs[i] = create((struct vector_shape){VECTOR_FLOAT32, VECTOR_IP, DIMENSION}, 8);
        for (uint32_t number = 0; number < COUNT / 4; number++)
            add(graphs[i], number);
        const float placeholder[DIMENSION] = {0};
        for (uint32_t count = 0; count < COUNT / 2; count++)
            (void)vector_graph_add(graphs[i], bytes_of(placeholder, sizeof(placeholder)), 1);
    }
    finish_work(graphs[0]);
    struct buffer file = save(graphs[0]);
    cr_expect_eq(restore(graphs[1], buffer_bytes(&file)), GRAPH_FILE_DONE);
    cr_expect_lt(vector_graph_report(graphs[1]).unlinked, COUNT / 4);
    finish_work(graphs[1]);
    buffer_clear(&file);
    destroy(graphs[0]);
    destroy(graphs[1]);
}

Test(graph_file, is_refused_if_it_is_corrupt_or_of_another_field) {
    struct vector_graph *graph = create_unlinked(0, 60), *other = create(shape, 9);
    finish_work(graph);
    struct buffer file = save(graph);
    cr_expect_eq(restore(other, buffer_bytes(&file)), GRAPH_FILE_OUTDATED);
    for (size_t at = 0; at < file.size; at += 3) {
        CHECK(restore(graph, bytes_of(file.data, at)) == GRAPH_FILE_NEEDS_INPUT);
        file.data[at] ^= (char)(1 << at % 8);
        CHECK(restore(graph, buffer_bytes(&file)) != GRAPH_FILE_DONE);
        file.data[at] ^= (char)(1 << at % 8);
        CHECK(at < 40 || vector_graph_search_units(graph, 1) == UINT64_MAX);
    }
    cr_expect_eq(restore(graph, buffer_bytes(&file)), GRAPH_FILE_DONE);
    cr_expect_eq(vector_graph_report(graph).linked, 60);
    buffer_clear(&file);
    destroy(graph);
    destroy(other);
}

/* --- everything interleaved ------------------------------------------------------------------- */

enum { MIX_VECTORS_MAX = 120, MIX_DIMENSION = 3 };

struct mix {
    struct random random;
    struct vector_shape shape;
    struct vector_graph *graph;
    uint32_t slots[MIX_VECTORS_MAX], count;
    struct graph_saver *saver;
    struct graph_restorer *restorer;
    struct buffer saving, file;
    struct bytes input;
    uint32_t searches, restores;
};

static uint32_t below(struct mix *mix, uint64_t bound) {
    return (uint32_t)random_below(&mix->random, bound);
}

/* Many are equal or zero, and some are not finite. */
static void draw_vector(struct mix *mix, struct buffer *vector) {
    for (uint32_t i = 0, values = 1 + below(mix, 8); i < MIX_DIMENSION; i++)
        CHECK(vector_append_element(mix->shape.type, below(mix, values), vector));
    if (below(mix, 20) == 0) memset(vector->data, below(mix, 2) ? 0xff : 0x7f, vector->size);
}

static void check_search(struct mix *mix, struct bytes vector) {
    const struct vector_store *store = vector_graph_store(mix->graph);
    struct vector_probe *probe = vector_probe_create(NULL, mix->shape, vector);
    uint32_t found[8], wanted = 1 + below(mix, 8);
    bool has_found = search(mix->graph, probe, wanted, wanted + below(mix, 4), found);
    mix->searches += has_found;
    for (uint32_t i = 0; has_found && i < wanted; i++) {
        double distance = vector_store_distance(store, found[i], probe);
        for (uint32_t k = 0; k < i; k++) {
            double earlier = vector_store_distance(store, found[k], probe);
            CHECK(found[k] != found[i] && !(earlier - distance > fabs(distance) / 1e5));
        }
    }
    vector_probe_destroy(probe);
}

static void transfer(struct mix *mix) {
    enum graph_file_status status = GRAPH_FILE_CONTINUES;
    if (mix->saver != NULL) {
        status = graph_saver_step(mix->saver, below(mix, 1000), &mix->saving);
        if (status == GRAPH_FILE_DONE) {
            mix->file.size = 0;
            buffer_append_bytes(&mix->file, buffer_bytes(&mix->saving));
        }
    } else if (mix->restorer != NULL) {
        status = graph_restorer_step(mix->restorer, below(mix, 5000), &mix->input);
        CHECK(status != GRAPH_FILE_CORRUPT && status != GRAPH_FILE_NEEDS_INPUT);
        mix->restores += status == GRAPH_FILE_DONE;
    } else if (mix->file.size > 0 && below(mix, 10) == 0) {
        mix->restorer = graph_restorer_create(mix->graph);
        mix->input = buffer_bytes(&mix->file);
    } else if (below(mix, 3) == 0) {
        mix->saver = graph_saver_create(mix->graph, 1);
        mix->saving.size = 0;
    }
    if (status == GRAPH_FILE_CONTINUES && below(mix, 100) > 0) return;
    graph_saver_destroy(mix->saver);
    graph_restorer_destroy(mix->restorer);
    mix->saver = NULL;
    mix->restorer = NULL;
}

static void take_step(struct mix *mix, uint32_t wanted_count) {
    struct buffer vector = {0};
    draw_vector(mix, &vector);
    uint32_t choice = below(mix, 10);
    if (choice < 2 && mix->count < wanted_count) {
        mix->slots[mix->count++] = vector_graph_add(mix->graph, buffer_bytes(&vector), 1);
    } else if (choice < 2 && mix->count > 0) {
        uint32_t at = below(mix, mix->count);
        vector_graph_remove(mix->graph, mix->slots[at]);
        mix->slots[at] = mix->slots[--mix->count];
    } else if (choice < 4) {
        check_search(mix, buffer_bytes(&vector));
    } else if (choice < 6) {
        transfer(mix);
    } else {
        for (uint32_t times = 1 + below(mix, 3); times > 0; times--)
            (void)vector_graph_work(mix->graph, 1u << below(mix, 15));
    }
    buffer_clear(&vector);
    vector_graph_check(mix->graph);
}

Test(vector_graph, keeps_its_invariants_between_any_two_steps) {
    const char *given = getenv("GRAPH_FIRST_SEED");
    uint32_t first = given == NULL ? 0 : (uint32_t)strtoul(given, NULL, 10);
    uint32_t searches = 0, restores = 0;
    for (uint32_t seed = first; seed < first + 18; seed++) {
        struct mix mix = {
            .shape = {seed % VECTOR_TYPES, seed / VECTOR_TYPES % VECTOR_METRICS, MIX_DIMENSION}};
        random_init(&mix.random, seed);
        mix.graph = create(mix.shape, 1 + below(&mix, 4));
        for (uint32_t step = 0, wanted_count = 0; step < 3000; step++) {
            if (step % 500 == 0) wanted_count = below(&mix, MIX_VECTORS_MAX >> below(&mix, 4));
            take_step(&mix, wanted_count);
        }
        graph_saver_destroy(mix.saver);
        graph_restorer_destroy(mix.restorer);
        if (seed % 2 == 0) finish_work(mix.graph);
        destroy(mix.graph);
        buffer_clear(&mix.saving);
        buffer_clear(&mix.file);
        searches += mix.searches;
        restores += mix.restores;
    }
    cr_expect_gt(searches, 1000);
    cr_expect_gt(restores, 18);
}
