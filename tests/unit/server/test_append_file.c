/* Whatever is appended, in whatever pieces, the file then holds it and zeros behind it: around
 * blocks and the buffer's end, synced or not, opened again in between, on files that take direct
 * writes and on files that do not; and in cells, where an earlier log has left others. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/random.h"
#include "raft/journal/sector_stamps.h"
#include "raft/types/disk.h"
#include "src/server/disk/append_file.h"

enum { BLOCK = DISK_APPEND_BLOCK, BUFFER = 1 << 20 };

/* --- file systems of all kinds ---------------------------------------------------------------- */

/* The module's calls come by here, under the names that _FILE_OFFSET_BITS=64 gives them, and meet
 * this file system. All 0: the one there is. */
static struct {
    long type;          /* as fstatfs() tells it */
    int flag_error;     /* for RWF_DSYNC */
    bool refuses_reads; /* with O_DIRECT, which it takes */
    int full_writes;    /* so many find no room, after some of their bytes */
    /* What was asked of it. */
    int writes, durable_writes, syncs, waits;
} machine;

int fstatfs64(int fd, struct statfs64 *system);
ssize_t pread64(int fd, void *into, size_t size, off_t offset);
ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset);
ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags);

int fstatfs64(int fd, struct statfs64 *system) {
    int status = (int)syscall(SYS_fstatfs, fd, system);
    if (machine.type != 0) system->f_type = machine.type;
    return status;
}

ssize_t pread64(int fd, void *into, size_t size, off_t offset) {
    if (machine.refuses_reads && (fcntl(fd, F_GETFL) & O_DIRECT)) {
        errno = EINVAL;
        return -1;
    }
    return syscall(SYS_pread64, fd, into, size, offset);
}

static ssize_t write_in_part(int fd, const struct iovec *spans, int count, off_t offset) {
    struct iovec part = {spans->iov_base, BLOCK};
    if (machine.full_writes == 0 || spans->iov_len <= BLOCK) {
        if (machine.full_writes == 0) return syscall(SYS_pwritev, fd, spans, count, offset, 0);
        machine.full_writes--;
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_pwritev, fd, &part, 1, offset, 0);
}

ssize_t pwritev64(int fd, const struct iovec *spans, int count, off_t offset) {
    machine.writes++;
    return write_in_part(fd, spans, count, offset);
}

ssize_t pwritev64v2(int fd, const struct iovec *spans, int count, off_t offset, int flags) {
    cr_assert_eq(flags, RWF_DSYNC);
    machine.durable_writes++;
    errno = machine.flag_error;
    return errno != 0 ? -1 : write_in_part(fd, spans, count, offset);
}

int fdatasync(int fd) {
    machine.syncs++;
    return (int)syscall(SYS_fdatasync, fd);
}

static bool await_room(void *patience) {
    machine.waits++;
    return patience == NULL || machine.waits < *(int *)patience;
}

/* --- what the file holds -----------------------------------------------------------------------
 */

static const char *name_of_file(void) {
    static char name[64];
    snprintf(name, sizeof(name), "test_append_file.%d", (int)getpid());
    return name;
}

/* A file of zeros. */
static void make_file(size_t size) {
    int fd = open(name_of_file(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    cr_assert_geq(fd, 0);
    char *zeros = memory_allocate_zeroed(size);
    cr_assert_eq(write(fd, zeros, size), (ssize_t)size);
    memory_release(zeros);
    close(fd);
}

static void expect_file(const char *expected, size_t size, const char *what) {
    char *found = memory_allocate(size + 1);
    int fd = open(name_of_file(), O_RDONLY);
    cr_assert_eq(read(fd, found, size + 1), (ssize_t)size, "%s: no byte more or less", what);
    for (size_t i = 0; i < size; i++)
        cr_assert_eq(found[i], expected[i], "%s: byte %zu is %d, not %d", what, i, found[i],
                     expected[i]);
    close(fd);
    memory_release(found);
}

static const struct {
    const char *name;
    size_t file, offset, sizes[5];
} append_cases[] = {
    {"within a block", 4 * BLOCK, 512, {10, 1, 0, 300}},
    {"up to a block's end and on", 4 * BLOCK, 0, {BLOCK - 1, 1, BLOCK, BLOCK + 1, 7}},
    {"to the file's last byte", 2 * BLOCK, BLOCK - 1, {BLOCK, 1}},
    {"a file that does not end with a block", 2 * BLOCK + 100, 2 * BLOCK - 10, {50, 60}},
    {"more than the buffer", 4 * BUFFER, BLOCK + 1, {BUFFER, BUFFER - BLOCK, 3, BUFFER + 1, 1}},
    {"the buffer's very end", 3 * BUFFER, 0, {BUFFER - 1, 1, 1, BUFFER, BUFFER - 1}},
};

Test(append_file, holds_what_was_put_and_zeros_behind) {
    struct append_file *file = append_file_create(await_room, NULL);
    for (size_t i = 0; i < COUNT_OF(append_cases); i++) {
        size_t at = append_cases[i].offset, size = append_cases[i].file;
        char *expected = memory_allocate_zeroed(size);
        make_file(size);
        cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
        for (size_t k = 0; k < COUNT_OF(append_cases[i].sizes); k++) {
            struct bytes bytes = bytes_of(expected + at, append_cases[i].sizes[k]);
            memset(expected + at, 'a' + (int)k, bytes.size);
            cr_assert(append_file_put(file, at, bytes), "%s", append_cases[i].name);
            cr_assert(append_file_finish(file, k % 2 == 0), "%s", append_cases[i].name);
            at += bytes.size;
            expect_file(expected, size, append_cases[i].name);
        }
        memory_release(expected);
    }
    append_file_destroy(file);
    unlink(name_of_file());
}

enum { SIZE = 2 * BUFFER, ROUNDS = 400, SEQUENCE = 9 };

/* A file whose cells an earlier segment has written, all of them. */
static void make_used_file(void) {
    static char cell[CELL_SIZE];
    int fd = open(name_of_file(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    cr_assert_geq(fd, 0);
    memset(cell, 'o', CELL_LOG_SIZE);
    for (uint64_t at = 0; at < SIZE; at += CELL_SIZE) {
        sector_stamps_seal(cell, at, SEQUENCE - 1);
        cr_assert_eq(write(fd, cell, sizeof(cell)), CELL_SIZE);
    }
    close(fd);
}

static void expect_log(const char *expected, const char *what) {
    char *found = memory_allocate(SIZE);
    int fd = open(name_of_file(), O_RDONLY);
    cr_assert_eq(read(fd, found, SIZE), SIZE, "%s", what);
    close(fd);
    size_t size = sector_stamps_read(found + CELL_SIZE, SIZE - CELL_SIZE, CELL_SIZE, SEQUENCE);
    for (size_t i = CELL_SIZE; i < CELL_SIZE + size; i++)
        cr_assert_eq(found[i], expected[i], "%s: byte %zu is %d, not %d", what, i, found[i],
                     expected[i]);
    memory_release(found);
}

/* In a file of zeros, or in one that was used before. */
static void hold_random_appends(uint64_t sequence) {
    struct append_file *file = append_file_create(await_room, NULL);
    char *expected = memory_allocate_zeroed(SIZE);
    uint64_t capacity = sequence == 0 ? SIZE : sector_stamps_capacity(SIZE);
    struct random random;
    random_init(&random, 7);
    if (sequence == 0)
        make_file(SIZE);
    else
        make_used_file();
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), sequence));
    for (size_t at = 512, round = 0; round < ROUNDS; round++) {
        uint64_t chance = random_next(&random);
        size_t size = 1 + chance % (round % 50 == 0 ? 100000 : 3 * BLOCK / 2);
        if (size > capacity - at) size = capacity - at;
        if (size == 0) break;
        for (size_t i = 0; i < size; i++)
            expected[at + i] = (char)(1 + (chance + i) % 100);
        for (size_t done = 0, part; done < size; done += part) {
            part = 1 + random_next(&random) % size;
            if (part > size - done) part = size - done;
            cr_assert(append_file_put(file, at + done, bytes_of(expected + at + done, part)));
        }
        cr_assert(append_file_finish(file, chance >> 32 & 1));
        at += size;
        if ((chance >> 40) % 16 == 0)
            cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), sequence));
        if (round % 40 != 0 && at < capacity) continue;
        if (sequence == 0)
            expect_file(expected, SIZE, "random appends");
        else
            expect_log(expected, "random appends in cells");
    }
    cr_expect_not(append_file_put(file, capacity, BYTES("a")), "one more than it holds");
    append_file_destroy(file);
    memory_release(expected);
    unlink(name_of_file());
}

Test(append_file, holds_random_appends_through_reopening) {
    hold_random_appends(0);
    hold_random_appends(SEQUENCE);
}

/* Where the log has not come by, the beginning of a cell is another one's. */
Test(append_file, takes_nothing_of_an_earlier_segment_for_its_own) {
    struct append_file *file = append_file_create(await_room, NULL);
    char *expected = memory_allocate_zeroed(SIZE);
    memcpy(expected + CELL_SIZE + 700, "abc", 3);
    make_used_file();
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), SEQUENCE));
    cr_expect(append_file_put(file, CELL_SIZE + 700, BYTES("abc")));
    cr_expect(append_file_finish(file, true));
    expect_log(expected, "the middle of a cell");
    append_file_destroy(file);
    memory_release(expected);
    unlink(name_of_file());
}

Test(append_file, never_makes_the_file_longer) {
    struct append_file *file = append_file_create(await_room, NULL);
    make_file(BLOCK);
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
    cr_expect_not(append_file_put(file, BLOCK - 1, BYTES("ab")));
    cr_expect_eq(errno, EFBIG);
    cr_expect_not(append_file_put(file, UINT64_MAX, BYTES("ab")));
    cr_expect(append_file_put(file, BLOCK - 1, BYTES("a")));
    cr_expect(append_file_finish(file, true));
    append_file_destroy(file);
    unlink(name_of_file());
}

Test(append_file, names_what_is_missing) {
    struct append_file *file = append_file_create(await_room, NULL);
    cr_expect_not(append_file_open(file, AT_FDCWD, "no-such-file", 0));
    cr_expect_eq(errno, ENOENT);
    append_file_destroy(file);
}

/* --- how it comes there ------------------------------------------------------------------------
 */

static const struct {
    const char *name;
    long type;
    int flag_error;
    int writes, durable_writes, syncs; /* of an append that is not the first to its file */
} system_cases[] = {
    {"ext4: one call", EXT4_SUPER_MAGIC, 0, 0, 1, 0},
    {"XFS: one call", XFS_SUPER_MAGIC, 0, 0, 1, 0},
    {"btrfs: one call", BTRFS_SUPER_MAGIC, 0, 0, 1, 0},
    {"FUSE takes the flag and ignores it", FUSE_SUPER_MAGIC, 0, 1, 0, 1},
    {"9p", V9FS_MAGIC, 0, 1, 0, 1},
    {"SMB", SMB2_SUPER_MAGIC, 0, 1, 0, 1},
    {"an overlay may stand on any of them", OVERLAYFS_SUPER_MAGIC, 0, 1, 0, 1},
    {"one of the future", 0x12345678, 0, 1, 0, 1},
    {"no such flag", EXT4_SUPER_MAGIC, EOPNOTSUPP, 1, 0, 1},
    {"no such call", EXT4_SUPER_MAGIC, ENOSYS, 1, 0, 1},
    {"a call that a sandbox forbids", EXT4_SUPER_MAGIC, EPERM, 1, 0, 1},
};

Test(append_file, is_durable_on_every_file_system) {
    for (size_t i = 0; i < COUNT_OF(system_cases); i++) {
        struct append_file *file = append_file_create(await_room, NULL);
        make_file(4 * BLOCK);
        memset(&machine, 0, sizeof(machine));
        machine.type = system_cases[i].type;
        machine.flag_error = system_cases[i].flag_error;
        cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
        for (uint64_t at = 0; at < 3; at++) {
            machine.writes = machine.durable_writes = machine.syncs = 0;
            cr_assert(append_file_put(file, at, BYTES("a")));
            cr_assert(append_file_finish(file, true), "%s", system_cases[i].name);
            if (at == 0) cr_expect_eq(machine.syncs, 1, "what others wrote before counts, too");
        }
        cr_expect_eq(machine.writes, system_cases[i].writes, "%s", system_cases[i].name);
        cr_expect_eq(machine.durable_writes, system_cases[i].durable_writes, "%s",
                     system_cases[i].name);
        cr_expect_eq(machine.syncs, system_cases[i].syncs, "%s", system_cases[i].name);
        append_file_destroy(file);
    }
    unlink(name_of_file());
}

/* An overlay above a file system that knows none: opening is fine, and nothing else. */
Test(append_file, goes_without_direct_calls_that_fail_when_they_are_used) {
    struct append_file *file = append_file_create(await_room, NULL);
    char expected[2 * BLOCK] = "abcdef";
    make_file(sizeof(expected));
    machine.refuses_reads = true;
    for (uint64_t at = 0; at < 6; at += 3) { /* The second one needs what is there. */
        cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
        cr_expect(append_file_put(file, at, bytes_of(expected + at, 3)));
        cr_expect(append_file_finish(file, true));
    }
    expect_file(expected, sizeof(expected), "both");
    append_file_destroy(file);
    unlink(name_of_file());
}

/* Copy on write: the file has its size, and a write to it needs room all the same. */
Test(append_file, waits_for_room_and_writes_all_of_it_then) {
    static char expected[3 * BUFFER];
    struct append_file *file = append_file_create(await_room, NULL);
    make_file(sizeof(expected));
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
    for (int round = 0; round < 3; round++) { /* The buffer leaves within put(), and in finish(). */
        size_t at = (size_t)round * BUFFER / 2, size = BUFFER / 2 + BLOCK * (size_t)round;
        memset(expected + at, 'a' + round, size);
        machine.full_writes = 2;
        machine.waits = 0;
        cr_expect(append_file_put(file, at, bytes_of(expected + at, size)));
        cr_expect(append_file_finish(file, round != 1));
        cr_expect_eq(machine.waits, 2);
        expect_file(expected, sizeof(expected), "after a wait");
    }
    int patience = 3;
    append_file_destroy(file);
    file = append_file_create(await_room, &patience);
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), 0));
    machine.full_writes = 100;
    machine.waits = 0;
    cr_expect(append_file_put(file, 2 * BUFFER, BYTES("a")));
    cr_expect_not(append_file_finish(file, true));
    cr_expect_eq(errno, ENOSPC);
    cr_expect_eq(machine.waits, patience);
    append_file_destroy(file);
    unlink(name_of_file());
}

/* --- writing without a wait ------------------------------------------------------------------- */

/* Its log ends at `end`, and its last write went to the page cache. */
static struct append_file *open_cached(char *expected, size_t end) {
    struct append_file *file = append_file_create(await_room, NULL);
    make_used_file();
    machine.type = EXT4_SUPER_MAGIC;
    memset(expected + CELL_SIZE, 'a', end - CELL_SIZE);
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), SEQUENCE));
    append_file_use_cache(file, true);
    cr_assert(append_file_put(file, CELL_SIZE, bytes_of(expected + CELL_SIZE, end - CELL_SIZE)));
    cr_assert(append_file_finish(file, true));
    return file;
}

Test(append_file, caches_only_a_small_append_that_continues_the_last_one) {
    static char expected[SIZE];
    enum { END = 700 };
    struct append_file *file = open_cached(expected, END);
    cr_expect(append_file_can_cache(file, END, APPEND_FILE_CACHED_MAX));
    cr_expect_not(append_file_can_cache(file, END, APPEND_FILE_CACHED_MAX + 1));
    cr_expect_not(append_file_can_cache(file, END + 1, 1));
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), SEQUENCE));
    append_file_use_cache(file, true);
    cr_expect_not(append_file_can_cache(file, END, 1), "the last block would have to be read");
    append_file_close(file);
    cr_expect_not(append_file_can_cache(file, 0, 1));
    append_file_destroy(file);
    unlink(name_of_file());
}

Test(append_file, a_synced_write_covers_the_cached_ones_before_it) {
    static char expected[SIZE];
    struct append_file *file = open_cached(expected, 700);
    memcpy(expected + 700, "bcd", 3);
    machine.syncs = 0;
    cr_assert(append_file_cache(file, 700, (struct bytes[]){BYTES("b"), BYTES("c")}, 2));
    cr_expect_eq(machine.syncs, 0);
    append_file_use_cache(file, false);
    cr_assert(append_file_put(file, 702, BYTES("d")));
    cr_assert(append_file_finish(file, true));
    cr_expect_eq(machine.syncs, 1, "RWF_DSYNC would cover only its own bytes");
    expect_log(expected, "all three");
    append_file_destroy(file);
    unlink(name_of_file());
}

/* An append of more than a block fails after short writes. */
Test(append_file, a_cached_write_to_a_full_disk_does_not_wait_and_can_be_repeated) {
    static const size_t sizes[] = {1, CELL_LOG_SIZE, BLOCK, 3 * BLOCK + 5, APPEND_FILE_CACHED_MAX};
    static char expected[SIZE];
    size_t at = 700;
    struct append_file *file = open_cached(expected, at);
    for (size_t i = 0; i < COUNT_OF(sizes); at += sizes[i++]) {
        memset(expected + at, 'b' + (int)i, sizes[i]);
        struct bytes span = bytes_of(expected + at, sizes[i]);
        machine.full_writes = 2;
        machine.waits = 0;
        cr_assert(append_file_can_cache(file, at, span.size));
        cr_expect_not(append_file_cache(file, at, &span, 1));
        cr_expect_eq(errno, ENOSPC);
        cr_expect_eq(machine.waits, 0);
        cr_assert(append_file_put(file, at, span));
        cr_assert(append_file_finish(file, false));
        cr_expect_eq(machine.waits, 1);
        expect_log(expected, "the repeated append");
    }
    append_file_destroy(file);
    unlink(name_of_file());
}

/* The padding of a block is not cleared for each write, so no earlier byte may remain in it. */
static void expect_last_block(const char *log, size_t end, uint64_t sequence, int step) {
    char block[BLOCK];
    size_t last = sequence == 0 ? end - 1 : sector_stamps_place(end - 1);
    size_t start = last / BLOCK * BLOCK;
    int fd = open(name_of_file(), O_RDONLY);
    cr_assert_eq(pread(fd, block, BLOCK, (off_t)start), BLOCK);
    close(fd);
    for (size_t at = end > BLOCK + CELL_SIZE ? end - BLOCK : CELL_SIZE; at < end + BLOCK; at++) {
        size_t place = sequence == 0 ? at : sector_stamps_place(at);
        if (place / BLOCK == last / BLOCK && block[place - start] != (at < end ? log[at] : 0))
            cr_assert_fail("step %d: byte %zu of a log that ends at %zu", step, at, end);
    }
}

static void pad_random_writes(uint64_t sequence) {
    enum { STEPS = 3000, WRITE_MAX = BLOCK + 500 };
    static char log[SIZE];
    struct append_file *file = append_file_create(await_room, NULL);
    struct random random;
    random_init(&random, 11);
    make_file(SIZE);
    cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), sequence));
    size_t end = CELL_SIZE;
    for (int step = 0; step < STEPS; step++) {
        uint64_t action = random_next(&random) % 16;
        if (action == 0) cr_assert(append_file_open(file, AT_FDCWD, name_of_file(), sequence));
        if (action == 1) end -= random_next(&random) % (end - CELL_SIZE + 1) % WRITE_MAX;
        append_file_use_cache(file, true);
        size_t size = 1 + random_next(&random) % (step % 8 == 0 ? WRITE_MAX : 300);
        memset(log + end, 1 + step % 100, size);
        struct bytes span = bytes_of(log + end, size);
        machine.full_writes = action == 2 || action == 3;
        if (action % 2 == 0 && append_file_can_cache(file, end, size)) {
            if (!append_file_cache(file, end, &span, 1)) continue; /* Other bytes replace these. */
        } else {
            cr_assert(append_file_put(file, end, span));
            cr_assert(append_file_finish(file, false));
        }
        end += size;
        expect_last_block(log, end, sequence, step);
    }
    append_file_destroy(file);
    unlink(name_of_file());
}

Test(append_file, pads_with_zeros_after_failures_rewinds_and_reopening) {
    pad_random_writes(0);
    pad_random_writes(SEQUENCE);
}
