/* The real disk: its calls, its lock, and a journal that runs on it. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <fcntl.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "raft/journal/journal.h"
#include "raft/journal/record.h"
#include "src/server/disk/disk.h"
#include "src/server/disk/zero_pacer.h"
#include "src/server/os/shrink.h"
#include "src/server/os/thread.h"

static const struct log quiet = {.least = LOG_LEVEL_WARNING};

/* A directory of the test's own, and the disk on it. */
struct place {
    char path[64];
    struct disk *disk;
};

static void place_open(struct place *place) {
    struct buffer problem = {0};
    cr_assert_eq(disk_open(place->path, &quiet, &place->disk, &problem), ERROR_NONE, "%.*s",
                 (int)problem.size, problem.data);
    buffer_clear(&problem);
}

static void place_init(struct place *place) {
    snprintf(place->path, sizeof(place->path), "test_disk.XXXXXX");
    cr_assert_neq(mkdtemp(place->path), NULL);
    place_open(place);
}

static void place_clear(struct place *place) {
    disk_close(place->disk);
    DIR *directory = opendir(place->path);
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL)
        unlinkat(dirfd(directory), entry->d_name, 0);
    closedir(directory);
    rmdir(place->path);
}

static struct disk_completion carry_out(struct place *place, const struct disk_request *request) {
    struct disk_completion completion;
    disk_submit(place->disk, request);
    while (!disk_poll(place->disk, &completion))
        disk_wait(place->disk, 10000);
    return completion;
}

Test(disk, creates_appends_replaces_reads_lists_and_removes) {
    struct place place;
    place_init(&place);
    struct bytes parts[] = {BYTES("abc"), BYTES(""), BYTES("defg")};
    char into[100];

    struct disk_request create = {.number = 1,
                                  .call = DISK_CREATE,
                                  .name = "log-1",
                                  .size = 3000000,
                                  .spans = parts,
                                  .span_count = 3};
    cr_expect_eq(carry_out(&place, &create).error, ERROR_NONE);
    struct disk_request append = {.number = 2,
                                  .call = DISK_APPEND,
                                  .sync = true,
                                  .name = "log-1",
                                  .offset = 2999990,
                                  .spans = parts,
                                  .span_count = 3};
    struct disk_completion completion = carry_out(&place, &append);
    cr_expect_eq(completion.number, 2);
    struct disk_request read = {.number = 3,
                                .call = DISK_READ,
                                .name = "log-1",
                                .offset = 2999988,
                                .size = sizeof(into),
                                .into = into};
    completion = carry_out(&place, &read);
    cr_expect_eq(completion.error, ERROR_NONE);
    cr_expect_eq(completion.size, 12, "up to the end of the file");
    cr_expect_arr_eq(into, "\0\0abcdefg\0\0\0", 12);

    struct disk_request replace = {
        .number = 4, .call = DISK_REPLACE, .name = "vote", .spans = parts, .span_count = 1};
    cr_expect_eq(carry_out(&place, &replace).error, ERROR_NONE);
    replace.span_count = 3;
    cr_expect_eq(carry_out(&place, &replace).error, ERROR_NONE);
    struct disk_request remove = {.number = 5, .call = DISK_REMOVE, .name = "log-1"};
    cr_expect_eq(carry_out(&place, &remove).error, ERROR_NONE);
    cr_expect_eq(carry_out(&place, &remove).error, ERROR_NOT_FOUND);
    cr_expect_eq(carry_out(&place, &read).error, ERROR_NOT_FOUND);

    completion = carry_out(&place, &(struct disk_request){.number = 6, .call = DISK_LIST});
    cr_assert_eq(completion.file_count, 3, "the vote, room for the next one, and the lock");
    for (uint32_t i = 0; i < completion.file_count; i++)
        if (strcmp(completion.files[i].name, "vote") == 0)
            cr_expect_eq(completion.files[i].size, 7);
    cr_expect_eq(disk_open_requests(place.disk), 0);
    place_clear(&place);
}

Test(disk, makes_a_large_file_by_writes_and_a_rename) {
    struct place place;
    place_init(&place);
    struct bytes parts[] = {BYTES("abc"), BYTES("defg")};
    char into[100];
    struct disk_request write = {
        .number = 1, .call = DISK_WRITE, .name = "made.tmp", .spans = parts, .span_count = 2};
    cr_expect_eq(carry_out(&place, &write).error, ERROR_NONE);
    write.offset = 5;
    write.sync = true;
    cr_expect_eq(carry_out(&place, &write).error, ERROR_NONE);
    struct disk_request rename = {
        .number = 2, .call = DISK_RENAME, .name = "made.tmp", .target = "made"};
    for (int life = 0; life < 2; life++) { /* the second comes in the first one's place */
        cr_expect_eq(carry_out(&place, &rename).error, ERROR_NONE);
        cr_expect_eq(carry_out(&place, &rename).error, ERROR_NOT_FOUND);
        write.offset = 0;
        write.span_count = 1;
        struct disk_request read = {
            .number = 3, .call = DISK_READ, .name = "made", .size = sizeof(into), .into = into};
        cr_expect_eq(carry_out(&place, &read).size, life == 0 ? 12 : 3);
        cr_expect_arr_eq(into, "abcdeabcdefg", life == 0 ? 12 : 3);
        cr_expect_eq(carry_out(&place, &write).error, ERROR_NONE);
    }
    place_clear(&place);
}

Test(disk, a_rename_can_keep_the_file_that_it_replaces) {
    struct place place;
    place_init(&place);
    struct bytes parts[] = {BYTES("abc"), BYTES("defg")};
    char into[100];
    struct disk_request write = {
        .number = 1, .call = DISK_WRITE, .name = "made", .spans = parts, .span_count = 1};
    struct disk_request rename = {
        .number = 2, .call = DISK_RENAME, .name = "next", .target = "made", .old = "kept"};
    struct disk_request read = {
        .number = 3, .call = DISK_READ, .name = "kept", .size = sizeof(into), .into = into};
    cr_expect_eq(carry_out(&place, &write).error, ERROR_NONE);
    cr_expect_eq(carry_out(&place, &rename).error, ERROR_NOT_FOUND);
    cr_expect_eq(carry_out(&place, &read).error, ERROR_NOT_FOUND, "a failure changes nothing");
    strcpy(write.name, "next");
    write.span_count = 2;
    cr_expect_eq(carry_out(&place, &write).error, ERROR_NONE);
    cr_expect_eq(carry_out(&place, &rename).error, ERROR_NONE);
    cr_expect_eq(carry_out(&place, &read).size, 3);
    strcpy(read.name, "made");
    cr_expect_eq(carry_out(&place, &read).size, 7);
    place_clear(&place);
}

/* A file of 100 MiB that has another one put in its place, or is removed. */
static void lose_name(struct place *place, int directory, bool is_replaced) {
    int fd = openat(directory, "old", O_WRONLY | O_CREAT, 0600);
    cr_assert_eq(pwrite(fd, "end", 3, (100 << 20) - 3), 3);
    close(fd);
    struct bytes part = BYTES("new");
    struct disk_request write = {
        .number = 1, .call = DISK_WRITE, .name = "new", .spans = &part, .span_count = 1};
    cr_assert_eq(carry_out(place, &write).error, ERROR_NONE);
    struct disk_request request = {
        .number = 2, .call = is_replaced ? DISK_RENAME : DISK_REMOVE, .target = "old"};
    snprintf(request.name, sizeof(request.name), "%s", is_replaced ? "new" : "old");
    cr_assert_eq(carry_out(place, &request).error, ERROR_NONE);
}

/* Who copies it slowly gets the whole of the old one, by an open file or by another name. */
Test(disk, a_file_that_is_read_stays_whole_when_its_name_goes) {
    struct place place;
    place_init(&place);
    int directory = open(place.path, O_RDONLY | O_DIRECTORY);
    for (int i = 0; i < 4; i++) {
        int fd = openat(directory, "old", O_RDWR | O_CREAT, 0600);
        if (i >= 2) {
            cr_assert_eq(linkat(directory, "old", directory, "linked", 0), 0);
            close(fd);
        }
        lose_name(&place, directory, i % 2 == 0);
        struct timespec pause = {.tv_nsec = 50 * 1000 * 1000}; /* would be enough to do harm */
        nanosleep(&pause, NULL);
        if (i >= 2) fd = openat(directory, "linked", O_RDONLY);
        char text[3] = "";
        cr_expect_eq(pread(fd, text, 3, (100 << 20) - 3), 3);
        cr_expect_arr_eq(text, "end", 3);
        cr_expect(!shrink_is_alone(fd, 0) || i < 2);
        close(fd);
        unlinkat(directory, "linked", 0);
        unlinkat(directory, "old", 0);
    }
    close(directory);
    place_clear(&place);
}

struct opener {
    int directory;
    _Atomic bool has_met_lease;
};

/* A non-blocking open() fails during a lease, and signals the lease's holder. */
static void *open_until_lease(void *argument) {
    struct opener *opener = argument;
    int fd;
    while ((fd = openat(opener->directory, "file", O_RDONLY | O_NONBLOCK)) >= 0) {
        close(fd);
        sched_yield();
    }
    opener->has_met_lease = true;
    return NULL;
}

Test(disk, opening_a_file_during_our_lease_does_not_end_the_process) {
    struct place place;
    place_init(&place);
    struct opener opener = {.directory = open(place.path, O_RDONLY | O_DIRECTORY)};
    int fd = openat(opener.directory, "file", O_WRONLY | O_CREAT, 0600);
    if (!shrink_is_alone(fd, 1)) {
        place_clear(&place);
        cr_skip_test("this file system has no leases");
    }
    pthread_t thread;
    cr_assert(thread_start(&thread, "opener", open_until_lease, &opener));
    while (!opener.has_met_lease)
        if (!shrink_is_alone(fd, 1)) sched_yield();
    pthread_join(thread, NULL);
    cr_expect(shrink_is_alone(fd, 1));
    close(fd);
    close(opener.directory);
    place_clear(&place);
}

static void *wait_for(void *semaphore) {
    sem_wait(semaphore);
    return NULL;
}

Test(disk, releasing_a_thread_does_not_wait_for_its_exit) {
    sem_t may_exit;
    sem_init(&may_exit, 0, 0);
    pthread_t thread;
    cr_assert(thread_start(&thread, "slow", wait_for, &may_exit));
    thread_release(thread);
    sem_post(&may_exit);
    thread_join_released();
    cr_expect_eq(sem_trywait(&may_exit), -1, "the thread has run to its end");
    sem_destroy(&may_exit);
}

Test(disk, a_file_that_nobody_has_is_given_back_in_steps) {
    struct place place;
    place_init(&place);
    int directory = open(place.path, O_RDONLY | O_DIRECTORY);
    int fd = openat(directory, "small", O_WRONLY | O_CREAT, 0600);
    cr_expect_eq(shrink_open(directory, "small"), -1);
    cr_expect_eq(shrink_open(directory, "none"), -1);
    cr_assert_eq(ftruncate(fd, 100 << 20), 0);
    int again = shrink_open(directory, "small");
    cr_assert_geq(again, 0);
    cr_expect(!shrink_is_alone(again, 0), "it has a name");
    unlinkat(directory, "small", 0);
    cr_expect(!shrink_is_alone(again, 0), "it is open elsewhere");
    close(fd);
    struct stat status;
    shrink_steps(again);
    cr_expect_eq(fstat(again, &status), 0);
    cr_expect_eq(status.st_size, 0);
    shrink_begin(again);
    close(directory);
    place_clear(&place);
}

/* Who may still have the file that is to be used again. */
enum holder { NOBODY, A_READER, A_LINK, GONE, OTHER_SIZE };

Test(disk, uses_a_file_again_unless_somebody_may_read_it) {
    static const struct {
        const char *name;
        enum holder holder;
        const char *found; /* behind what was written */
    } cases[] = {
        {"nobody", NOBODY, "rest"},
        {"a backup that copies it", A_READER, "\0\0\0\0"},
        {"a hard link", A_LINK, "\0\0\0\0"},
        {"it is gone", GONE, "\0\0\0\0"},
        {"another size", OTHER_SIZE, "\0\0\0\0"},
    };
    struct place place;
    place_init(&place);
    int directory = open(place.path, O_RDONLY | O_DIRECTORY);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        enum holder holder = cases[i].holder;
        int fd = openat(directory, "log-1", O_RDWR | O_CREAT, 0600);
        cr_assert_eq(pwrite(fd, "head", 4, 0), 4);
        cr_assert_eq(pwrite(fd, "rest", 4, 4), 4);
        cr_assert_eq(ftruncate(fd, holder == OTHER_SIZE ? 8192 : 65536), 0);
        if (holder == A_LINK) cr_assert_eq(linkat(directory, "log-1", directory, "linked", 0), 0);
        if (holder == GONE) unlinkat(directory, "log-1", 0);
        if (holder != A_READER) close(fd);
        struct bytes part = BYTES("HEAD");
        struct disk_request create = {.number = 1,
                                      .call = DISK_CREATE,
                                      .name = "log-2",
                                      .old = "log-1",
                                      .size = 65536,
                                      .spans = &part,
                                      .span_count = 1};
        cr_expect_eq(carry_out(&place, &create).error, ERROR_NONE);
        char into[8];
        struct disk_request read = {
            .number = 2, .call = DISK_READ, .name = "log-2", .size = 8, .into = into};
        cr_expect_eq(carry_out(&place, &read).size, 8);
        cr_expect_arr_eq(into, "HEAD", 4, "%s", cases[i].name);
        cr_expect_arr_eq(into + 4, cases[i].found, 4, "%s", cases[i].name);
        cr_expect_neq(faccessat(directory, "log-1", F_OK, 0), 0, "%s", cases[i].name);
        if (holder == A_LINK) fd = openat(directory, "linked", O_RDONLY);
        if (holder == A_LINK || holder == A_READER) {
            cr_expect_eq(pread(fd, into, 8, 0), 8);
            cr_expect_arr_eq(into, "headrest", 8, "%s", cases[i].name);
            close(fd);
        }
        unlinkat(directory, "log-2", 0);
    }
    close(directory);
    place_clear(&place);
}

/* Interrupted when the file had its new name, and a backup had linked it: the next one that is made
 * under that name is another file. */
Test(disk, leaves_alone_what_an_interrupted_creation_has_left) {
    struct place place;
    place_init(&place);
    int directory = open(place.path, O_RDONLY | O_DIRECTORY);
    int fd = openat(directory, "log-2.new", O_WRONLY | O_CREAT, 0600);
    cr_assert_eq(pwrite(fd, "backup", 6, 0), 6);
    close(fd);
    cr_assert_eq(linkat(directory, "log-2.new", directory, "linked", 0), 0);
    struct disk_request create = {.number = 1, .call = DISK_CREATE, .name = "log-2", .size = 8192};
    cr_expect_eq(carry_out(&place, &create).error, ERROR_NONE);
    char into[10];
    struct disk_request read = {
        .number = 2, .call = DISK_READ, .name = "linked", .size = sizeof(into), .into = into};
    cr_expect_eq(carry_out(&place, &read).size, 6);
    cr_expect_arr_eq(into, "backup", 6);
    close(directory);
    place_clear(&place);
}

static bool has_file(const struct place *place, const char *name) {
    char path[128];
    snprintf(path, sizeof(path), "%s/%s", place->path, name);
    return access(path, F_OK) == 0;
}

Test(disk, removes_half_filled_segments_when_it_opens) {
    static const char *const names[] = {"log-0000000007.new", "log-0000000006", "vote.new"};
    struct place place;
    place_init(&place);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct disk_request write = {.call = DISK_WRITE};
        snprintf(write.name, sizeof(write.name), "%s", names[i]);
        cr_assert_eq(carry_out(&place, &write).error, ERROR_NONE);
    }
    disk_close(place.disk);
    place_open(&place);
    for (size_t i = 0; i < COUNT_OF(names); i++)
        cr_expect_eq(has_file(&place, names[i]), i > 0, "%s", names[i]);
    place_clear(&place);
}

static sem_t creation_may_go_on;

static uint64_t hold_creation(void *context, uint64_t size) {
    (void)context;
    while (size > 0 && sem_wait(&creation_may_go_on) != 0) {
    }
    return 0;
}

Test(disk, serves_other_requests_during_a_creation_and_finishes_it_when_it_closes) {
    struct place place;
    place_init(&place);
    sem_init(&creation_may_go_on, 0, 0);
    disk_set_keeper(place.disk, &(struct disk_keeper){.make_room = hold_creation});
    disk_pace_zeros(place.disk, true);
    disk_submit(place.disk, &(struct disk_request){
                                .call = DISK_CREATE, .name = "log-1", .size = 8 * ZERO_SLICE});
    static const struct disk_request others[] = {
        {.number = 1, .call = DISK_WRITE, .name = "part", .sync = true},
        {.number = 2, .call = DISK_RENAME, .name = "part", .target = "whole"},
        {.number = 3, .call = DISK_REMOVE, .name = "whole"},
        {.number = 4, .call = DISK_LIST},
    };
    for (size_t i = 0; i < COUNT_OF(others); i++) {
        struct disk_completion completion = carry_out(&place, &others[i]);
        cr_expect_eq(completion.number, others[i].number);
        cr_expect_eq(completion.error, ERROR_NONE);
    }
    sem_post(&creation_may_go_on);
    disk_close(place.disk);
    cr_expect(has_file(&place, "log-1"));
    place_open(&place);
    place_clear(&place);
}

Test(zero_pacer, lets_three_zeros_pass_for_each_byte_of_the_log) {
    static const struct {
        const char *name;
        uint64_t before, during; /* bytes of log */
        uint32_t passed;
        bool is_on;
    } cases[] = {
        {"an idle log", 0, 0, 0, true},
        {"a few writes", 0, ZERO_SLICE / 4, 0, true},
        {"a busy log", 0, 2 * ZERO_SLICE, 6, true},
        {"a burst leaves little credit", 0, 100 * ZERO_SLICE, 16, true},
        {"an earlier burst leaves none", 100 * ZERO_SLICE, 0, 0, true},
        {"the log waits", 0, 0, 100, false},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        _Atomic uint64_t log_bytes = cases[i].before;
        struct zero_pacer pacer = {.log_bytes = &log_bytes, .is_on = cases[i].is_on};
        zero_pacer_begin(&pacer);
        log_bytes += cases[i].during;
        cr_expect_eq(zero_pacer_slice(&pacer), cases[i].is_on ? ZERO_SLICE : ZERO_SLICE_MAX);
        uint32_t passed = 0;
        while (passed < 100 && !zero_pacer_yields(&pacer))
            passed++;
        cr_expect_eq(passed, cases[i].passed, "%s", cases[i].name);
    }
}

Test(disk, says_that_there_is_no_room_before_it_writes) {
    struct place place;
    place_init(&place);
    struct disk_request create = {
        .number = 1, .call = DISK_CREATE, .name = "log-1", .size = 1ull << 50};
    enum error error = carry_out(&place, &create).error;
    cr_expect(error == ERROR_DISK_FULL || error == ERROR_IO, "%s", error_text(error));
    cr_expect_eq(
        carry_out(&place, &(struct disk_request){.number = 2, .call = DISK_LIST}).file_count, 1,
        "nothing but the lock stays");
    place_clear(&place);
}

Test(disk, carries_out_requests_of_a_queue_in_order_whatever_their_number) {
    struct place place;
    place_init(&place);
    struct disk_request create = {.number = 1, .call = DISK_CREATE, .name = "log-1", .size = 32768};
    cr_assert_eq(carry_out(&place, &create).error, ERROR_NONE);
    uint64_t expected = 1;
    for (uint64_t number = 1; expected <= 20000;) {
        static const struct bytes part = {"x", 1};
        while (number < expected + DISK_OPEN_MAX && number <= 20000) {
            struct disk_request append = {.number = number,
                                          .call = DISK_APPEND,
                                          .name = "log-1",
                                          .offset = number,
                                          .spans = &part,
                                          .span_count = 1};
            disk_submit(place.disk, &append);
            number++;
        }
        struct disk_completion completion;
        while (disk_poll(place.disk, &completion))
            cr_assert_eq(completion.number, expected++);
        if (expected < number) disk_wait(place.disk, 10000);
    }
    cr_expect_eq(disk_figures(place.disk).appends, 20000);
    place_clear(&place);
}

/* An APPEND of one byte without a sync. */
static struct disk_request small_append(const char *name, uint64_t offset) {
    static const struct bytes part = {"x", 1};
    struct disk_request append = {
        .number = offset, .call = DISK_APPEND, .offset = offset, .spans = &part, .span_count = 1};
    snprintf(append.name, sizeof(append.name), "%s", name);
    return append;
}

/* A busy machine can make a write slow, and inline appends then pause. Another lane may also still
 * be closing the previous file, which only a poll notices. */
static void await_inline_append(struct place *place, const char *name, uint64_t *end) {
    struct disk_request append = small_append(name, (*end)++);
    for (int tries = 0; !disk_append_inline(place->disk, &append); tries++) {
        cr_assert_lt(tries, 60000, "no inline append at %llu", (unsigned long long)append.offset);
        nanosleep(&(struct timespec){.tv_nsec = 1000 * 1000}, NULL);
        struct disk_completion completion;
        cr_assert_not(disk_poll(place->disk, &completion));
    }
}

static void expect_append_by_lane(struct place *place, const char *name, uint64_t *end,
                                  const char *reason) {
    struct disk_request append = small_append(name, (*end)++);
    cr_assert_not(disk_append_inline(place->disk, &append), "%s", reason);
    cr_assert_eq(carry_out(place, &append).error, ERROR_NONE);
    await_inline_append(place, name, end);
}

Test(disk, appends_inline_only_while_the_lanes_are_idle_and_have_the_file_open) {
    struct place place;
    place_init(&place);
    struct disk_request create = {.call = DISK_CREATE, .name = "log-1", .size = 32768};
    cr_assert_not(disk_append_inline(place.disk, &create));
    cr_assert_eq(carry_out(&place, &create).error, ERROR_NONE);
    uint64_t end = 0, second_end = 0;
    expect_append_by_lane(&place, "log-1", &end, "the file is not open");
    cr_expect_eq(disk_open_requests(place.disk), 0);
    cr_expect_eq(disk_figures(place.disk).appends, 2);
    cr_expect_eq(disk_figures(place.disk).append_bytes, 2);
    cr_expect_eq(disk_figures(place.disk).syncs, 0);

    const struct disk_request earlier[] = {
        small_append("log-1", end++),
        {.call = DISK_APPEND, .sync = true, .queue = 1, .name = "log-1"},
        {.call = DISK_REPLACE, .name = "vote"}};
    for (size_t i = 0; i < COUNT_OF(earlier); i++) {
        struct disk_request append = small_append("log-1", end);
        struct disk_completion completion;
        disk_submit(place.disk, &earlier[i]);
        do {
            disk_wait(place.disk, 10000);
            cr_assert_not(disk_append_inline(place.disk, &append), "request %zu is open", i);
        } while (!disk_poll(place.disk, &completion));
        await_inline_append(&place, "log-1", &end);
    }

    struct disk_request synced = small_append("log-1", end);
    synced.sync = true;
    cr_assert_not(disk_append_inline(place.disk, &synced));

    snprintf(create.name, sizeof(create.name), "log-2");
    cr_assert_eq(carry_out(&place, &create).error, ERROR_NONE);
    expect_append_by_lane(&place, "log-1", &end, "the name may now mean another file");
    second_end = end;
    expect_append_by_lane(&place, "log-2", &second_end, "the next segment");

    char into[16] = "", expected[sizeof(into)] = "";
    memset(expected, 'x', end);
    struct disk_request read = {
        .call = DISK_READ, .name = "log-1", .size = sizeof(into), .into = into};
    cr_assert_eq(carry_out(&place, &read).error, ERROR_NONE);
    cr_expect_arr_eq(into, expected, sizeof(into));
    place_clear(&place);
}

/* In a child: whatever it does to itself stays there. */
_Noreturn static void ask_for_directory(const struct place *place, int said) {
    struct buffer problem = {0};
    struct disk *disk;
    enum error error = disk_open(place->path, &quiet, &disk, &problem);
    buffer_append_byte(&problem, 0);
    dprintf(said, "%d %s", error, problem.data);
    _exit(0);
}

/* In a child: its own children have numbers of their own, and can't see this process. */
static void enter_container(void) {
    if (unshare(CLONE_NEWPID) != 0) _exit(1);
    pid_t inside = fork();
    if (inside == 0) return;
    waitpid(inside, NULL, 0);
    _exit(0);
}

/* What another process hears that asks for the directory; nothing, if it can't be contained. */
static void hear_refusal(const struct place *place, bool contained, char *said, size_t size) {
    int pipes[2];
    cr_assert_eq(pipe(pipes), 0);
    pid_t child = fork();
    if (child == 0) {
        if (contained) enter_container();
        ask_for_directory(place, pipes[1]);
    }
    close(pipes[1]);
    ssize_t count = read(pipes[0], said, size - 1);
    said[count < 0 ? 0 : count] = '\0';
    close(pipes[0]);
    waitpid(child, NULL, 0);
    cr_expect(count == 0 || atoi(said) == ERROR_REFUSED, "%s", said);
}

Test(disk, is_locked_against_another_process_and_names_it) {
    struct place place;
    place_init(&place);
    char said[500], expected[100];
    hear_refusal(&place, false, said, sizeof(said));
    snprintf(expected, sizeof(expected), "is in use by process %d:", (int)getpid());
    cr_expect_neq(strstr(said, expected), NULL, "%s", said);
    place_clear(&place);
}

Test(disk, is_locked_against_another_container) {
    struct place place;
    place_init(&place);
    char said[500];
    hear_refusal(&place, true, said, sizeof(said));
    place_clear(&place);
    if (said[0] == '\0') cr_skip_test("this user can't make a container");
    cr_expect_neq(strstr(said, "is in use by a process in another container"), NULL, "%s", said);
}

Test(disk, names_a_directory_that_is_not_there) {
    struct buffer problem = {0};
    struct disk *disk;
    cr_expect_eq(disk_open("no/such/place", &quiet, &disk, &problem), ERROR_NOT_FOUND);
    buffer_append_byte(&problem, 0);
    cr_expect_str_eq(problem.data,
                     "the data directory no/such/place can't be opened: No such file or directory");
    buffer_clear(&problem);
}

/* --- a journal on it ------------------------------------------------------------------------ */

static void drive_once(struct place *place, struct journal *journal) {
    const struct disk_request *request;
    struct disk_completion completion;
    while ((request = journal_next_request(journal)) != NULL)
        disk_submit(place->disk, request);
    while (disk_poll(place->disk, &completion))
        journal_completed(journal, &completion);
}

static struct journal *start(struct place *place, uint64_t *recovered) {
    struct journal *journal = journal_create(&(struct journal_config){.cluster = "c",
                                                                      .node = "n",
                                                                      .seed = 1,
                                                                      .segment_size_min = 65536,
                                                                      .segment_size_max = 1 << 20});
    *recovered = 0;
    while (journal_state(journal) == JOURNAL_RECOVERING) {
        struct entry entry;
        bool committed;
        drive_once(place, journal);
        while (journal_recovered(journal, &entry, &committed))
            cr_assert_eq(entry_index(entry.image), ++*recovered);
        if (disk_open_requests(place->disk) > 0) disk_wait(place->disk, 1000);
    }
    cr_assert_eq(journal_state(journal), JOURNAL_READY, "%s", journal_problem(journal));
    return journal;
}

static void stop(struct place *place, struct journal *journal) {
    journal_close(journal);
    while (journal_state(journal) == JOURNAL_READY || disk_open_requests(place->disk) > 0) {
        drive_once(place, journal);
        if (disk_open_requests(place->disk) > 0) disk_wait(place->disk, 1000);
    }
    cr_expect_eq(journal_state(journal), JOURNAL_CLOSED);
    journal_destroy(journal);
}

Test(disk, carries_a_journal_through_a_restart) {
    enum { ENTRIES = 3000, BODY = 200 };
    struct place place;
    place_init(&place);
    uint64_t recovered, hash = 0;
    struct journal *journal = start(&place, &recovered);
    cr_expect_eq(recovered, 0);
    char body[BODY];
    memset(body, 'b', sizeof(body));
    for (uint64_t index = 1; index <= ENTRIES; index++) {
        struct chunk *chunk = chunk_create(ENTRY_HEADER_SIZE + BODY);
        entry_header_write(
            chunk->data, &(struct entry_header){.format = ENTRY_FORMAT,
                                                .type = ENTRY_DATA,
                                                .body_size = BODY,
                                                .body_hash = hash_bytes(bytes_of(body, BODY), 0)});
        memcpy(chunk->data + ENTRY_HEADER_SIZE, body, BODY);
        entry_seal(chunk->data, 1, index, index, hash);
        hash = entry_hash(chunk->data);
        struct entry entry = {.chunk = chunk, .image = chunk->data};
        journal_persist(journal, &(struct raft_persist){.number = index,
                                                        .has_hard_state = index == 1,
                                                        .hard_state = {.term = 1, .voted_for = 2},
                                                        .cut_after = UINT64_MAX,
                                                        .entries = &entry,
                                                        .entry_count = 1});
        chunk_release(chunk);
        drive_once(&place, journal);
    }
    journal_fetch(journal, &(struct raft_fetch){.node = 2, .from = 1, .bytes_max = 1000});
    stop(&place, journal);
    disk_close(place.disk);

    place_open(&place);
    journal = start(&place, &recovered);
    cr_expect_eq(recovered, ENTRIES);
    cr_expect(journal_was_closed(journal));
    cr_expect_eq(journal_hard_state(journal).voted_for, 2);
    journal_fetch(journal, &(struct raft_fetch){.node = 2, .from = 1000, .bytes_max = 1000});
    struct journal_fetched fetched;
    while (!journal_fetched(journal, &fetched)) {
        drive_once(&place, journal);
        disk_wait(place.disk, 10);
    }
    cr_expect_eq(fetched.error, ERROR_NONE);
    cr_expect_eq(fetched.entry_count, 3);
    cr_expect_eq(entry_index(fetched.entries[0].image), 1000);
    stop(&place, journal);
    place_clear(&place);
}
