/* The watchdog reports a busy event loop, but not one that waits for a disk. Real nodes:
 * cluster/consensus/test_busy.c. */
#include <criterion/criterion.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "raft/core/message.h"
#include "src/server/os/clock.h"
#include "src/server/peer/frame.h"
#include "src/server/peer/watchdog.h"

enum { HEARTBEAT_US = 10 * 1000, BLOCKED_HEARTBEATS = 30 };

/* The parent of a vfork is in uninterruptible sleep, like a thread that waits for a disk. The child
 * discards what was sent before that, and returns whether anything follows. */
static bool sends_during_uninterruptible_sleep(int peer) {
    pid_t child = (pid_t)syscall(SYS_clone, CLONE_VFORK | SIGCHLD, 0, 0, 0, 0);
    if (child == 0) {
        struct pollfd input = {.fd = peer, .events = POLLIN};
        char bytes[4096];
        bool is_sent = true;
        for (int attempt = 0; attempt < 20 && is_sent; attempt++) {
            (void)syscall(SYS_recvfrom, peer, bytes, sizeof(bytes), MSG_DONTWAIT, NULL, NULL);
            struct timespec limit = {.tv_nsec = 1000L * HEARTBEAT_US * BLOCKED_HEARTBEATS};
            is_sent = syscall(SYS_ppoll, &input, 1, &limit, NULL, 0) != 0;
        }
        syscall(SYS_exit_group, is_sent);
    }
    int status = 0;
    cr_assert_eq(waitpid(child, &status, 0), child);
    return status != 0;
}

/* pytest marks: no_emulator */
Test(watchdog, is_silent_while_the_loop_waits_for_a_disk) {
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct stream line = {.fd = pair[0]};
    struct watchdog *watchdog = watchdog_create(HEARTBEAT_US);
    watchdog_open_line(watchdog, 2, &line);
    (void)watchdog_turn_ends(watchdog, &(struct replica_presence){.term = 1, .id = 1});

    watchdog_turn_begins(watchdog, clock_us());
    cr_expect_not(sends_during_uninterruptible_sleep(pair[1]));

    uint64_t said = watchdog_said(watchdog);
    watchdog_turn_begins(watchdog, clock_us());
    for (int i = 0; i < 400 && watchdog_said(watchdog) == said; i++)
        usleep(HEARTBEAT_US);
    cr_expect_gt(watchdog_said(watchdog), said, "any other long iteration is reported");
    watchdog_destroy(watchdog);
}

/* The flags of a BUSY that is sent 6 s into an iteration of a leader with commit index 7. */
static uint64_t flags_after_progress(bool keeps_lead) {
    int pair[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct stream line = {.fd = pair[0]};
    struct watchdog *watchdog = watchdog_create(HEARTBEAT_US);
    watchdog_open_line(watchdog, 2, &line);
    watchdog_note_presence(
        watchdog, &(struct replica_presence){.term = 1, .commit_index = 7, .id = 1, .leads = true});
    watchdog_turn_begins(watchdog, clock_us() - RAFT_BUSY_MAX_US * 6 / 5);
    watchdog_note_progress(watchdog, keeps_lead);
    cr_assert_eq(poll(&(struct pollfd){.fd = pair[1], .events = POLLIN}, 1, 20 * 1000), 1);
    watchdog_destroy(watchdog);

    char bytes[256];
    ssize_t size = read(pair[1], bytes, sizeof(bytes));
    cr_assert_gt(size, 0);
    struct frame frame;
    cr_assert_eq(frame_read(bytes_of(bytes, (size_t)size), sizeof(bytes), &frame), FRAME_WHOLE);
    struct raft_message message;
    cr_assert_eq(raft_message_decode(bytes_slice(frame.head, 1, SIZE_MAX), NULL, &message, NULL, 0),
                 ERROR_NONE);
    close(pair[0]);
    close(pair[1]);
    return message.as.busy.flags;
}

Test(watchdog, keeps_the_leadership_only_for_work_that_asks_for_it) {
    cr_expect_eq(flags_after_progress(true),
                 RAFT_BUSY_WORKS | RAFT_BUSY_LEADS | 7 << RAFT_BUSY_COMMIT_SHIFT);
    cr_expect_eq(flags_after_progress(false), RAFT_BUSY_WORKS);
}
