/* stopped_clock.c: a library that is loaded in front of libc (LD_PRELOAD). All clocks stand still
 * while the file HAMOK_CLOCK_FILE exists, as they do in a virtual machine that is paused. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { CLOCKS = CLOCK_BOOTTIME + 1, NS_PER_S = 1000 * 1000 * 1000 };

static _Atomic long long stopped_ns[CLOCKS];

int clock_gettime(clockid_t clock, struct timespec *now) {
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
    const char *path = getenv("HAMOK_CLOCK_FILE");
    if (clock < 0 || clock >= CLOCKS || path == NULL) return 0;
    if (stopped_ns[clock] == 0 || access(path, F_OK) != 0)
        stopped_ns[clock] = now->tv_sec * NS_PER_S + now->tv_nsec;
    long long ns = stopped_ns[clock];
    *now = (struct timespec){.tv_sec = ns / NS_PER_S, .tv_nsec = ns % NS_PER_S};
    return 0;
}
