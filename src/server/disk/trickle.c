/* trickle.c: see trickle.h. */
#include "src/server/disk/trickle.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "src/server/os/open_file.h"
#include "src/server/state/server_state.h"

enum {
    ROOM_SIZE = 4 * TRICKLE_PIECE,  /* written in one piece by who hurries */
    BLOCK_SIZE = DISK_APPEND_BLOCK, /* of direct writes */
};

/* The log gets so many times what a piece took, but a disk that stands still for long owes it no
 * more than this. */
enum { PAUSE_TIMES = 3 };
static const uint64_t pause_max_us = 10 * 1000;

static void let_log_write(struct trickle *trickle, uint64_t took_us) {
    uint64_t appends = disk_figures(trickle->disk).appends;
    bool is_written = appends != trickle->appends;
    trickle->appends = appends;
    if (!is_written) return;
    uint64_t pause_us = PAUSE_TIMES * took_us;
    if (pause_us > pause_max_us) pause_us = pause_max_us;
    struct timespec pause = {.tv_nsec = (long)pause_us * 1000};
    nanosleep(&pause, NULL);
}

void trickle_begin(struct trickle *trickle, int fd, const struct disk *disk) {
    *trickle = (struct trickle){.fd = fd, .disk = disk};
    trickle->room =
        mmap(NULL, ROOM_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    CHECK(trickle->room != MAP_FAILED);
    (void)write_directly(trickle->fd, true);
}

void trickle_clear(struct trickle *trickle) {
    if (trickle->room != NULL) munmap(trickle->room, ROOM_SIZE);
    trickle->room = NULL;
}

static bool write_piece(const struct trickle *trickle, struct bytes piece, uint64_t at) {
    if (write_all(trickle->fd, piece)) return true;
    bool is_refused = errno == EINVAL && write_directly(trickle->fd, false) &&
                      lseek(trickle->fd, (off_t)at, SEEK_SET) >= 0;
    return is_refused && write_all(trickle->fd, piece);
}

/* What was written directly is there already. Not so where the flag is taken and ignored. */
static void settle(const struct trickle *trickle, uint64_t at, size_t size) {
    (void)sync_file_range(trickle->fd, (off_t)at, (off_t)size,
                          SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                              SYNC_FILE_RANGE_WAIT_AFTER);
}

static bool write_room(struct trickle *trickle, bool hurries) {
    struct bytes room = bytes_of(trickle->room, trickle->used);
    while (room.size > 0) {
        struct bytes piece = bytes_slice(room, 0, hurries ? ROOM_SIZE : TRICKLE_PIECE);
        uint64_t began_us = clock_us(), at = trickle->size - room.size;
        if (!write_piece(trickle, piece, at)) return false;
        settle(trickle, at, piece.size);
        if (!hurries) let_log_write(trickle, clock_us() - began_us);
        room = bytes_slice(room, piece.size, SIZE_MAX);
    }
    trickle->used = 0;
    return true;
}

bool trickle_write(struct trickle *trickle, struct bytes bytes, bool hurries) {
    size_t enough = hurries ? ROOM_SIZE : TRICKLE_PIECE;
    CHECK(trickle->used < enough);
    while (bytes.size > 0) {
        struct bytes part = bytes_slice(bytes, 0, enough - trickle->used);
        memcpy(trickle->room + trickle->used, part.data, part.size);
        trickle->used += part.size;
        trickle->size += part.size;
        bytes = bytes_slice(bytes, part.size, SIZE_MAX);
        if (trickle->used == enough && !write_room(trickle, hurries)) return false;
    }
    return true;
}

bool trickle_finish(struct trickle *trickle) {
    if (trickle->used % BLOCK_SIZE != 0 && !write_directly(trickle->fd, false)) return false;
    return write_room(trickle, true);
}
