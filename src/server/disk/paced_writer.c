/* paced_writer.c: see paced_writer.h. */
#include "src/server/disk/paced_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/os/clock.h"
#include "src/server/os/open_file.h"

enum {
    ROOM_SIZE = 4 * PACED_WRITER_PIECE, /* written in one piece by who hurries */
    BLOCK_SIZE = DISK_APPEND_BLOCK,     /* of direct writes */
    SYNC_SIZE = 1 << 20,
};

/* The log gets so many times what a piece took, but a disk that stands still for long owes it no
 * more than this. */
enum { PAUSE_TIMES = 3 };
static const uint64_t pause_max_us = 10 * 1000;

static void let_log_write(struct paced_writer *paced, uint64_t took_us) {
    uint64_t appends = disk_append_count(paced->disk);
    bool is_written = appends != paced->appends;
    paced->appends = appends;
    if (!is_written) return;
    uint64_t pause_us = PAUSE_TIMES * took_us;
    if (pause_us > pause_max_us) pause_us = pause_max_us;
    struct timespec pause = {.tv_nsec = (long)pause_us * 1000};
    nanosleep(&pause, NULL);
}

static void *map_room(void) {
    return mmap(NULL, ROOM_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
}

void paced_writer_begin(struct paced_writer *paced, int fd, const struct disk *disk) {
    *paced = (struct paced_writer){.fd = fd, .disk = disk};
    paced->room = map_room();
    if (paced->room == MAP_FAILED && memory_reclaim()) paced->room = map_room();
    CHECK(paced->room != MAP_FAILED);
    (void)write_directly(paced->fd, true);
}

void paced_writer_clear(struct paced_writer *paced) {
    if (paced->room != NULL) munmap(paced->room, ROOM_SIZE);
    paced->room = NULL;
}

static bool write_piece(const struct paced_writer *paced, struct bytes piece, uint64_t at) {
    if (write_all(paced->fd, piece)) return true;
    bool is_refused = errno == EINVAL && write_directly(paced->fd, false) &&
                      lseek(paced->fd, (off_t)at, SEEK_SET) >= 0;
    return is_refused && write_all(paced->fd, piece);
}

/* What was written directly is there already. Not so where the flag is taken and ignored. */
static void settle(const struct paced_writer *paced, uint64_t at, size_t size) {
    (void)sync_file_range(paced->fd, (off_t)at, (off_t)size,
                          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                              SYNC_FILE_RANGE_WAIT_AFTER);
}

static bool write_room(struct paced_writer *paced, bool hurries) {
    struct bytes room = bytes_of(paced->room, paced->used);
    while (room.size > 0) {
        struct bytes piece = bytes_slice(room, 0, hurries ? ROOM_SIZE : PACED_WRITER_PIECE);
        uint64_t began_us = clock_us(), at = paced->size - room.size;
        if (!write_piece(paced, piece, at)) return false;
        if (at / SYNC_SIZE == (at + piece.size) / SYNC_SIZE)
            settle(paced, at, piece.size);
        else if (fdatasync(paced->fd) != 0)
            return false;
        if (!hurries) let_log_write(paced, clock_us() - began_us);
        room = bytes_slice(room, piece.size, SIZE_MAX);
    }
    paced->used = 0;
    return true;
}

bool paced_writer_write(struct paced_writer *paced, struct bytes bytes, bool hurries) {
    size_t enough = hurries ? ROOM_SIZE : PACED_WRITER_PIECE;
    CHECK(paced->used < enough);
    while (bytes.size > 0) {
        struct bytes part = bytes_slice(bytes, 0, enough - paced->used);
        memcpy(paced->room + paced->used, part.data, part.size);
        paced->used += part.size;
        paced->size += part.size;
        bytes = bytes_slice(bytes, part.size, SIZE_MAX);
        if (paced->used == enough && !write_room(paced, hurries)) return false;
    }
    return true;
}

bool paced_writer_finish(struct paced_writer *paced) {
    if (paced->used % BLOCK_SIZE != 0 && !write_directly(paced->fd, false)) return false;
    return write_room(paced, true);
}
