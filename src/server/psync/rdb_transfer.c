/* rdb_transfer.c: see rdb_transfer.h. */
#include "src/server/psync/rdb_transfer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc64.h"
#include "base/memory.h"
#include "src/replica/state/snapshot.h"
#include "src/server/os/file_access.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/priority.h"
#include "src/server/os/thread.h"
#include "src/server/peer/identity.h"
#include "src/server/search/search_setup.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_transcode.h"

enum { PIECE_SIZE = 256 << 10, EOF_MARK_SIZE = 40, NICE = 10 };

/* Storing a stage publishes the fields that the thread wrote before. */
enum stage { STAGE_OPENING, STAGE_SENDING, STAGE_ENDED };

struct rdb_transfer {
    char path[DISK_NAME_SIZE];
    enum rdb_transfer_format format;
    uint64_t memory_max;
    struct buffer mark;
    pthread_t thread;
    int loop_fd, thread_fd;
    _Atomic int owners; /* the loop and the thread */
    _Atomic int stage;

    struct rdb_outline outline;                 /* from STAGE_SENDING on */
    bool has_eof_mark;                          /* likewise */
    char error[sizeof(struct file_error) + 32]; /* from STAGE_ENDED on */

    /* The thread's. */
    int file;
    uint64_t file_size, offset; /* offset: of the transcoder's next piece */
    char *piece;                /* PIECE_SIZE bytes */
};

static void release(struct rdb_transfer *transfer) {
    if (atomic_fetch_sub(&transfer->owners, 1) > 1) return;
    buffer_clear(&transfer->mark);
    memory_release(transfer);
}

/* --- the thread ------------------------------------------------------------------------------- */

static bool fail(struct rdb_transfer *transfer, const char *reason) {
    (void)snprintf(transfer->error, sizeof(transfer->error), "can't read " SNAPSHOT_NAME ": %s",
                   reason);
    return false;
}

/* Up to a piece of the file's bytes in [offset, end). */
static bool read_piece(struct rdb_transfer *transfer, uint64_t offset, uint64_t end,
                       struct bytes *piece) {
    size_t wanted = end - offset < PIECE_SIZE ? end - offset : PIECE_SIZE;
    ssize_t size = pread(transfer->file, transfer->piece, wanted, (off_t)offset);
    if (size <= 0) return fail(transfer, size < 0 ? strerror(errno) : "the file is truncated");
    *piece = bytes_of(transfer->piece, (size_t)size);
    return true;
}

/* False if the loop has closed its end. */
static bool send_bytes(const struct rdb_transfer *transfer, struct bytes bytes) {
    while (bytes.size > 0) {
        ssize_t size = send(transfer->thread_fd, bytes.data, bytes.size, MSG_NOSIGNAL);
        if (size < 0 && errno != EINTR) return false;
        if (size > 0) bytes = bytes_slice(bytes, (size_t)size, SIZE_MAX);
    }
    return true;
}

static bool read_outline(struct rdb_transfer *transfer) {
    struct rdb_outline_reader reader = {0};
    enum rdb_progress progress = RDB_NEED_MORE;
    uint64_t end = transfer->file_size - RDB_CRC_SIZE;
    struct bytes piece;
    bool is_readable = true;
    while (is_readable && progress == RDB_NEED_MORE) {
        uint64_t before = reader.offset;
        is_readable = read_piece(transfer, before, end, &piece);
        if (is_readable) progress = rdb_outline_feed(&reader, piece);
        if (progress == RDB_NEED_MORE && reader.offset == before) progress = RDB_FAILED;
    }
    transfer->outline = reader.outline;
    rdb_outline_reader_clear(&reader);
    return is_readable && (progress == RDB_DONE || fail(transfer, "the file is corrupt"));
}

static bool open_snapshot(struct rdb_transfer *transfer) {
    struct stat status;
    transfer->file = open(transfer->path, O_RDONLY | O_CLOEXEC);
    if (transfer->file < 0 || fstat(transfer->file, &status) != 0)
        return fail(transfer, node_file_error(transfer->path, NULL).text);
    transfer->file_size = (uint64_t)status.st_size;
    if (transfer->file_size <= RDB_HEADER_SIZE + RDB_CRC_SIZE)
        return fail(transfer, "the file is truncated");
    return read_outline(transfer);
}

/* Sends `head` in place of the file's first `skipped` bytes, and a new checksum. */
static bool send_copy(struct rdb_transfer *transfer, struct bytes head, uint64_t skipped) {
    uint64_t end = transfer->file_size - RDB_CRC_SIZE;
    uint64_t size = head.size + transfer->file_size - skipped;
    char line[32];
    (void)snprintf(line, sizeof(line), "$%llu\r\n", (unsigned long long)size);
    if (!send_bytes(transfer, bytes_of_text(line)) || !send_bytes(transfer, head)) return false;

    struct crc64 of_file, of_copy;
    crc64_init(&of_file);
    crc64_init(&of_copy);
    crc64_add(&of_copy, head);
    struct bytes piece;
    for (uint64_t offset = 0; offset < end; offset += piece.size) {
        if (!read_piece(transfer, offset, offset < skipped ? skipped : end, &piece)) return false;
        crc64_add(&of_file, piece);
        if (offset < skipped) continue;
        crc64_add(&of_copy, piece);
        if (!send_bytes(transfer, piece)) return false;
    }
    if (!read_piece(transfer, end, transfer->file_size, &piece)) return false;
    if (!bytes_equal(piece, bytes_of(&of_file.sum, RDB_CRC_SIZE)))
        return fail(transfer, "its checksum is wrong");
    return send_bytes(transfer, bytes_of(&of_copy.sum, RDB_CRC_SIZE));
}

static bool send_with_mark(struct rdb_transfer *transfer) {
    const struct rdb_outline *outline = &transfer->outline;
    bool is_whole = transfer->format == TRANSFER_UNCHANGED;
    struct buffer plain = {0}, head = {0};
    rdb_write_replica_head(outline->version, &outline->effects, &plain);
    buffer_append(&head, plain.data, RDB_HEADER_SIZE);
    buffer_append_bytes(&head, buffer_bytes(&transfer->mark));
    if (!is_whole) buffer_append(&head, plain.data + RDB_HEADER_SIZE, plain.size - RDB_HEADER_SIZE);
    bool is_sent =
        send_copy(transfer, buffer_bytes(&head), is_whole ? RDB_HEADER_SIZE : outline->head_size);
    buffer_clear(&plain);
    buffer_clear(&head);
    return is_sent;
}

static bool read_next_piece(void *context, struct bytes *piece) {
    struct rdb_transfer *transfer = context;
    if (!read_piece(transfer, transfer->offset, transfer->file_size, piece)) return false;
    transfer->offset += piece->size;
    return true;
}

static bool send_piece(void *transfer, struct bytes piece) {
    return send_bytes(transfer, piece);
}

static enum error transcode_for_redis(struct rdb_transfer *transfer, const struct rdb_pipe *pipe) {
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    struct rdb_linking linking = {.kernels = search_choose_kernels(),
                                  .storages = storages_create(hash_seed),
                                  .memory_max = transfer->memory_max};
    enum error error = rdb_transcode_for_redis(pipe, &transfer->outline, &linking);
    storages_destroy(linking.storages);
    if (error == ERROR_FULL)
        (void)snprintf(transfer->error, sizeof(transfer->error), TRANSFER_LACKS_MEMORY);
    return error;
}

/* The length is not known in advance, so a random mark ends the payload. */
static bool send_converted(struct rdb_transfer *transfer) {
    char random[EOF_MARK_SIZE / 2], mark[EOF_MARK_SIZE + 1], line[EOF_MARK_SIZE + 8];
    entropy_fill(random, sizeof(random));
    identity_print_id(random, sizeof(random), mark);
    (void)snprintf(line, sizeof(line), "$EOF:%s\r\n", mark);
    if (!send_bytes(transfer, bytes_of_text(line))) return false;

    struct rdb_pipe pipe = {read_next_piece, send_piece, transfer};
    enum error error = transfer->format == TRANSFER_WITH_LINKS
                           ? transcode_for_redis(transfer, &pipe)
                           : rdb_transcode_for_valkey(&pipe, &transfer->outline.effects);
    if (error == ERROR_CHECKSUM) return fail(transfer, "its checksum is wrong");
    if (error == ERROR_MALFORMED) return fail(transfer, "the file is corrupt");
    return error == ERROR_NONE && send_bytes(transfer, bytes_of_text(mark));
}

static bool send_payload(struct rdb_transfer *transfer) {
    transfer->has_eof_mark = transfer->format == TRANSFER_WITH_LINKS ||
                             (transfer->format == TRANSFER_FOR_VALKEY &&
                              transfer->outline.version >= RDB_VERSION_FIELD_EXPIRY);
    atomic_store(&transfer->stage, STAGE_SENDING);
    return transfer->has_eof_mark ? send_converted(transfer) : send_with_mark(transfer);
}

static void *run(void *argument) {
    struct rdb_transfer *transfer = argument;
    priority_lower(NICE);
    memory_mark_thread_transient();
    transfer->piece = memory_allocate(PIECE_SIZE);
    bool is_sent = open_snapshot(transfer) && send_payload(transfer);
    if (!is_sent && transfer->error[0] == '\0') (void)fail(transfer, strerror(errno));
    atomic_store(&transfer->stage, STAGE_ENDED);
    close(transfer->thread_fd);
    if (transfer->file >= 0) close(transfer->file);
    memory_release(transfer->piece);
    release(transfer);
    return NULL;
}

/* --- the loop --------------------------------------------------------------------------------- */

struct rdb_transfer *rdb_transfer_start(const char *path, enum rdb_transfer_format format,
                                        uint64_t memory_max, struct bytes mark) {
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) return NULL;
    struct rdb_transfer *transfer = memory_allocate_zeroed(sizeof(*transfer));
    (void)snprintf(transfer->path, sizeof(transfer->path), "%s", path);
    transfer->format = format;
    transfer->memory_max = memory_max;
    buffer_append_bytes(&transfer->mark, mark);
    transfer->loop_fd = pair[0];
    transfer->thread_fd = pair[1];
    transfer->file = -1;
    atomic_init(&transfer->owners, 2);
    atomic_init(&transfer->stage, STAGE_OPENING);
    if (thread_start(&transfer->thread, "hamok-psync", run, transfer)) return transfer;
    close(pair[0]);
    close(pair[1]);
    buffer_clear(&transfer->mark);
    memory_release(transfer);
    errno = EAGAIN;
    return NULL;
}

void rdb_transfer_destroy(struct rdb_transfer *transfer) {
    if (transfer == NULL) return;
    close(transfer->loop_fd);
    thread_release(transfer->thread);
    release(transfer);
}

int rdb_transfer_descriptor(const struct rdb_transfer *transfer) {
    return transfer->loop_fd;
}

ssize_t rdb_transfer_read(struct rdb_transfer *transfer, char *at, size_t size) {
    return recv(transfer->loop_fd, at, size, MSG_DONTWAIT);
}

const struct rdb_outline *rdb_transfer_outline(const struct rdb_transfer *transfer) {
    CHECK(atomic_load(&transfer->stage) >= STAGE_SENDING);
    return &transfer->outline;
}

bool rdb_transfer_has_eof_mark(const struct rdb_transfer *transfer) {
    CHECK(atomic_load(&transfer->stage) >= STAGE_SENDING);
    return transfer->has_eof_mark;
}

const char *rdb_transfer_error(const struct rdb_transfer *transfer) {
    CHECK(atomic_load(&transfer->stage) == STAGE_ENDED);
    return transfer->error[0] == '\0' ? NULL : transfer->error;
}
