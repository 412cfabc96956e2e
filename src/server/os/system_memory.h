/* system_memory.h: how much memory the kernel permits this process, and what it counts against
 * that (docs/internals/memory.md). Sizes are in bytes. */
#pragma once

#include <stdint.h>

/* The figures that take several files to read. */
struct system_memory {
    uint64_t limit;     /* the lowest of the machine and the control groups, without swap */
    uint64_t others;    /* of a control group with that limit: what else it cannot reclaim */
    uint64_t anonymous; /* this process's resident pages that no file backs */
    uint64_t swapped;   /* likewise */
    uint64_t host_total, host_available; /* 0: unknown */
    /* Release 0.22 admits data up to the sum of this limit and the swap that the process may use.
     * It ignores MemTotal, memory.high and the groups that a container cannot see. */
    struct {
        uint64_t limit, swap, others, free_swap;
    } legacy;
};

/* Reads /proc and /sys/fs/cgroup (version 1 or 2) below `root`, which is "" except in tests. It
 * allocates nothing, so that a thread needs no arena for it. */
struct system_memory system_memory_read(const char *root);

uint64_t memory_of_machine(void);
/* RLIMIT_DATA, or UINT64_MAX. */
uint64_t memory_data_limit(void);
/* The least of those two and the limits of this process's control groups. */
uint64_t memory_of_process(void);

/* Calls system_memory_read() every second on a thread, because the kernel may take milliseconds
 * to add up a control group's statistics. */
struct memory_monitor;
struct memory_monitor *memory_monitor_create(void);
void memory_monitor_destroy(struct memory_monitor *monitor); /* NULL is allowed. */
struct system_memory memory_monitor_latest(struct memory_monitor *monitor);

/* Current figures, for one system call. Zeroed without /proc. */
struct process_pages {
    uint64_t anonymous; /* as above */
    uint64_t data;      /* what RLIMIT_DATA limits, and the main stack */
    uint64_t resident;
};
struct process_pages memory_monitor_pages(const struct memory_monitor *monitor);
