/* Whatever is written, in whatever parts, the file then holds it and no more: hurrying, not, or
 * from some part on, while the log is written, on file systems that take direct writes and on
 * others. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/random.h"
#include "src/server/disk/paced_writer.h"

/* The process's writes come by here; those to this file meet this machine. */
static struct {
    int file;
    bool refuses_direct;             /* whoever asks has taken the flag before */
    uint64_t room;                   /* bytes until the disk is full */
    int direct, cached;              /* writes */
    uint64_t unsynced, unsynced_max; /* bytes */
    bool sync_fails;
} machine;

int fdatasync(int fd) {
    if (fd != machine.file) return (int)syscall(SYS_fdatasync, fd);
    machine.unsynced = 0;
    errno = EIO;
    return machine.sync_fails ? -1 : 0;
}

ssize_t write(int fd, const void *data, size_t size) {
    if (fd != machine.file || fd == 0) return syscall(SYS_write, fd, data, size);
    bool is_direct = (fcntl(fd, F_GETFL) & O_DIRECT) != 0;
    if (is_direct && machine.refuses_direct) {
        errno = EINVAL;
        return -1;
    }
    if (size > machine.room) {
        errno = ENOSPC;
        return -1;
    }
    machine.room -= size;
    machine.unsynced += size;
    if (machine.unsynced > machine.unsynced_max) machine.unsynced_max = machine.unsynced;
    machine.direct += is_direct;
    machine.cached += !is_direct;
    return syscall(SYS_write, fd, data, size);
}

static const char *name_of_file(void) {
    static char name[64];
    snprintf(name, sizeof(name), "test_paced.%d", (int)getpid());
    return name;
}

static void carry_out(struct disk *disk, const struct disk_request *request) {
    struct disk_completion completion;
    disk_submit(disk, request);
    while (!disk_poll(disk, &completion))
        disk_wait(disk, 10000);
    cr_assert_eq(completion.error, ERROR_NONE);
}

static struct disk *open_disk(char path[32]) {
    static const struct log quiet = {.least = LOG_LEVEL_WARNING};
    struct buffer problem = {0};
    struct disk *disk = NULL;
    snprintf(path, 32, "test_paced.XXXXXX");
    machine.room = UINT64_MAX;
    cr_assert_neq(mkdtemp(path), NULL);
    cr_assert_eq(disk_open(path, &quiet, &disk, &problem), ERROR_NONE);
    struct disk_request create = {.call = DISK_CREATE, .name = "log", .size = 1 << 16};
    carry_out(disk, &create);
    return disk;
}

static void close_disk(struct disk *disk, const char *path) {
    static const char *const names[] = {"lock", "log"};
    char name[64];
    disk_close(disk);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        snprintf(name, sizeof(name), "%s/%s", path, names[i]);
        unlink(name);
    }
    rmdir(path);
    unlink(name_of_file());
}

/* The log goes on beside the file. */
static void write_log(struct disk *disk) {
    struct bytes entry = BYTES("an entry");
    struct disk_request append = {
        .call = DISK_APPEND, .name = "log", .spans = &entry, .span_count = 1};
    carry_out(disk, &append);
}

/* It hurries from this byte on. */
static bool write_parts(struct disk *disk, struct bytes all, size_t part_max, size_t hurries_from) {
    struct paced_writer paced;
    struct random random;
    random_init(&random, all.size);
    int fd = open(name_of_file(), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    cr_assert_geq(fd, 0);
    machine.file = fd;
    paced_writer_begin(&paced, fd, disk);
    bool goes_on = true;
    while (goes_on && all.size > 0) {
        struct bytes part = bytes_slice(all, 0, 1 + random_below(&random, part_max));
        write_log(disk);
        goes_on = paced_writer_write(&paced, part, paced.size >= hurries_from);
        all = bytes_slice(all, part.size, SIZE_MAX);
    }
    goes_on = goes_on && paced_writer_finish(&paced);
    int reason = errno;
    paced_writer_clear(&paced);
    machine.file = 0;
    close(fd);
    errno = reason;
    return goes_on;
}

static void expect_file(struct bytes expected, const char *what) {
    char *found = memory_allocate(expected.size + 1);
    int fd = open(name_of_file(), O_RDONLY);
    cr_expect_eq(read(fd, found, expected.size + 1), (ssize_t)expected.size, "%s", what);
    cr_expect(memcmp(found, expected.data, expected.size) == 0, "%s", what);
    close(fd);
    memory_release(found);
}

static const struct {
    const char *name;
    size_t size, part_max;
} cases[] = {
    {"nothing", 0, 1},
    {"a byte", 1, 1},
    {"a block", 4096, 4096},
    {"a block and a byte", 4097, 5000},
    {"all its room", 4 * PACED_WRITER_PIECE, 100000},
    {"a byte less", 4 * PACED_WRITER_PIECE - 1, 100000},
    {"a byte more", 4 * PACED_WRITER_PIECE + 1, 100000},
    {"several times its room, in large parts", 20 * PACED_WRITER_PIECE + 12345,
     9 * PACED_WRITER_PIECE},
};

Test(paced_writer, writes_every_byte_once) {
    char path[32];
    struct disk *disk = open_disk(path);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        size_t size = cases[i].size, hurries_from[] = {0, size / 2, SIZE_MAX};
        char *data = memory_allocate(size + 1);
        for (size_t k = 0; k < size; k++)
            data[k] = (char)(k * 31 + k / 4096);
        for (size_t k = 0; k < 2 * COUNT_OF(hurries_from); k++) {
            machine.refuses_direct = k % 2 == 1;
            cr_expect(
                write_parts(disk, bytes_of(data, size), cases[i].part_max, hurries_from[k / 2]),
                "%s", cases[i].name);
            expect_file(bytes_of(data, size), cases[i].name);
        }
        memory_release(data);
    }
    close_disk(disk, path);
}

Test(paced_writer, says_that_the_disk_is_full) {
    char path[32];
    struct disk *disk = open_disk(path);
    static char data[10 * PACED_WRITER_PIECE];
    for (uint64_t room = 0; room < sizeof(data); room += PACED_WRITER_PIECE) {
        machine.room = room;
        size_t hurries_from = room / PACED_WRITER_PIECE % 2 == 0 ? 0 : SIZE_MAX;
        cr_expect_not(write_parts(disk, bytes_of(data, sizeof(data)), sizeof(data), hurries_from));
        cr_expect_eq(errno, ENOSPC);
    }
    close_disk(disk, path);
}

Test(paced_writer, syncs_each_mebibyte_and_fails_with_a_sync) {
    char path[32];
    struct disk *disk = open_disk(path);
    static char data[(3 << 20) + 1];
    struct bytes all = bytes_of(data, sizeof(data));
    for (int hurries = 0; hurries <= 1; hurries++) {
        machine.unsynced = machine.unsynced_max = 0;
        machine.sync_fails = false;
        cr_expect(write_parts(disk, all, all.size, hurries ? 0 : SIZE_MAX));
        cr_expect_eq(machine.unsynced_max, 1 << 20);
        machine.sync_fails = true;
        cr_expect_not(write_parts(disk, all, all.size, hurries ? 0 : SIZE_MAX));
        cr_expect_eq(errno, EIO);
    }
    close_disk(disk, path);
}

/* Where the file system of this directory knows direct writes at all. */
Test(paced_writer, passes_by_the_page_cache_but_for_the_last_block) {
    char path[32];
    struct disk *disk = open_disk(path);
    int fd = open(name_of_file(), O_WRONLY | O_CREAT | O_DIRECT, 0600);
    if (fd < 0) cr_skip_test("there are no direct writes here");
    close(fd);
    static char data[8 * PACED_WRITER_PIECE + 1];
    machine.direct = machine.cached = 0;
    cr_expect(write_parts(disk, bytes_of(data, sizeof(data)), sizeof(data), SIZE_MAX));
    cr_expect_eq(machine.direct, 8);
    cr_expect_eq(machine.cached, 1);
    close_disk(disk, path);
}
