/* priority.c: see priority.h. */
#include "src/server/os/priority.h"

#include <errno.h>
#include <sched.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

enum { IOPRIO_WHO_PROCESS = 1, IOPRIO_BEST_EFFORT_LOWEST = 2 << 13 | 7, LAST_NICE = 19 };

static bool is_deadly; /* written before there are threads */

static const struct sched_param zero = {0};

/* All the calls there are here, so that one child tells for them all. */
static void ask_for_all(void) {
    (void)prctl(PR_SET_DUMPABLE, 0); /* Its death is foreseen: no core file. */
    priority_lower(LAST_NICE);
    priority_lower_for_disk();
    priority_shorten_slice();
    (void)sched_setscheduler(0, SCHED_OTHER, &zero);
}

bool priority_try(void) {
    if (prctl(PR_GET_SECCOMP) == 0) return true; /* no filter */
    pid_t child = fork();
    if (child == 0) {
        ask_for_all();
        _exit(0);
    }
    int status = -1;
    while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    is_deadly = status != 0;
    return !is_deadly;
}

/* setpriority() and its like take 0 for the calling thread, not for its process. */
void priority_lower(int nice) {
    if (!is_deadly) (void)setpriority(PRIO_PROCESS, 0, nice);
}

void priority_lower_for_disk(void) {
    if (is_deadly) return;
    (void)syscall(SYS_ioprio_set, IOPRIO_WHO_PROCESS, 0, IOPRIO_BEST_EFFORT_LOWEST);
}

/* The kernel's struct sched_attr, which older C libraries do not declare. */
struct scheduling {
    uint32_t size, policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns, deadline_ns, period_ns;
};

void priority_shorten_slice(void) {
    const uint64_t shortest_slice_ns = UINT64_C(100) * 1000;
    struct scheduling scheduling = {0};
    if (is_deadly || syscall(SYS_sched_getattr, 0, &scheduling, sizeof(scheduling), 0) != 0) return;
    if (scheduling.policy != SCHED_OTHER) return; /* the operator's choice */
    scheduling.runtime_ns = shortest_slice_ns;
    (void)syscall(SYS_sched_setattr, 0, &scheduling, 0);
}

/* What the kernel asks of who leaves SCHED_IDLE it also asks of who takes a step of niceness back:
 * CAP_SYS_NICE where it counts, which neither root in a container has nor root of a user namespace,
 * or RLIMIT_NICE. */
static bool may_come_back(void) {
    errno = 0;
    int nice = getpriority(PRIO_PROCESS, 0);
    if (errno != 0 || nice >= LAST_NICE) return false;
    return setpriority(PRIO_PROCESS, 0, nice + 1) == 0 && setpriority(PRIO_PROCESS, 0, nice) == 0;
}

bool priority_take_leftovers(void) {
    return !is_deadly && may_come_back() && sched_setscheduler(0, SCHED_IDLE, &zero) == 0;
}

void priority_share(int thread, int nice) {
    if (is_deadly) return;
    (void)sched_setscheduler(thread, SCHED_OTHER, &zero);
    (void)setpriority(PRIO_PROCESS, (id_t)thread, nice);
}
