/* The limits of a process are read from files that stand in for /proc and /sys. */
#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "src/server/os/system_memory.h"
#include "src/server/state/memory_release.h"
#include "storages/core/structures/memory_gate.h"

enum { MB = 1 << 20, FILES_MAX = 8 };

#define V1 "sys/fs/cgroup/memory/"
#define V2 "sys/fs/cgroup/"

/* The process has 10 MB resident and 2 MB swapped, on a host with 100 MB of swap. */
static const struct {
    const char *name;
    const char *files[FILES_MAX][2];
    uint64_t limit_mb, swap_mb, others_mb; /* a limit of 0 is MemTotal */
} cases[] = {
    {"no group", {{NULL}}, 0, 100, 0},
    {"version 2 without a limit",
     {{"proc/self/cgroup", "0::/a\n"},
      {V2 "a/memory.max", "max\n"},
      {V2 "a/memory.stat", "anon 99999999\n"}},
     0,
     100,
     0},
    {"version 2 in a container",
     {{"proc/self/cgroup", "0::/\n"},
      {V2 "memory.max", "268435456\n"},
      {V2 "memory.swap.max", "8388608\n"},
      {V2 "memory.swap.current", "2097152\n"},
      {V2 "memory.stat",
       "anon 11534336\nfile 99999999\nsock 1048576\nshmem 3145728\nanon_thp 9999999\n"}},
     256,
     8,
     5},
    {"version 2 with a lower limit above",
     {{"proc/self/cgroup", "0::/pod/container\n"},
      {V2 "pod/container/memory.max", "536870912\n"},
      {V2 "pod/container/memory.swap.max", "0\n"},
      {V2 "pod/memory.max", "268435456\n"},
      {V2 "pod/memory.stat", "anon 20971520\n"}},
     256,
     0,
     8},
    {"version 1 in a container that sees only its own group",
     {{"proc/self/cgroup", "5:cpu:/x\n4:memory:/docker/1234\n0::/\n"},
      {V1 "memory.limit_in_bytes", "268435456\n"},
      {V1 "memory.memsw.limit_in_bytes", "285212672\n"},
      {V1 "memory.stat", "rss 1\ntotal_rss 10485760\ntotal_shmem 4194304\ntotal_swap 2097152\n"}},
     256,
     16,
     4},
    {"version 1 below a hidden group with a limit",
     {{"proc/self/cgroup", "4:memory:/ecs/task/container\n"},
      {V1 "memory.limit_in_bytes", "9223372036854771712\n"},
      {V1 "memory.stat", "hierarchical_memory_limit 268435456\ntotal_rss 13631488\n"}},
     256,
     100,
     1},
    {"version 2 that throttles below its limit",
     {{"proc/self/cgroup", "0::/slice/service\n"},
      {V2 "slice/service/memory.max", "536870912\n"},
      {V2 "slice/service/memory.high", "max\n"},
      {V2 "slice/memory.high", "268435456\n"}},
     256,
     100,
     0},
    {"version 1 that never swaps",
     {{"proc/self/cgroup", "4:memory:/a\n"},
      {V1 "a/memory.limit_in_bytes", "268435456\n"},
      {V1 "a/memory.swappiness", "0\n"}},
     256,
     0,
     0},
};

static void write_file(const char *root, const char *name, const char *text) {
    char path[512];
    (void)snprintf(path, sizeof(path), "%s/%s", root, name);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *file = fopen(path, "we");
    cr_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *walk) {
    (void)status;
    (void)kind;
    (void)walk;
    return remove(path);
}

Test(system_memory, follows_the_control_groups) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        char root[] = "/tmp/hamok-test-XXXXXX";
        cr_assert_not_null(mkdtemp(root));
        write_file(root, "proc/self/status",
                   "Name:\thamok\nRssAnon:\t   10240 kB\nVmSwap:\t    2048 kB\n");
        write_file(root, "proc/meminfo",
                   "MemTotal: 1048576 kB\nMemAvailable: 204800 kB\nSwapTotal: 102400 kB\nSwapFree: "
                   "51200 kB\n");
        for (size_t k = 0; cases[i].files[k][0] != NULL; k++)
            write_file(root, cases[i].files[k][0], cases[i].files[k][1]);
        struct system_memory memory = system_memory_read(root);
        uint64_t limit = cases[i].limit_mb == 0 ? 1024ull * MB : cases[i].limit_mb * MB;
        cr_expect_eq(memory.limit, limit, "%s", cases[i].name);
        cr_expect_eq(memory.legacy.swap, cases[i].swap_mb * MB, "%s", cases[i].name);
        cr_expect_eq(memory.others, cases[i].others_mb * MB, "%s", cases[i].name);
        cr_expect_eq(memory.host_available, 200ull * MB);
        // NOLINTNEXTLINE(concurrency-mt-unsafe): the test has one thread
        cr_assert_eq(nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS), 0);
    }
}

Test(system_memory, reserves_twice_the_minimums_of_the_buffers) {
    for (uint64_t limit = 64ull * MB; limit < 1ull << 42; limit *= 2)
        cr_expect_leq(memory_release_minimums(), memory_reserve(limit) / 2);
}
