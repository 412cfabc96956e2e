/* log_queue.h: the thread that writes the server log, and the lines that wait for it. Only log.c
 * uses it. There is one queue in a process.
 *
 * While the output works, a line is written before its caller continues, so it is there before the
 * reply that it explains and before a crash. Once a write has been blocked for 50 ms, callers no
 * longer wait. Up to 1 MiB of lines is then kept in order, and the rest is dropped and counted. */
#pragma once

#include "base/buffer.h"

struct log;

struct log_entry {
    int priority;       /* for syslog */
    struct buffer text; /* with its line feed */
    size_t head_size;   /* process, date and level, which syslog does not get */
};

/* The thread calls these. */
struct log_output {
    void (*write)(const struct log *log, const struct log_entry *entry);
    void (*report_loss)(const struct log *log, uint64_t lines); /* may add an entry */
    const struct log *log;
};

/* If the thread cannot be started, log_queue_add() keeps returning false. */
void log_queue_start(struct log_output output);
/* Takes the entry's text. False: there is no thread, so the caller writes the entry. */
bool log_queue_add(struct log_entry *entry) MUST_USE;
/* Waits for the queued lines, a few seconds at most. False: some are left. Async-signal-safe. */
bool log_queue_flush(void);
/* When nothing is added any more. False: the thread is blocked and still uses the log. */
bool log_queue_stop(void) MUST_USE;
