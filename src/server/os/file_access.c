/* file_access.c: see file_access.h. */
#include "src/server/os/file_access.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

bool file_may_exist(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 || errno == EACCES;
}

static void append_user(struct buffer *text, uid_t uid) {
    struct passwd entry, *found = NULL;
    char strings[4096];
    if (getpwuid_r(uid, &entry, strings, sizeof(strings), &found) == 0 && found != NULL)
        buffer_append_format(text, "%s (uid %u)", found->pw_name, (unsigned)uid);
    else
        buffer_append_format(text, "uid %u", (unsigned)uid);
}

/* Replaces the path by the nearest one that can be examined: the file, or the directory on the way
 * to it that may not be searched. Symbolic links are followed. */
static bool find_obstacle(char path[static PATH_MAX], struct stat *status) {
    enum { STEPS_MAX = 256 };
    for (int step = 0; step < STEPS_MAX; step++) {
        if (stat(path, status) == 0) return true;
        char target[PATH_MAX], *slash = strrchr(path, '/');
        ssize_t size = readlink(path, target, sizeof(target));
        if (size > 0) {
            size_t kept = target[0] == '/' || slash == NULL ? 0 : (size_t)(slash + 1 - path);
            if (kept + (size_t)size >= PATH_MAX) return false;
            memcpy(path + kept, target, (size_t)size);
            path[kept + (size_t)size] = '\0';
        } else if (slash != NULL) {
            *slash = '\0';
        } else {
            return false;
        }
    }
    return false;
}

void file_explain_denial(const char *path, struct buffer *text) {
    char obstacle[PATH_MAX];
    struct stat status;
    snprintf(obstacle, sizeof(obstacle), "%s", path);
    buffer_append_format(text, "permission denied: ");
    if (find_obstacle(obstacle, &status)) {
        buffer_append_format(text, "%s is owned by ", obstacle);
        append_user(text, status.st_uid);
        buffer_append_format(text, " with mode %04o, and ", (unsigned)status.st_mode & 07777);
    }
    buffer_append_format(text, "this process runs as ");
    append_user(text, geteuid());
    buffer_append_format(text, ": give that user read access (chown or chmod), and start again");
}
