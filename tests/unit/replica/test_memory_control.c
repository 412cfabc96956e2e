/* What a node decides from a measurement of its memory. The simulator runs the whole loop. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/memory/control.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/snapshot/view.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, KB = 1 << 10, MB = 1 << 20, VICTIM_SIZE = 9, KEYS = 8, VALUE_BYTES = MB };
enum { LIMIT = 1024 * MB, RESERVE = 50 * MB, MAXMEMORY = 100 * MB };

static struct replica_box box;
static struct replica *replica;
static struct memory_control control;

/* Bypasses the log, so that no turn of the node follows. */
static void run_directly(const struct bytes *args, uint32_t count) {
    struct buffer text = {0};
    struct reply reply = {.out = &text, .protocol = 2};
    struct command_call call = {.command = command_lookup(box.registry, args, count),
                                .storages = replica->storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .now_ms = storages_now_ms(replica->storages),
                                .registry = box.registry};
    storages_run(&call);
    cr_assert_neq(text.data[0], '-');
    buffer_clear(&text);
}

static void add_keys(const char *prefix, int count, size_t size) {
    for (int i = 0; i < count; i++) {
        char key[16], offset[16];
        snprintf(key, sizeof(key), "%s%d", prefix, i);
        snprintf(offset, sizeof(offset), "%zu", size - 1);
        const struct bytes args[] = {BYTES("setrange"), bytes_of_text(key), bytes_of_text(offset),
                                     BYTES("x")};
        run_directly(args, COUNT_OF(args));
    }
}

static void flush_lazily(void) {
    run_directly((const struct bytes[]){BYTES("flushall"), BYTES("async")}, 2);
}

static void begin(enum eviction_policy policy) {
    replica = box.replicas[replica_box_begin(&box, 1)];
    replica_box_run(&box, 1000 * MS);
    struct box_client *client = replica_box_client(&box, 1);
    char request[64];
    snprintf(request, sizeof(request), "RAFT SET maxmemory-policy %d\r\n", policy);
    box_client_send(&box, client, request);
    cr_assert(box_client_expect(&box, client, "+OK\r\n"));
    box_client_close(&box, client);
    control = (struct memory_control){0};
}

static void end(void) {
    memory_control_clear(&control);
    replica_box_clear(&box);
}

static struct memory_sample sample_of(uint64_t maxmemory, uint64_t counted) {
    return (struct memory_sample){.plan = {LIMIT, maxmemory},
                                  .footprint = counted,
                                  .data = counted,
                                  .counted = counted,
                                  .free = LIMIT - (int64_t)counted};
}

enum { MEASURES_AGAIN = -1 };

/* Returns the number of keys to evict. */
static int step(struct memory_sample sample) {
    memory_control_assess(&control, replica, &sample);
    struct memory_actions actions =
        memory_control_step(&control, replica, &sample, replica_box_moment(&box, 1));
    int count = actions.has_freed ? MEASURES_AGAIN : (int)(actions.victims.size / VICTIM_SIZE);
    buffer_clear(&actions.victims);
    return count;
}

static int64_t room(void) {
    return replica->deferral.ceiling - storages_meter(replica->storages)->growth;
}

Test(memory_control, evicts_or_refuses_by_the_policy) {
    static const struct {
        enum eviction_policy policy;
        uint64_t maxmemory, counted;
        bool host_is_short, refuses, reports_eviction;
    } cases[] = {
        {EVICT_NOTHING, MAXMEMORY, MAXMEMORY},
        {EVICT_NOTHING, MAXMEMORY, MAXMEMORY + 1, .refuses = true},
        {EVICT_ALL_LRU, MAXMEMORY, MAXMEMORY + 1, .reports_eviction = true},
        {EVICT_ALL_LRU, 0, MAXMEMORY},
        /* No key has a TTL, which matters only when memory runs out. */
        {EVICT_VOLATILE_LRU, MAXMEMORY, MAXMEMORY, .reports_eviction = true},
        {EVICT_VOLATILE_LRU, MAXMEMORY, MAXMEMORY + 1, .refuses = true},
        {EVICT_VOLATILE_LRU, MAXMEMORY, MAXMEMORY, .host_is_short = true},
        {EVICT_VOLATILE_LRU, LIMIT, LIMIT - 2 * RESERVE, .reports_eviction = true},
        {EVICT_VOLATILE_LRU, LIMIT, LIMIT - 2 * RESERVE + 1},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(cases[i].policy);
        add_keys("k", 1, KB);
        struct memory_sample sample = sample_of(cases[i].maxmemory, cases[i].counted);
        sample.host_is_short = cases[i].host_is_short;
        (void)step(sample);
        cr_expect_eq(control.refuses, cases[i].refuses, "case %zu", i);
        cr_expect_eq(replica_evicts_for_fullest(replica), cases[i].reports_eviction, "case %zu", i);
        end();
    }
}

Test(memory_control, sizes_a_round_by_what_is_missing) {
    enum { FULL = LIMIT - RESERVE };
    static const struct {
        uint64_t maxmemory, counted, indexes;
        bool is_releasing, policy_may_change;
        int victims;
    } cases[] = {
        {MAXMEMORY, MAXMEMORY, .victims = 0},
        {MAXMEMORY, MAXMEMORY + 1, .victims = 1},
        {MAXMEMORY, MAXMEMORY + 1, .policy_may_change = true, .victims = 0},
        {MAXMEMORY, MAXMEMORY + 3 * MB, .victims = 3},
        {MAXMEMORY, 2 * MAXMEMORY, .victims = 4},
        {MAXMEMORY, MAXMEMORY + 3 * MB, .indexes = MAXMEMORY / 2, .victims = 2},
        {MAXMEMORY, MAXMEMORY + 3 * MB, .indexes = 2 * MAXMEMORY, .victims = 1},
        {LIMIT, FULL, .victims = 0},
        {LIMIT, FULL + 1, .victims = 4},
        {LIMIT, FULL + 1, .is_releasing = true, .victims = 0},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(EVICT_ALL_RANDOM);
        add_keys("k", KEYS, VALUE_BYTES);
        struct memory_sample sample = sample_of(cases[i].maxmemory, cases[i].counted);
        sample.indexes = cases[i].indexes;
        sample.is_releasing = cases[i].is_releasing;
        sample.policy_may_change = cases[i].policy_may_change;
        cr_expect_eq(step(sample), cases[i].victims, "case %zu", i);
        end();
    }
}

Test(memory_control, has_one_round_in_flight) {
    struct memory_sample sample = sample_of(MAXMEMORY, MAXMEMORY + 1);
    begin(EVICT_ALL_RANDOM);
    add_keys("k", KEYS, KB);
    cr_expect_eq(step(sample), 1);
    cr_expect(replica->deferral.has_eviction);
    cr_expect_eq(step(sample), 0);
    memory_control_end_round(&control, replica);
    cr_expect_eq(step(sample), 1);
    end();
}

Test(memory_control, frees_deleted_values_before_it_evicts) {
    struct memory_sample sample = sample_of(MAXMEMORY, MAXMEMORY + 1);
    begin(EVICT_ALL_RANDOM);
    add_keys("old", 20000, 1);
    flush_lazily();
    add_keys("new", 1, KB);
    cr_expect_eq(step(sample), 0);
    cr_expect_eq(step(sample), MEASURES_AGAIN);
    cr_expect_eq(step(sample), 1);
    end();
}

Test(memory_control, lets_writes_run_ahead_of_eviction) {
    const uint64_t usable = memory_usable(LIMIT), large = usable - 64 * MB;
    const struct {
        uint64_t maxmemory, footprint;
        int64_t margin, overshoot;
    } cases[] = {
        {16 * MB, 16 * MB, 4 * MB, 64 * MB},
        {MAXMEMORY, MAXMEMORY, MAXMEMORY / 8, MAXMEMORY},
        {large, large, 48 * MB / 8, (int64_t)large},
        {MAXMEMORY, large + 1, 4 * MB, MAXMEMORY},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        begin(EVICT_ALL_RANDOM);
        add_keys("k", 1, KB);
        struct memory_sample sample = sample_of(cases[i].maxmemory, cases[i].maxmemory);
        sample.footprint = cases[i].footprint;
        (void)step(sample);
        cr_expect_eq(room(), cases[i].margin, "case %zu", i);
        cr_expect_eq(replica->deferral.overshoot, cases[i].overshoot, "case %zu", i);
        end();
    }
}

Test(memory_control, accepts_a_surplus_that_does_not_fall) {
    enum { SMALL = 16 * MB, MARGIN = 4 * MB };
    static const struct {
        uint64_t after_ms;
        int64_t surplus, room;
    } steps[] = {
        {0, MARGIN + 2, -2},       {900, MARGIN + 1, -1},       {900, MARGIN + 1, -1},
        {100, MARGIN + 1, MARGIN}, {0, MARGIN + 3, MARGIN - 2}, {0, 1, MARGIN},
        {0, -1, MARGIN + 1},
    };
    begin(EVICT_ALL_RANDOM);
    add_keys("k", 1, KB);
    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        box.now_us += steps[i].after_ms * MS;
        (void)step(sample_of(SMALL, (uint64_t)(SMALL + steps[i].surplus)));
        cr_expect_eq(room(), steps[i].room, "step %zu", i);
    }
    end();
}

Test(memory_control, adds_up_the_time_above_maxmemory) {
    begin(EVICT_NOTHING);
    for (uint64_t round = 0; round < 2; round++) {
        (void)step(sample_of(MAXMEMORY, MAXMEMORY + 1));
        box.now_us += 5 * MS;
        struct memory_excess excess = memory_control_excess(&control, box.now_us);
        cr_expect(excess.present_us == 5 * MS && excess.total_us == (round + 1) * 5 * MS);
        (void)step(sample_of(MAXMEMORY, MAXMEMORY));
        box.now_us += 7 * MS;
        excess = memory_control_excess(&control, box.now_us);
        cr_expect(excess.present_us == 0 && excess.total_us == (round + 1) * 5 * MS);
    }
    end();
}

Test(memory_control, lets_writes_wait_for_the_search_indexes) {
    static const struct {
        uint64_t counted, unindexed, reclaimable, reclaimable_age_us;
        bool waits, is_releasing;
    } cases[] = {
        {MAXMEMORY - MB, .unindexed = MB, .is_releasing = true},
        {MAXMEMORY - MB, .unindexed = MB + 1, .waits = true, .is_releasing = true},
        {MAXMEMORY + 1, .unindexed = MB, .is_releasing = true},
        {MAXMEMORY, .reclaimable = MB},
        {MAXMEMORY, .reclaimable = MB + 1, .is_releasing = true},
        {MAXMEMORY, .reclaimable = MB + 1, .reclaimable_age_us = 500 * MS},
    };
    begin(EVICT_NOTHING);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct memory_sample sample = sample_of(MAXMEMORY, cases[i].counted);
        sample.unindexed = cases[i].unindexed;
        sample.indexes = sample.reclaimable = cases[i].reclaimable;
        sample.reclaimable_age_us = cases[i].reclaimable_age_us;
        (void)step(sample);
        struct free_memory_measurement free = memory_describe_free(replica, &sample);
        cr_expect_eq(replica->deferral.evicts, cases[i].waits, "case %zu", i);
        cr_expect_eq(free.is_releasing, cases[i].is_releasing, "case %zu", i);
        cr_expect_eq(free.free_bytes, sample.free - (int64_t)cases[i].unindexed, "case %zu", i);
    }
    end();
}

Test(memory_control, counts_clients_beyond_their_share_as_local) {
    begin(EVICT_NOTHING);
    struct memory_sample sample = sample_of(MAXMEMORY, MAXMEMORY);
    uint64_t share = memory_usable(LIMIT) - memory_plan_capacity(&sample.plan);
    for (uint64_t beyond = 0; beyond < 2; beyond++) {
        sample.clients = share + beyond;
        sample.footprint = sample.data + sample.clients;
        cr_expect_eq(memory_describe_process(replica, &sample).local_bytes, beyond);
    }
    end();
}

Test(memory_control, counts_what_a_snapshot_would_give_up_as_free) {
    begin(EVICT_NOTHING);
    add_keys("k", 20000, 100);
    struct snapshot_writer *writer = replica_read_state(replica, &(struct snapshot_options){0});
    flush_lazily();
    struct memory_sample sample = sample_of(0, MAXMEMORY);
    sample.transient = 10 * MB;
    struct free_memory_measurement free = memory_describe_free(replica, &sample);
    cr_expect(free.is_releasing && free.buffer_bytes == 0 && free.free_bytes == sample.free,
              "the flushed keys are not measured yet");
    cr_expect(view_measure_memory(replica->storages).is_partial);

    uint64_t kept = view_measure_memory(replica->storages).kept;
    for (uint64_t releasable = 0; releasable <= kept; releasable += kept) {
        sample.snapshot_max = releasable > 0 ? kept - 1 : kept;
        free = memory_describe_free(replica, &sample);
        cr_expect_not(free.is_releasing);
        cr_expect_eq(free.free_bytes, sample.free + (int64_t)releasable);
        cr_expect_eq(free.buffer_bytes, sample.transient - releasable);
    }
    snapshot_writer_destroy(writer);
    end();
}
