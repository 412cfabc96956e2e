/* snapshot_thread.c: see snapshot_thread.h. */
#include "src/server/persistence/snapshot_thread.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/disk/paced_writer.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/open_file.h"
#include "src/server/os/priority.h"
#include "src/server/os/thread.h"
#include "storages/snapshot/rdb_encoder.h"

enum {
    PIECES = 8,
    PIECES_A_TURN = 2,             /* while nobody waits for the file */
    PIECE_KEPT = 1 << 20,          /* bytes of a buffer */
    PIECE_SIZE = 128 << 10,        /* bytes that are recorded at a time: some 50 us */
    OUT_SIZE = PACED_WRITER_PIECE, /* bytes of the file that are written at a time */
};

/* The thread runs in what time the others leave: at a low priority it would still hold up the loop
 * by a slice of some milliseconds. Where they leave it less than a tenth of a processor for so
 * long, it takes its share all the same. */
static const uint64_t leftover_time_us = 5 * 1000 * 1000;
enum { LEFTOVER_SHARE = 10, SHARE_NICE = 10, NICE_NONE = 20 };

struct snapshot_thread {
    struct snapshot_thread_options options;
    struct snapshot_writer *writer; /* the loop's */
    bool reads;                     /* the state: it has not been read to its end */
    uint64_t read_us;               /* the loop's time for that */
    char *name;
    pthread_t thread;
    bool has_thread;
    struct buffer pieces[PIECES];
    bool is_last[PIECES];
    _Atomic uint32_t sent, taken; /* so far: the loop writes the first, the thread the second */
    sem_t waiting;                /* pieces */
    _Atomic bool gives_up, has_ended, is_awaited;
    _Atomic uint64_t written, spill_size;
    _Atomic int idle_thread;   /* its number, if it began with only what time the others leave */
    _Atomic int given_nice;    /* the share that the loop has given it since; NICE_NONE: none */
    int loop_nice, share_nice; /* the loop's, and that of a smaller share */

    /* The thread's own until it has ended. */
    struct rdb_encoder *encoder;
    struct buffer out;
    struct paced_writer file; /* without `room`: none */
    int spill_fd;
    uint64_t began_us;
    bool is_idle; /* has only what time the others leave */
    struct snapshot_thread_report report;
};

/* --- processor time --------------------------------------------------------------------------- */

static uint64_t thread_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* Who can't get a share later takes it now: a log that no snapshot cuts fills the disk. */
static void take_leftover_time(struct snapshot_thread *snapshot) {
    priority_lower_for_disk(); /* The log comes first. */
    snapshot->is_idle = priority_take_leftovers();
    if (snapshot->is_idle) atomic_store(&snapshot->idle_thread, gettid());
    if (!snapshot->is_idle) priority_lower(snapshot->share_nice);
}

static void take_share_if_starved(struct snapshot_thread *snapshot) {
    uint64_t elapsed_us = clock_us() - snapshot->began_us;
    if (!snapshot->is_idle || elapsed_us < leftover_time_us) return;
    if (thread_us() > elapsed_us / LEFTOVER_SHARE) return;
    priority_share(0, snapshot->share_nice);
    /* In this order, since the loop may give more at the same time. */
    int given = atomic_load(&snapshot->given_nice);
    if (given < snapshot->share_nice) priority_share(0, given);
    snapshot->is_idle = false;
}

/* --- files ------------------------------------------------------------------------------------ */

static bool fail(struct snapshot_thread *snapshot) {
    struct snapshot_thread_report *report = &snapshot->report;
    if (report->error != ERROR_NONE) return false;
    report->error_number = errno;
    report->error = errno == ENOSPC || errno == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
    return false;
}

static uint64_t memory_files_size(const struct snapshot_thread *snapshot) {
    if (snapshot->options.memory_files_max == 0) return 0;
    return atomic_load(&snapshot->spill_size) +
           (snapshot->name == NULL ? 0 : atomic_load(&snapshot->written));
}

static bool check_memory_files(struct snapshot_thread *snapshot) {
    if (memory_files_size(snapshot) <= snapshot->options.memory_files_max) return true;
    snapshot->report.error_number = ENOMEM;
    snapshot->report.error = ERROR_FULL;
    return false;
}

static int open_spill(const struct snapshot_thread *snapshot) {
    if (snapshot->options.memory_files_max != 0) return memfd_create("hamok-spill", MFD_CLOEXEC);
    char name[64];
    snprintf(name, sizeof(name), "snapshot-early%llx.tmp", (unsigned long long)clock_us());
    int fd = open_file(AT_FDCWD, name, O_RDWR | O_CREAT | O_TRUNC);
    if (fd >= 0) unlink(name);
    return fd;
}

static bool write_spill(void *context, uint64_t offset, struct bytes bytes) {
    struct snapshot_thread *snapshot = context;
    if (snapshot->spill_fd < 0) snapshot->spill_fd = open_spill(snapshot);
    if (snapshot->spill_fd < 0) return fail(snapshot);
    if (offset + bytes.size > atomic_load(&snapshot->spill_size))
        atomic_store(&snapshot->spill_size, offset + bytes.size);
    if (!check_memory_files(snapshot)) return false;
    while (bytes.size > 0) {
        ssize_t count = pwrite(snapshot->spill_fd, bytes.data, bytes.size, (off_t)offset);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return fail(snapshot);
        offset += (uint64_t)count;
        bytes = bytes_slice(bytes, (size_t)count, SIZE_MAX);
    }
    return true;
}

static bool read_spill(void *context, uint64_t offset, char *into, size_t size) {
    struct snapshot_thread *snapshot = context;
    while (size > 0) {
        ssize_t count = pread(snapshot->spill_fd, into, size, (off_t)offset);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return fail(snapshot);
        offset += (uint64_t)count;
        into += count;
        size -= (size_t)count;
    }
    return true;
}

static bool write_file(struct snapshot_thread *snapshot) {
    struct bytes out = buffer_bytes(&snapshot->out);
    atomic_fetch_add(&snapshot->written, out.size);
    if (!check_memory_files(snapshot)) return false;
    if (snapshot->file.room != NULL &&
        !paced_writer_write(&snapshot->file, out, atomic_load(&snapshot->is_awaited)))
        return fail(snapshot);
    snapshot->out.size = 0;
    return true;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* False: no more is wanted, or can be done. */
static bool encode(struct snapshot_thread *snapshot, struct bytes piece) {
    bool more = true;
    rdb_encoder_feed(snapshot->encoder, piece);
    while (more) {
        if (atomic_load(&snapshot->gives_up)) return false;
        more = rdb_encoder_next(snapshot->encoder, &snapshot->out, OUT_SIZE);
        if (rdb_encoder_figures(snapshot->encoder).failed) return fail(snapshot);
        if (snapshot->out.size >= OUT_SIZE && !write_file(snapshot)) return false;
        take_share_if_starved(snapshot);
    }
    return true;
}

/* True when the last piece is in the file. */
static bool encode_all(struct snapshot_thread *snapshot) {
    for (uint32_t at = 0;; at++) {
        while (sem_wait(&snapshot->waiting) != 0)
            continue;
        if (atomic_load(&snapshot->gives_up)) return false;
        bool is_last = snapshot->is_last[at % PIECES];
        if (!encode(snapshot, buffer_bytes(&snapshot->pieces[at % PIECES]))) return false;
        if (is_last) return write_file(snapshot);
        atomic_store(&snapshot->taken, at + 1);
        ev_async_send(snapshot->options.loop, snapshot->options.watcher);
    }
}

static void work(struct snapshot_thread *snapshot) {
    struct rdb_spill spill = {write_spill, read_spill, snapshot, snapshot->options.memory_max / 4};
    snapshot->encoder = rdb_encoder_create(snapshot->options.compress, &spill);
    if (snapshot->name != NULL) {
        int fd = open_file(AT_FDCWD, snapshot->name, O_WRONLY | O_CREAT | O_TRUNC);
        if (fd < 0)
            fail(snapshot);
        else
            paced_writer_begin(&snapshot->file, fd, snapshot->options.disk);
    }
    bool is_whole = snapshot->report.error == ERROR_NONE && encode_all(snapshot);
    bool is_file = is_whole && snapshot->file.room != NULL;
    if (is_file && (!paced_writer_finish(&snapshot->file) || fsync(snapshot->file.fd) != 0))
        fail(snapshot);
    struct rdb_encoder_figures figures = rdb_encoder_figures(snapshot->encoder);
    snapshot->report.cost_us = thread_us();
    snapshot->report.size = figures.bytes;
    snapshot->report.digest = figures.digest;
    snapshot->report.spilled_bytes = figures.spilled_bytes;
    if (!is_whole && snapshot->report.error == ERROR_NONE) snapshot->report.error = ERROR_CANCELLED;
}

static void *run(void *argument) {
    struct snapshot_thread *snapshot = argument;
    snapshot->began_us = clock_us();
    memory_mark_thread_transient();
    take_leftover_time(snapshot);
    work(snapshot);
    if (snapshot->file.room != NULL) close(snapshot->file.fd);
    paced_writer_clear(&snapshot->file);
    if (snapshot->spill_fd >= 0) close(snapshot->spill_fd);
    rdb_encoder_destroy(snapshot->encoder);
    buffer_clear(&snapshot->out);
    struct ev_loop *loop = snapshot->options.loop;
    struct ev_async *watcher = snapshot->options.watcher;
    atomic_store(&snapshot->has_ended,
                 true); /* The loop may free `snapshot thread` from here on. */
    ev_async_send(loop, watcher);
    return NULL;
}

/* --- the loop --------------------------------------------------------------------------------- */

struct snapshot_thread *snapshot_thread_start(struct snapshot_writer *writer,
                                              const struct snapshot_thread_options *options) {
    struct snapshot_thread *snapshot = memory_allocate_zeroed(sizeof(*snapshot));
    snapshot->options = *options;
    snapshot->writer = writer;
    snapshot->reads = true;
    snapshot->spill_fd = -1;
    sem_init(&snapshot->waiting, 0, 0);
    if (options->name != NULL) {
        snapshot->name = memory_allocate(strlen(options->name) + 1);
        memcpy(snapshot->name, options->name, strlen(options->name) + 1);
    }
    snapshot->loop_nice = getpriority(PRIO_PROCESS, 0);
    snapshot->share_nice = snapshot->loop_nice > SHARE_NICE ? snapshot->loop_nice : SHARE_NICE;
    snapshot->given_nice = NICE_NONE;
    snapshot->has_thread = thread_start(&snapshot->thread, "hamok-snapshot", run, snapshot);
    if (snapshot->has_thread) return snapshot;
    snapshot_thread_destroy(snapshot);
    return NULL;
}

static void end_reading(struct snapshot_thread *snapshot) {
    snapshot_writer_close(snapshot->writer);
    snapshot->reads = false;
}

static size_t queued_bytes(const struct snapshot_thread *snapshot) {
    size_t size = 0;
    for (uint32_t at = atomic_load(&snapshot->taken); at != atomic_load(&snapshot->sent); at++)
        size += snapshot->pieces[at % PIECES].size;
    return size;
}

/* A piece holds all early copies since the last one, so their number alone does not limit their
 * memory. The limit is well below that of snapshot_thread_is_behind(), so that reading ahead stops
 * no writes.
 */
static bool has_room(const struct snapshot_thread *snapshot) {
    return atomic_load(&snapshot->sent) - atomic_load(&snapshot->taken) < PIECES &&
           queued_bytes(snapshot) <= snapshot->options.memory_max / 8;
}

/* A buffer that has had to hold much is not kept so large. The next piece reuses a free buffer, so
 * that only as many have memory as have been in use at once. */
static void trim_free_pieces(struct snapshot_thread *snapshot) {
    uint32_t sent = atomic_load(&snapshot->sent), end = atomic_load(&snapshot->taken) + PIECES;
    struct buffer *next = &snapshot->pieces[sent % PIECES];
    for (uint32_t at = sent; at != end; at++) {
        struct buffer *piece = &snapshot->pieces[at % PIECES];
        if (piece->capacity > PIECE_KEPT || piece->capacity > snapshot->options.memory_max / 4)
            buffer_clear(piece);
        if (next->capacity > 0) continue;
        *next = *piece;
        *piece = (struct buffer){0};
    }
}

static void send_piece(struct snapshot_thread *snapshot) {
    uint32_t sent = atomic_load(&snapshot->sent);
    struct buffer *piece = &snapshot->pieces[sent % PIECES];
    trim_free_pieces(snapshot);
    uint64_t began_us = clock_us();
    bool is_last = snapshot_writer_take(snapshot->writer, PIECE_SIZE, piece);
    snapshot->read_us += clock_us() - began_us;
    snapshot->is_last[sent % PIECES] = is_last;
    atomic_store(&snapshot->sent, sent + 1);
    sem_post(&snapshot->waiting);
    if (is_last) end_reading(snapshot);
}

/* Bytes that the thread has not made anything of yet. */
static size_t bytes_ahead(const struct snapshot_thread *snapshot) {
    return snapshot_writer_figures(snapshot->writer).waiting_bytes + queued_bytes(snapshot);
}

static void read_on(struct snapshot_thread *snapshot) {
    if (snapshot_writer_is_lost(snapshot->writer)) {
        snapshot_thread_give_up(snapshot);
        return;
    }
    unsigned most = atomic_load(&snapshot->is_awaited) ? PIECES : PIECES_A_TURN;
    for (unsigned i = 0; i < most && snapshot->reads && has_room(snapshot); i++)
        send_piece(snapshot);
    if (snapshot->reads && has_room(snapshot))
        ev_async_send(snapshot->options.loop, snapshot->options.watcher);
}

bool snapshot_thread_tend(struct snapshot_thread *snapshot, struct snapshot_thread_report *report) {
    if (!atomic_load(&snapshot->has_ended)) {
        if (snapshot->reads) read_on(snapshot);
        return false;
    }
    *report = snapshot->report;
    struct view_figures figures = snapshot_writer_figures(snapshot->writer);
    report->digest = snapshot_writer_digest(snapshot->writer, report->digest);
    report->early_bytes = figures.early_bytes;
    report->keys = figures.keys;
    report->cost_us += snapshot->read_us;
    return true;
}

static void give_share(struct snapshot_thread *snapshot, int nice) {
    int thread = atomic_load(&snapshot->idle_thread);
    if (thread == 0 || nice >= atomic_load(&snapshot->given_nice)) return;
    atomic_store(&snapshot->given_nice, nice);
    priority_share(thread, nice);
}

void snapshot_thread_hurry(struct snapshot_thread *snapshot) {
    atomic_store(&snapshot->is_awaited, true);
    give_share(snapshot, snapshot->share_nice);
}

bool snapshot_thread_is_behind(struct snapshot_thread *snapshot, bool lacks_memory) {
    if (!snapshot->reads) return false;
    bool must_wait = lacks_memory || snapshot_writer_figures(snapshot->writer).reads_head;
    if (!must_wait && bytes_ahead(snapshot) <= snapshot->options.memory_max / 2) return false;
    snapshot_thread_hurry(snapshot);
    give_share(snapshot, snapshot->loop_nice); /* It waits for the thread. */
    return true;
}

bool snapshot_thread_reads(const struct snapshot_thread *snapshot) {
    return snapshot->reads;
}

void snapshot_thread_give_up(struct snapshot_thread *snapshot) {
    if (snapshot->reads) end_reading(snapshot);
    atomic_store(&snapshot->gives_up, true);
    sem_post(&snapshot->waiting);
}

void snapshot_thread_destroy(struct snapshot_thread *snapshot) {
    if (snapshot == NULL) return;
    snapshot_thread_give_up(snapshot);
    if (atomic_load(&snapshot->has_ended))
        thread_release(snapshot->thread);
    else if (snapshot->has_thread)
        pthread_join(snapshot->thread, NULL);
    for (uint32_t i = 0; i < PIECES; i++)
        buffer_clear(&snapshot->pieces[i]);
    sem_destroy(&snapshot->waiting);
    snapshot_writer_destroy(snapshot->writer);
    memory_release(snapshot->name);
    memory_release(snapshot);
}

struct snapshot_thread_progress snapshot_thread_progress(const struct snapshot_thread *snapshot) {
    struct view_figures figures = snapshot_writer_figures(snapshot->writer);
    struct snapshot_thread_progress progress = {.keys = figures.keys,
                                                .keys_taken = figures.keys_taken,
                                                .kept_keys = figures.kept_keys,
                                                .early_bytes = figures.early_bytes,
                                                .has_overflowed = figures.has_overflowed,
                                                .written = atomic_load(&snapshot->written)};
    for (uint32_t i = 0; i < PIECES; i++)
        progress.ring_bytes += snapshot->pieces[i].capacity;
    progress.memory_files = memory_files_size(snapshot);
    progress.memory = progress.ring_bytes + figures.waiting_bytes;
    return progress;
}
