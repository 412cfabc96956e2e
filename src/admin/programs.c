/* programs.c: see programs.h. */
#include "src/admin/programs.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "src/admin/terminal.h"

enum { PIECE_BYTES = 4096, KEEP_ALIVE_MS = 300 };

static const char *program_self(void) {
    char path[PATH_MAX];
    ssize_t size = readlink("/proc/self/exe", path, sizeof(path));
    if (size < 0) fail("mount /proc", "cannot find this program's directory: %s", strerror(errno));
    return formatted("%.*s", (int)size, path);
}

const char *program_sibling(const char *name) {
    static const char *const folders[] = {"", "../server/"}; /* the second in a build tree */
    const char *self = program_self();
    for (size_t i = 0; i < COUNT_OF(folders); i++) {
        const char *path =
            formatted("%.*s%s%s", (int)(strrchr(self, '/') + 1 - self), self, folders[i], name);
        if (access(path, X_OK) == 0) return path;
    }
    return name;
}

void program_replace(const char *const *words) {
    fflush(stdout);
    signal(SIGPIPE, SIG_DFL);
    execvp(words[0], (char *const *)words);
    fail(strcmp(words[0], "redis-cli") == 0 ? "install the package redis-tools"
                                            : "install the package hamok-server",
         "cannot run %s: %s", words[0], strerror(errno));
}

int program_run(const char *const *words, struct buffer *output) {
    return program_run_while(words, output, NULL);
}

int program_run_while(const char *const *words, struct buffer *output, bool (*keep_alive)(void)) {
    int ends[2], status;
    fflush(stdout);
    pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child < 0) fail("repeat the command", "cannot run %s: %s", words[0], strerror(errno));
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGTERM);
        if (output != NULL) dup2(ends[1], STDOUT_FILENO);
        program_replace(words);
    }
    close(ends[1]);
    while (output != NULL) {
        while (keep_alive != NULL && poll(&(struct pollfd){ends[0], POLLIN}, 1, KEEP_ALIVE_MS) == 0)
            if (!keep_alive()) {
                kill(child, SIGTERM);
                keep_alive = NULL;
            }
        ssize_t size = read(ends[0], buffer_reserve(output, PIECE_BYTES), PIECE_BYTES);
        if (size <= 0) break;
        output->size += (size_t)size;
    }
    close(ends[0]);
    if (waitpid(child, &status, 0) != child)
        fail("repeat the command", "cannot wait for %s: %s", words[0], strerror(errno));
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}
