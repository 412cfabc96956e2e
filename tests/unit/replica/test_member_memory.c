/* test_member_memory.c: what a node shows of the memory that each member has reported. */
#include <criterion/criterion.h>

#include "src/replica/memory/member_memory.h"
#include "src/replica/state/free_memory.h"
#include "tests/unit/fixtures/replica_box.h"

enum { MS = 1000, MB = 1 << 20, LIMIT_MB = 1000, WITNESS = 3 };

static struct replica_box box;

static void configure(struct replica_config *config) {
    config->is_witness = config->raft.id == WITNESS;
}

static uint32_t begin(void) {
    replica_box_init(&box, 3);
    box.configure = configure;
    uint32_t leader = replica_box_start(&box);
    replica_box_run(&box, 1000ULL * MS);
    return leader;
}

static void report(uint32_t node, struct free_memory_measurement measurement) {
    measurement.process_bytes = (uint64_t)LIMIT_MB * MB;
    replica_report_free_memory(box.replicas[node], &measurement, replica_box_moment(&box, node));
    replica_box_run(&box, 300ULL * MS);
}

Test(member_memory, is_zero_until_the_member_reports) {
    uint32_t leader = begin();
    struct member_usage memory = replica_member_memory(box.replicas[leader], 3 - leader);
    cr_expect(memory.limit_bytes == 0 && memory.used_bytes == 0);
    cr_expect(!memory.is_low && !memory.is_full);
    replica_box_clear(&box);
}

/* With this limit, a member is full below 49 MB of free memory, and low below 149 MB. */
static const struct {
    const char *name;
    int64_t free_mb;
    uint64_t used_mb;
    bool is_witness, leader_evicts, is_low, is_full;
} memory_cases[] = {
    {"half used", 500, 500},
    {"more free than its limit", 1200, 0},
    {"nearly full", 100, 900, .is_low = true},
    {"full", 40, 960, .is_low = true, .is_full = true},
    {"above its limit", -10, 1010, .is_low = true, .is_full = true},
    {"full, but the leader evicts", 40, 960, .leader_evicts = true, .is_low = true},
    {"a witness", 40, 960, .is_witness = true},
};

Test(member_memory, follows_the_last_report) {
    for (size_t i = 0; i < COUNT_OF(memory_cases); i++) {
        uint32_t leader = begin(), node = memory_cases[i].is_witness ? WITNESS : 3 - leader;
        report(leader, (struct free_memory_measurement){.free_bytes = 500LL * MB,
                                                        .evicts = memory_cases[i].leader_evicts});
        report(node, (struct free_memory_measurement){.free_bytes = memory_cases[i].free_mb * MB});
        struct member_usage memory = replica_member_memory(box.replicas[leader], node);
        const char *name = memory_cases[i].name;
        cr_expect_eq(memory.limit_bytes, (uint64_t)LIMIT_MB * MB, "%s", name);
        cr_expect_eq(memory.used_bytes, memory_cases[i].used_mb * MB, "%s", name);
        cr_expect_eq(memory.is_low, memory_cases[i].is_low, "%s", name);
        cr_expect_eq(memory.is_full, memory_cases[i].is_full, "%s", name);
        replica_box_clear(&box);
    }
}
