/* observer.h: what this node's commands cost: counts, times and errors of each row for INFO's
 * Commandstats and Latencystats and for LATENCY; the command logs; HOTKEYS; MONITOR's feed. Told
 * by the replica of every command that it carries out for a client of this node (replica.h,
 * replica_observer).
 *
 * Times are those of running a command, on this node: a write's wait for the disk and the other
 * nodes is no part of them, as Redis's do not contain what it does after the command.
 *
 * Ownership: the server's; one a server. Times in nanoseconds unless the name says otherwise. */
#pragma once

#include "base/histogram.h"
#include "src/replica/state/replica.h"
#include "src/server/monitor/command_log.h"

struct server;
struct observer;
struct hotkeys;
struct precheck;

struct observer *observer_create(void);
void observer_destroy(struct observer *observer); /* NULL is allowed. */

/* What the replica calls; the session's server says whose observer it is. */
const struct replica_observer *observer_hooks(void);

/* Since the start or the last CONFIG RESETSTAT. */
struct command_figures {
    uint64_t calls, time_ns;
    uint64_t refused;            /* not carried out */
    uint64_t failed;             /* carried out, and answered an error */
    struct histogram *latencies; /* NULL: none, or latency-tracking was off */
};
const struct command_figures *observer_figures(const struct observer *observer,
                                               const struct command *command);
void observer_reset(struct observer *observer);

/* Whether `cluster-precheck` is on, and the group has not met another one. */
bool observer_prechecks(const struct server *server);
/* What it has counted since the last reset; NULL if nothing. */
const struct precheck *observer_precheck(const struct observer *observer);
/* What keeps this node from admitting a second shard: see precheck_summarize(). */
void observer_describe_breakage(const struct server *server, char *text, size_t size);

struct command_log *observer_command_log(struct observer *observer, enum command_log_kind kind);

/* The running or the last session of HOTKEYS, or NULL. */
struct hotkeys *observer_hotkeys(const struct observer *observer);
/* Takes over this session, or NULL, and destroys the previous one. */
void observer_set_hotkeys(struct observer *observer, struct hotkeys *hotkeys);

/* Latency events (latency-monitor-threshold): at most one sample a second, the worst of it. */
enum latency_event { LATENCY_COMMAND, LATENCY_FAST_COMMAND, LATENCY_EVENTS };
enum { LATENCY_SAMPLES = 160 };
struct latency_samples {
    const char *name;
    uint64_t max_ms;
    uint32_t at, count; /* the next place, and how many there are */
    struct latency_sample {
        uint64_t time_s, took_ms;
    } samples[LATENCY_SAMPLES];
};
struct latency_samples *observer_latencies(struct observer *observer, enum latency_event event);
void observer_forget_latencies(struct latency_samples *samples);
