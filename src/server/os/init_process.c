/* init_process.c: see init_process.h. */
#include "src/server/os/init_process.h"

#include <signal.h>
#include <stddef.h>
#include <sys/wait.h>
#include <unistd.h>

bool init_process_is_self(void) {
    return getpid() == 1;
}

static void exit_cleanly(int number) {
    (void)number;
    _exit(0);
}

static void exit_as_killed(int number) {
    _exit(128 + number);
}

void init_process_exit_on_signals(bool is_clean) {
    struct sigaction action = {.sa_handler = is_clean ? exit_cleanly : exit_as_killed};
    sigemptyset(&action.sa_mask);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGINT, &action, NULL);
}

void init_process_reap(void) {
    if (!init_process_is_self()) return;
    while (waitpid(-1, NULL, WNOHANG) > 0)
        continue;
}
