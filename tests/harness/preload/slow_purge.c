/* slow_purge.c: a library that is loaded in front of libc (LD_PRELOAD) and suspends jemalloc's
 * background thread for three seconds while it returns pages, as a busy machine can. That happens
 * once after the file HAMOK_SLOW_PURGE has appeared; the file is removed when the pause begins. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int munmap(void *address, size_t size) {
    const char *trigger = getenv("HAMOK_SLOW_PURGE");
    char thread[16] = "";
    (void)prctl(PR_GET_NAME, thread);
    if (trigger != NULL && strcmp(thread, "jemalloc_bg_thd") == 0 && unlink(trigger) == 0)
        (void)nanosleep(&(struct timespec){.tv_sec = 3}, NULL);
    return (int)syscall(SYS_munmap, address, size);
}
