/* append_file.c: see append_file.h. */
#include "src/server/disk/append_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/memory.h"
#include "raft/journal/sector_stamps.h"
#include "raft/types/disk.h"
#include "src/server/os/open_file.h"

enum {
    BLOCK_SIZE = DISK_APPEND_BLOCK, /* of memory, offset and size of a direct write */
    BUFFER_SIZE = 1 << 20,
};

struct append_file {
    bool (*await_room)(void *context);
    void *context;
    int fd;
    bool syncs_by_write; /* a write with RWF_DSYNC is durable when it returns */
    bool can_be_direct, is_direct;
    uint64_t size;     /* of the file: nothing is written behind it */
    uint64_t sequence; /* its cells are sealed with this; 0: it has none */
    char *buffer;      /* the file from `start` on, `used` bytes of it */
    uint64_t start;    /* a multiple of BLOCK_SIZE */
    size_t used;
    bool has_news;     /* the buffer holds bytes that are not written */
    bool is_padded;    /* the rest of the buffer's first block is zeros, except for a cell's seal */
    bool has_unsynced; /* something may be written and not durable */
};

/* --- life ------------------------------------------------------------------------------------ */

struct append_file *append_file_create(bool (*await_room)(void *context), void *context) {
    struct append_file *file = memory_allocate_zeroed(sizeof(*file));
    file->await_room = await_room;
    file->context = context;
    file->fd = -1;
    file->buffer = mmap(NULL, BUFFER_SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1,
                        0); /* begins with a block, as direct writes demand */
    CHECK(file->buffer != MAP_FAILED);
    return file;
}

void append_file_close(struct append_file *file) {
    if (file->fd >= 0) close(file->fd);
    file->fd = -1;
}

void append_file_destroy(struct append_file *file) {
    if (file == NULL) return;
    append_file_close(file);
    munmap(file->buffer, BUFFER_SIZE);
    memory_release(file);
}

/* FUSE with direct_io, 9p and newer SMB take the flag and ignore it. */
static bool is_known_to_sync(int fd) {
    struct statfs system;
    if (fstatfs(fd, &system) != 0) return false;
    switch ((uint32_t)system.f_type) {
    case EXT4_SUPER_MAGIC:
    case XFS_SUPER_MAGIC:
    case BTRFS_SUPER_MAGIC:
        return true;
    default:
        return false;
    }
}

/* Some file systems take O_DIRECT and refuse whatever is done with it then: an overlay above one
 * that has none. The buffer is free for a try. That read waits for the device, so one success
 * counts for all later files. */
static void choose_directness(struct append_file *file) {
    file->is_direct = file->size % BLOCK_SIZE == 0 && write_directly(file->fd, true);
    if (file->is_direct && !file->can_be_direct && pread(file->fd, file->buffer, BLOCK_SIZE, 0) < 0)
        file->is_direct = !write_directly(file->fd, false);
    file->can_be_direct = file->is_direct;
}

void append_file_use_cache(struct append_file *file, bool uses_cache) {
    bool is_direct = file->can_be_direct && !uses_cache;
    if (is_direct != file->is_direct && write_directly(file->fd, is_direct))
        file->is_direct = is_direct;
}

bool append_file_open(struct append_file *file, int directory, const char *name,
                      uint64_t sequence) {
    struct stat status;
    append_file_close(file);
    file->fd = open_file(directory, name, O_RDWR);
    if (file->fd < 0 || fstat(file->fd, &status) != 0) return false;
    file->size = (uint64_t)status.st_size;
    /* Others may have written to it, unless this is the same segment again. */
    file->has_unsynced |= sequence == 0 || sequence != file->sequence;
    file->sequence = sequence;
    file->start = file->used = 0;
    file->has_news = file->is_padded = false;
    file->syncs_by_write = is_known_to_sync(file->fd);
    choose_directness(file);
    return true;
}

/* --- writing --------------------------------------------------------------------------------- */

/* The flag, or the call, may be unknown to a system or forbidden in a sandbox. */
static bool is_unknown(int error) {
    return error == EOPNOTSUPP || error == ENOSYS || error == EPERM;
}

/* One write, at most; -1 with errno. A file system may refuse direct writes as late as here. */
static ssize_t write_some(struct append_file *file, struct iovec span, uint64_t offset,
                          bool *sync) {
    for (;;) {
        ssize_t written = *sync ? pwritev2(file->fd, &span, 1, (off_t)offset, RWF_DSYNC)
                                : pwritev(file->fd, &span, 1, (off_t)offset);
        if (written >= 0) return written;
        if (errno == EINVAL && (fcntl(file->fd, F_GETFL) & O_DIRECT)) {
            if (!write_directly(file->fd, false)) return -1;
            file->can_be_direct = file->is_direct = false;
        } else if (is_unknown(errno) && *sync) {
            *sync = file->syncs_by_write = false; /* The caller syncs. */
        } else if (errno != EINTR) {
            return -1;
        }
    }
}

static bool write_blocks(struct append_file *file, size_t size, bool sync) {
    /* A write that is durable by itself says nothing of the ones before it. */
    bool by_itself = sync && file->syncs_by_write && !file->has_unsynced;
    for (size_t at = 0; at < size;) {
        struct iovec span = {file->buffer + at, size - at};
        ssize_t written = write_some(file, span, file->start + at, &by_itself);
        if (written == 0) errno = EIO;
        if (written <= 0) return false;
        at += (size_t)written;
        file->has_unsynced |= !by_itself;
    }
    return true;
}

static bool is_full(int error) {
    return error == ENOSPC || error == EDQUOT;
}

/* The cell in which the buffer ends. */
static void seal_cell(struct append_file *file) {
    size_t at = file->used / CELL_SIZE * CELL_SIZE;
    sector_stamps_seal(file->buffer + at, file->start + at, file->sequence);
}

/* The buffer as whole blocks, the last one filled up with the file's zeros; it stays in the buffer
 * unless it is full. `sync`: durable then. After a failure it holds the same bytes as before. */
static bool write_once(struct append_file *file, bool sync) {
    size_t size = (file->used + BLOCK_SIZE - 1) / BLOCK_SIZE * BLOCK_SIZE;
    if (!file->is_padded || size > BLOCK_SIZE)
        memset(file->buffer + file->used, 0, size - file->used);
    if (file->sequence != 0 && file->used % CELL_SIZE != 0) seal_cell(file);
    if (size > file->size - file->start) size = file->size - file->start;
    if (!write_blocks(file, size, sync)) return false;
    file->has_news = false;
    size_t kept = file->used % BLOCK_SIZE;
    file->is_padded = kept > 0 && kept == file->used;
    memmove(file->buffer, file->buffer + file->used - kept, kept);
    file->start += file->used - kept;
    file->used = kept;
    return true;
}

/* What found no room is written again as a whole. */
static bool write_out(struct append_file *file, bool sync) {
    while (!write_once(file, sync)) {
        int reason = errno;
        if (is_full(reason) && file->await_room(file->context)) continue;
        errno = reason;
        return false;
    }
    return true;
}

/* Brings the buffer to an offset elsewhere in the file. */
static bool move_to(struct append_file *file, uint64_t offset) {
    if (file->has_news && !write_out(file, false)) return false;
    file->start = offset / BLOCK_SIZE * BLOCK_SIZE;
    file->used = offset - file->start;
    file->is_padded = false;
    if (file->used == 0) return true;
    ssize_t size;
    do {
        size = pread(file->fd, file->buffer, BLOCK_SIZE, (off_t)file->start);
    } while (size < 0 && errno == EINTR);
    if (size >= (ssize_t)file->used) {
        size_t cell = file->used / CELL_SIZE * CELL_SIZE;
        bool is_partial = file->sequence != 0 && file->used > cell;
        if (is_partial)
            sector_stamps_claim(file->buffer + cell, file->start + cell, file->sequence);
        return true;
    }
    if (size >= 0) errno = EIO; /* The file ends before the offset. */
    return false;
}

/* How much comes behind the buffer's end in one piece. */
static size_t piece_size(const struct append_file *file) {
    if (file->sequence != 0) return CELL_LOG_SIZE - file->used % CELL_SIZE;
    return BUFFER_SIZE - file->used;
}

static uint64_t place_of(const struct append_file *file, uint64_t offset) {
    return file->sequence != 0 ? sector_stamps_place(offset) : offset;
}

bool append_file_put(struct append_file *file, uint64_t offset, struct bytes bytes) {
    if (bytes.size == 0) return true;
    uint64_t capacity = file->sequence != 0 ? sector_stamps_capacity(file->size) : file->size;
    if (bytes.size > capacity || offset > capacity - bytes.size) {
        errno = EFBIG;
        return false;
    }
    uint64_t place = place_of(file, offset);
    if (place != file->start + file->used && !move_to(file, place)) return false;
    while (bytes.size > 0) {
        size_t size = piece_size(file);
        if (size > bytes.size) size = bytes.size;
        memcpy(file->buffer + file->used, bytes.data, size);
        file->used += size;
        file->has_news = true;
        if (file->sequence != 0 && file->used % CELL_SIZE == CELL_LOG_SIZE) {
            seal_cell(file);
            file->used += CELL_SIZE - CELL_LOG_SIZE;
        }
        bytes = bytes_slice(bytes, size, SIZE_MAX);
        if (file->used == BUFFER_SIZE && !write_out(file, false)) return false;
    }
    return true;
}

bool append_file_finish(struct append_file *file, bool sync) {
    bool had_news = file->has_news;
    if (had_news && !write_out(file, sync)) return false;
    if (!sync || (had_news && !file->has_unsynced)) return true;
    if (fdatasync(file->fd) != 0) return false;
    file->has_unsynced = false;
    return true;
}

/* --- writing without a wait ------------------------------------------------------------------ */

_Static_assert(2 * APPEND_FILE_CACHED_MAX + BLOCK_SIZE < BUFFER_SIZE,
               "append_file_put() must not fill the buffer, because it would then await room");

bool append_file_can_cache(const struct append_file *file, uint64_t offset, uint64_t size) {
    return file->fd >= 0 && !file->is_direct && !file->has_news && size <= APPEND_FILE_CACHED_MAX &&
           place_of(file, offset) == file->start + file->used;
}

bool append_file_cache(struct append_file *file, uint64_t offset, const struct bytes *spans,
                       uint32_t count) {
    size_t used = file->used;
    bool fits = true;
    for (uint32_t i = 0; i < count && fits; offset += spans[i++].size)
        fits = append_file_put(file, offset, spans[i]);
    if (fits && write_once(file, false)) return true;
    file->used = used;
    file->has_news = file->is_padded = false;
    return false;
}
