/* When a small batch may follow one that is in flight. */
#include <criterion/criterion.h>

#include "base/check.h"
#include "src/replica/consensus/consensus_internal.h"
#include "tests/unit/fixtures/replica_box.h"

static const uint64_t never = UINT64_MAX;

Test(pacing, batches_overlap_only_if_the_log_has_time_for_them) {
    const struct {
        const char *name;
        uint64_t write_us, commit_us;
        bool is_writing;
        struct pacing_window window;
        uint64_t now_us, next_us;
    } cases[] = {
        {"nothing measured", 0, 0, false, {1, 1000, 1000, 0}, 1600, never},
        {"near nodes", 200, 600, false, {1, 1000, 1000, 0}, 1550, never},
        {"distant nodes", 200, 3000, false, {1, 1000, 1000, 0}, 1200, 1500},
        {"the interval has passed", 200, 3000, false, {2, 1000, 1500, 0}, 2400, 2000},
        {"the disk is busy", 200, 3000, true, {1, 1000, 1000, 0}, 1600, never},
        {"slow disks, near nodes", 2000, 3000, false, {1, 1000, 1000, 0}, 3100, never},
        {"slow disks, distant nodes", 2000, 6000, false, {1, 1000, 1000, 0}, 3100, 3000},
        {"a long trip is divided evenly", 200, 80000, false, {1, 1000, 1000, 0}, 1200, 11000},
        {"overlapping writes", 2000, 2000, true, {1, 1000, 1000, 2000}, 1100, 1500},
        {"very slow overlapping writes", 8000, 8000, true, {1, 1000, 1000, 8000}, 1100, 3000},
        {"the window is full", 200, 3000, false, {PACING_WINDOW_MAX, 1000, 4500, 0}, 5000, never},
        {"the oldest is overdue", 200, 3000, false, {1, 1000, 1000, 0}, 7000, never},
        {"the oldest will be overdue", 200, 3000, false, {2, 1000, 6600, 0}, 6700, never},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct pacing pacing = {.is_writing = cases[i].is_writing,
                                .write_us = cases[i].write_us,
                                .commit_us = cases[i].commit_us};
        cr_expect_eq(pacing_next_us(&pacing, cases[i].window, cases[i].now_us), cases[i].next_us,
                     "%s", cases[i].name);
    }
}

Test(pacing, one_fast_commit_undoes_a_stall) {
    struct pacing pacing = {0};
    pacing_note_commit(&pacing, 600);
    pacing_note_commit(&pacing, 500000);
    cr_expect_lt(pacing.commit_us, 50000);
    pacing_note_commit(&pacing, 700);
    cr_expect_eq(pacing.commit_us, 700);
    for (int i = 0; i < 100; i++)
        pacing_note_commit(&pacing, 3000);
    cr_expect(pacing.commit_us > 2900 && pacing.commit_us <= 3000);
}

Test(pacing, the_write_time_excludes_idle_and_queued_time) {
    struct pacing pacing = {0};
    for (uint64_t now_us = 0; now_us < 1000000; now_us += 10000) {
        pacing_note_write_began(&pacing, now_us);
        pacing_note_write_began(&pacing, now_us + 100);
        pacing_note_write_ended(&pacing, true, now_us + 800);
        cr_assert(pacing.is_writing);
        pacing_note_write_ended(&pacing, false, now_us + 1600);
        cr_assert(!pacing.is_writing);
    }
    cr_expect(pacing.write_us > 780 && pacing.write_us <= 800);
}

/* The leader is cut off, so no batch commits. A write arrives every millisecond. */
static uint32_t batches_sealed_after_a_cut(uint64_t commit_us) {
    struct replica_box box;
    replica_box_init(&box, 3);
    uint32_t leader = replica_box_start(&box);
    replica_box_run(&box, 1000000);
    struct box_client *client = replica_box_client(&box, leader);
    box.cut[leader] = true;
    box.replicas[leader]->pacing.commit_us = commit_us;
    for (int i = 0; i < 100; i++) {
        box_client_send(&box, client, "INCR x\r\n");
        replica_box_run(&box, 1000);
    }
    uint32_t count = box.replicas[leader]->proposer.inflight_count;
    box.cut[leader] = false;
    replica_box_run(&box, 2000000);
    client->replies.size = 0;
    box_client_send(&box, client, "GET x\r\n");
    cr_expect(box_client_expect(&box, client, "$3\r\n100\r\n"));
    box_client_close(&box, client);
    replica_box_clear(&box);
    return count;
}

Test(pacing, a_node_stops_sealing_when_commits_stall) {
    cr_expect_eq(batches_sealed_after_a_cut(600), 1);
    cr_expect_eq(batches_sealed_after_a_cut(2400), 5);
    cr_expect_eq(batches_sealed_after_a_cut(20000), PACING_WINDOW_MAX);
}
