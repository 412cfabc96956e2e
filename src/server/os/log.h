/* log.h: the server's own log: lines to standard output, a file or syslog, in Redis's form.
 *
 * One log per process; a struct all the same, handed to whoever writes. Each line opens the file
 * and is one write, so a rotated file is simply made again. The loop and the disk's threads write:
 * what changes while they run is atomic, and the names are the log's own, so that no CONFIG SET
 * frees them. In a running server, a thread does the writing (log_queue.h). */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "base/check.h"

enum log_level {
    LOG_LEVEL_DEBUG,
    LOG_LEVEL_VERBOSE,
    LOG_LEVEL_NOTICE,
    LOG_LEVEL_WARNING,
    LOG_LEVEL_NOTHING /* only as a threshold */
};

struct log {
    _Atomic enum log_level least;
    _Atomic char role;  /* C child, S follower, M leader, X booting: as in Redis's lines */
    bool is_for_check;  /* --check-config: plain warnings on standard error */
    char *path;         /* owned; NULL: standard output */
    char *syslog_ident; /* owned; NULL: not to syslog */
};

/* Both before the first thread starts. An empty path is standard output. */
void log_set_path(struct log *log, const char *path);
void log_set_syslog(struct log *log, const char *ident, int facility);
/* From now on, log_line() does not wait for an output that is blocked. */
void log_start_thread(const struct log *log);
/* Before the process exits: waits a few seconds at most for queued lines. Async-signal-safe. */
void log_flush(void);
/* When no thread logs any more. False: the output is still blocked, so `log` must not be freed. */
bool log_clear(struct log *log) MUST_USE;

/* Always writes one line: the text is escaped (base/printable.h), so it may come from a client. */
PRINTF_LIKE(3, 4)
void log_line(const struct log *log, enum log_level level, const char *format, ...);

/* Writes a warning at once and without allocating, before an exit for lack of memory. */
enum { LOG_LAST_LINE_MAX = 2048 };
void log_last_line(const struct log *log, const char *text);
