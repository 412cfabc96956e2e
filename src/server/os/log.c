/* log.c: see log.h. */
#include "src/server/os/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/memory.h"
#include "base/printable.h"
#include "src/server/os/log_queue.h"

static char *copy_of(const char *text) {
    size_t size = strlen(text) + 1;
    return memcpy(memory_allocate(size), text, size);
}

void log_set_path(struct log *log, const char *path) {
    memory_release(log->path);
    log->path = path[0] == '\0' ? NULL : copy_of(path);
}

void log_set_syslog(struct log *log, const char *ident, int facility) {
    memory_release(log->syslog_ident);
    log->syslog_ident = copy_of(ident);
    openlog(log->syslog_ident, LOG_PID | LOG_NDELAY | LOG_NOWAIT, facility);
}

static void append_head(const struct log *log, enum log_level level, struct buffer *line) {
    static const char marks[] = ".-*#";
    if (log->is_for_check) {
        buffer_append_format(line, "hamok-server: warning: ");
        return;
    }
    struct timespec now;
    struct tm parts;
    char date[64];
    clock_gettime(CLOCK_REALTIME, &now);
    localtime_r(&now.tv_sec, &parts);
    strftime(date, sizeof(date), "%d %b %Y %H:%M:%S", &parts);
    buffer_append_format(line, "%d:%c %s.%03d %c ", (int)getpid(), log->role, date,
                         (int)(now.tv_nsec / 1000000), marks[level]);
}

static void write_line(const struct log *log, const struct log_entry *line) {
    struct bytes rest = buffer_bytes(&line->text);
    if (log->syslog_ident != NULL)
        syslog(line->priority, "%.*s", (int)(rest.size - line->head_size - 1),
               rest.data + line->head_size);
    bool to_file = log->path != NULL;
    int fd = log->is_for_check ? STDERR_FILENO : STDOUT_FILENO;
    if (to_file) fd = open(log->path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) return;
    while (rest.size > 0) {
        ssize_t count = write(fd, rest.data, rest.size);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) break; /* nowhere left to complain to */
        rest = bytes_slice(rest, (size_t)count, SIZE_MAX);
    }
    if (to_file) close(fd);
}

void log_line(const struct log *log, enum log_level level, const char *format, ...) {
    static const int priorities[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING};
    if (level < log->least) return;
    struct log_entry line = {.priority = priorities[level]};
    struct buffer text = {0};
    append_head(log, level, &line.text);
    line.head_size = line.text.size;
    va_list arguments;
    va_start(arguments, format);
    buffer_append_format_list(&text, format, arguments);
    va_end(arguments);
    printable_append(&line.text, buffer_bytes(&text));
    buffer_clear(&text);
    buffer_append_byte(&line.text, '\n');
    if (!log_queue_add(&line)) write_line(log, &line);
    buffer_clear(&line.text);
}

void log_last_line(const struct log *log, const char *text) {
    char room[2 * LOG_LAST_LINE_MAX]; /* The buffer never has to grow. */
    struct log_entry line = {.priority = LOG_WARNING,
                             .text = {.data = room, .capacity = sizeof(room)}};
    append_head(log, LOG_LEVEL_WARNING, &line.text);
    line.head_size = line.text.size;
    buffer_append_format(&line.text, "%.*s\n", LOG_LAST_LINE_MAX, text);
    write_line(log, &line);
}

static void report_loss(const struct log *log, uint64_t count) {
    log_line(log, LOG_LEVEL_WARNING,
             "Dropped %llu log lines, because the log's file, pipe or syslog was blocked",
             (unsigned long long)count);
}

void log_start_thread(const struct log *log) {
    log_queue_start((struct log_output){write_line, report_loss, log});
}

void log_flush(void) {
    (void)log_queue_flush();
}

bool log_clear(struct log *log) {
    if (!log_queue_stop()) return false;
    if (log->syslog_ident != NULL) closelog();
    memory_release(log->syslog_ident);
    memory_release(log->path);
    log->syslog_ident = log->path = NULL;
    return true;
}
