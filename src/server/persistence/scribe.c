/* scribe.c: see scribe.h. */
#include "src/server/persistence/scribe.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/trickle.h"
#include "src/server/os/open_file.h"
#include "src/server/os/priority.h"
#include "src/server/os/thread.h"
#include "storages/snapshot/rdb_encoder.h"

enum {
    PIECES = 8,
    PIECES_A_TURN = 2,        /* while nobody waits for the file */
    PIECE_KEPT = 1 << 20,     /* bytes of a buffer */
    PIECE_SIZE = 128 << 10,   /* bytes that are recorded at a time: some 50 us */
    OUT_SIZE = TRICKLE_PIECE, /* bytes of the file that are written at a time */
};

/* The thread runs in what time the others leave: at a low priority it would still hold up the loop
 * by a slice of some milliseconds. Where they leave it less than a tenth of a processor for so
 * long, it takes its share all the same. */
static const uint64_t leftover_time_us = 5 * 1000 * 1000;
enum { LEFTOVER_SHARE = 10, SHARE_NICE = 10, NICE_NONE = 20 };

struct scribe {
    struct scribe_options options;
    struct snapshot_writer *writer; /* the loop's */
    bool reads;                     /* the state: it has not been read to its end */
    char *name;
    pthread_t thread;
    bool has_thread;
    struct buffer pieces[PIECES];
    bool is_last[PIECES];
    _Atomic uint32_t sent, taken; /* so far: the loop writes the first, the thread the second */
    sem_t waiting;                /* pieces */
    _Atomic bool gives_up, has_ended, is_awaited;
    _Atomic uint64_t written;
    _Atomic int idle_thread;   /* its number, if it began with only what time the others leave */
    _Atomic int given_nice;    /* the share that the loop has given it since; NICE_NONE: none */
    int loop_nice, share_nice; /* the loop's, and that of a smaller share */

    /* The thread's own until it has ended. */
    struct rdb_encoder *encoder;
    struct buffer out;
    struct trickle file; /* without `room`: none */
    int spill_fd;
    uint64_t began_us;
    bool is_idle; /* has only what time the others leave */
    struct scribe_report report;
};

/* --- processor time --------------------------------------------------------------------------- */

static uint64_t thread_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Who can't get a share later takes it now: a log that no snapshot cuts fills the disk. */
static void take_leftover_time(struct scribe *scribe) {
    priority_lower_for_disk(); /* The log comes first. */
    scribe->is_idle = priority_take_leftovers();
    if (scribe->is_idle) atomic_store(&scribe->idle_thread, gettid());
    if (!scribe->is_idle) priority_lower(scribe->share_nice);
}

static void take_share_if_starved(struct scribe *scribe) {
    uint64_t elapsed_us = clock_us() - scribe->began_us;
    if (!scribe->is_idle || elapsed_us < leftover_time_us) return;
    if (thread_us() > elapsed_us / LEFTOVER_SHARE) return;
    priority_share(0, scribe->share_nice);
    /* In this order, since the loop may give more at the same time. */
    int given = atomic_load(&scribe->given_nice);
    if (given < scribe->share_nice) priority_share(0, given);
    scribe->is_idle = false;
}

/* --- files ------------------------------------------------------------------------------------ */

static bool fail(struct scribe *scribe) {
    struct scribe_report *report = &scribe->report;
    if (report->error != ERROR_NONE) return false;
    report->error_number = errno;
    report->error = errno == ENOSPC || errno == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
    return false;
}

static bool write_spill(void *context, uint64_t offset, struct bytes bytes) {
    struct scribe *scribe = context;
    if (scribe->spill_fd < 0) {
        char name[64];
        snprintf(name, sizeof(name), "snapshot-early%llx.tmp", (unsigned long long)clock_us());
        scribe->spill_fd = open_file(AT_FDCWD, name, O_RDWR | O_CREAT | O_TRUNC);
        if (scribe->spill_fd < 0) return fail(scribe);
        unlink(name);
    }
    while (bytes.size > 0) {
        ssize_t count = pwrite(scribe->spill_fd, bytes.data, bytes.size, (off_t)offset);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return fail(scribe);
        offset += (uint64_t)count;
        bytes = bytes_slice(bytes, (size_t)count, SIZE_MAX);
    }
    return true;
}

static bool read_spill(void *context, uint64_t offset, char *into, size_t size) {
    struct scribe *scribe = context;
    while (size > 0) {
        ssize_t count = pread(scribe->spill_fd, into, size, (off_t)offset);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return fail(scribe);
        offset += (uint64_t)count;
        into += count;
        size -= (size_t)count;
    }
    return true;
}

static bool write_file(struct scribe *scribe) {
    struct bytes out = buffer_bytes(&scribe->out);
    if (scribe->file.room != NULL &&
        !trickle_write(&scribe->file, out, atomic_load(&scribe->is_awaited)))
        return fail(scribe);
    scribe->out.size = 0;
    atomic_fetch_add(&scribe->written, out.size);
    return true;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* False: no more is wanted, or can be done. */
static bool encode(struct scribe *scribe, struct bytes piece) {
    bool more = true;
    rdb_encoder_feed(scribe->encoder, piece);
    while (more) {
        if (atomic_load(&scribe->gives_up)) return false;
        more = rdb_encoder_next(scribe->encoder, &scribe->out, OUT_SIZE);
        if (rdb_encoder_figures(scribe->encoder).failed) return fail(scribe);
        if (scribe->out.size >= OUT_SIZE && !write_file(scribe)) return false;
        take_share_if_starved(scribe);
    }
    return true;
}

/* True when the last piece is in the file. */
static bool encode_all(struct scribe *scribe) {
    for (uint32_t at = 0;; at++) {
        while (sem_wait(&scribe->waiting) != 0)
            continue;
        if (atomic_load(&scribe->gives_up)) return false;
        bool is_last = scribe->is_last[at % PIECES];
        if (!encode(scribe, buffer_bytes(&scribe->pieces[at % PIECES]))) return false;
        if (is_last) return write_file(scribe);
        atomic_store(&scribe->taken, at + 1);
        ev_async_send(scribe->options.loop, scribe->options.watcher);
    }
}

static void work(struct scribe *scribe) {
    struct rdb_spill spill = {write_spill, read_spill, scribe, scribe->options.memory_max / 4};
    scribe->encoder = rdb_encoder_create(scribe->options.compress, &spill);
    if (scribe->name != NULL) {
        int fd = open_file(AT_FDCWD, scribe->name, O_WRONLY | O_CREAT | O_TRUNC);
        if (fd < 0)
            fail(scribe);
        else
            trickle_begin(&scribe->file, fd, scribe->options.disk);
    }
    bool is_whole = scribe->report.error == ERROR_NONE && encode_all(scribe);
    bool is_file = is_whole && scribe->file.room != NULL;
    if (is_file && (!trickle_finish(&scribe->file) || fsync(scribe->file.fd) != 0)) fail(scribe);
    struct rdb_encoder_figures figures = rdb_encoder_figures(scribe->encoder);
    scribe->report.size = figures.bytes;
    scribe->report.digest = figures.digest;
    scribe->report.spilled_bytes = figures.spilled_bytes;
    if (!is_whole && scribe->report.error == ERROR_NONE) scribe->report.error = ERROR_CANCELLED;
}

static void *run(void *argument) {
    struct scribe *scribe = argument;
    scribe->began_us = clock_us();
    take_leftover_time(scribe);
    work(scribe);
    if (scribe->file.room != NULL) close(scribe->file.fd);
    trickle_clear(&scribe->file);
    if (scribe->spill_fd >= 0) close(scribe->spill_fd);
    rdb_encoder_destroy(scribe->encoder);
    buffer_clear(&scribe->out);
    struct ev_loop *loop = scribe->options.loop;
    struct ev_async *watcher = scribe->options.watcher;
    atomic_store(&scribe->has_ended, true); /* The loop may free `scribe` from here on. */
    ev_async_send(loop, watcher);
    return NULL;
}

/* --- the loop --------------------------------------------------------------------------------- */

struct scribe *scribe_start(struct snapshot_writer *writer, const struct scribe_options *options) {
    struct scribe *scribe = memory_allocate_zeroed(sizeof(*scribe));
    scribe->options = *options;
    scribe->writer = writer;
    scribe->reads = true;
    scribe->spill_fd = -1;
    sem_init(&scribe->waiting, 0, 0);
    if (options->name != NULL) {
        scribe->name = memory_allocate(strlen(options->name) + 1);
        memcpy(scribe->name, options->name, strlen(options->name) + 1);
    }
    scribe->loop_nice = getpriority(PRIO_PROCESS, 0);
    scribe->share_nice = scribe->loop_nice > SHARE_NICE ? scribe->loop_nice : SHARE_NICE;
    scribe->given_nice = NICE_NONE;
    scribe->has_thread = thread_start(&scribe->thread, "hamok-snapshot", run, scribe);
    if (scribe->has_thread) return scribe;
    scribe_destroy(scribe);
    return NULL;
}

static void end_reading(struct scribe *scribe) {
    snapshot_writer_close(scribe->writer);
    scribe->reads = false;
}

static bool has_room(const struct scribe *scribe) {
    return atomic_load(&scribe->sent) - atomic_load(&scribe->taken) < PIECES;
}

/* A buffer that has had to hold much is not kept so large. */
static void send_piece(struct scribe *scribe) {
    uint32_t sent = atomic_load(&scribe->sent);
    struct buffer *piece = &scribe->pieces[sent % PIECES];
    if (piece->capacity > PIECE_KEPT) buffer_clear(piece);
    bool is_last = snapshot_writer_take(scribe->writer, PIECE_SIZE, piece);
    scribe->is_last[sent % PIECES] = is_last;
    atomic_store(&scribe->sent, sent + 1);
    sem_post(&scribe->waiting);
    if (is_last) end_reading(scribe);
}

/* Bytes that the thread has not made anything of yet. */
static size_t bytes_ahead(const struct scribe *scribe) {
    size_t size = snapshot_writer_figures(scribe->writer).waiting_bytes;
    for (uint32_t at = atomic_load(&scribe->taken); at != atomic_load(&scribe->sent); at++)
        size += scribe->pieces[at % PIECES].size;
    return size;
}

static void read_on(struct scribe *scribe) {
    if (snapshot_writer_is_lost(scribe->writer)) {
        scribe_give_up(scribe);
        return;
    }
    unsigned most = atomic_load(&scribe->is_awaited) ? PIECES : PIECES_A_TURN;
    for (unsigned i = 0; i < most && scribe->reads && has_room(scribe); i++)
        send_piece(scribe);
    if (scribe->reads && has_room(scribe))
        ev_async_send(scribe->options.loop, scribe->options.watcher);
}

bool scribe_tend(struct scribe *scribe, struct scribe_report *report) {
    if (!atomic_load(&scribe->has_ended)) {
        if (scribe->reads) read_on(scribe);
        return false;
    }
    *report = scribe->report;
    struct view_figures figures = snapshot_writer_figures(scribe->writer);
    report->digest = snapshot_writer_digest(scribe->writer, report->digest);
    report->early_bytes = figures.early_bytes;
    report->keys = figures.keys;
    return true;
}

static void give_share(struct scribe *scribe, int nice) {
    int thread = atomic_load(&scribe->idle_thread);
    if (thread == 0 || nice >= atomic_load(&scribe->given_nice)) return;
    atomic_store(&scribe->given_nice, nice);
    priority_share(thread, nice);
}

void scribe_hurry(struct scribe *scribe) {
    atomic_store(&scribe->is_awaited, true);
    give_share(scribe, scribe->share_nice);
}

bool scribe_is_behind(struct scribe *scribe) {
    if (!scribe->reads || bytes_ahead(scribe) <= scribe->options.memory_max / 2) return false;
    scribe_hurry(scribe);
    give_share(scribe, scribe->loop_nice); /* It waits for the thread. */
    return true;
}

bool scribe_reads(const struct scribe *scribe) {
    return scribe->reads;
}

void scribe_give_up(struct scribe *scribe) {
    if (scribe->reads) end_reading(scribe);
    atomic_store(&scribe->gives_up, true);
    sem_post(&scribe->waiting);
}

void scribe_destroy(struct scribe *scribe) {
    if (scribe == NULL) return;
    scribe_give_up(scribe);
    if (atomic_load(&scribe->has_ended))
        thread_release(scribe->thread);
    else if (scribe->has_thread)
        pthread_join(scribe->thread, NULL);
    for (uint32_t i = 0; i < PIECES; i++)
        buffer_clear(&scribe->pieces[i]);
    sem_destroy(&scribe->waiting);
    snapshot_writer_destroy(scribe->writer);
    memory_release(scribe->name);
    memory_release(scribe);
}

struct scribe_progress scribe_progress(const struct scribe *scribe) {
    struct view_figures figures = snapshot_writer_figures(scribe->writer);
    struct scribe_progress progress = {.keys = figures.keys,
                                       .keys_taken = figures.keys_taken,
                                       .kept_keys = figures.kept_keys,
                                       .early_bytes = figures.early_bytes,
                                       .written = atomic_load(&scribe->written),
                                       .memory = figures.waiting_bytes};
    for (uint32_t i = 0; i < PIECES; i++)
        progress.memory += scribe->pieces[i].capacity;
    return progress;
}
