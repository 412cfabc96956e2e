/* file_access.c: see file_access.h. */
#include "src/server/os/file_access.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

bool file_may_exist(const char *path) {
    struct stat status;
    return stat(path, &status) == 0 || errno == EACCES;
}

bool file_is_denial(int error_number) {
    return error_number == EACCES || error_number == EPERM;
}

struct user_text {
    char text[96];
};

static struct user_text describe_user(uid_t uid) {
    struct user_text user;
    struct passwd entry, *found = NULL;
    char strings[4096];
    if (getpwuid_r(uid, &entry, strings, sizeof(strings), &found) == 0 && found != NULL)
        snprintf(user.text, sizeof(user.text), "%.64s (uid %u)", found->pw_name, (unsigned)uid);
    else
        snprintf(user.text, sizeof(user.text), "uid %u", (unsigned)uid);
    return user;
}

/* False if the path has no parent. */
static bool go_to_parent(char path[static PATH_MAX]) {
    char *slash = strrchr(path, '/');
    if (strcmp(path, "/") == 0 || strcmp(path, ".") == 0) return false;
    if (slash == NULL)
        strcpy(path, ".");
    else
        slash[slash == path] = '\0';
    return true;
}

/* Replaces the path by the nearest one that can be examined: the file, or the directory on the way
 * to it that may not be searched. Symbolic links are followed. */
static bool find_nearest(char path[static PATH_MAX], struct stat *status) {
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
        } else if (!go_to_parent(path)) {
            return false;
        }
    }
    return false;
}

enum file_use { USE_OPEN, USE_REPLACE, USE_OF_NODE };

/* A replacement also needs the directory, and a node's replacement needs the file NAME.new. */
static void choose_obstacle(const char *path, enum file_use use, char obstacle[static PATH_MAX]) {
    snprintf(obstacle, PATH_MAX, "%s", path);
    if (use != USE_OPEN && go_to_parent(obstacle) && access(obstacle, W_OK | X_OK) != 0) return;
    snprintf(obstacle, PATH_MAX, "%s.new", path);
    if (use == USE_OF_NODE && access(path, R_OK) == 0 && access(obstacle, W_OK) != 0 &&
        errno == EACCES)
        return;
    snprintf(obstacle, PATH_MAX, "%s", path);
}

/* False if the modes permit everything, as when a security module has refused the call. */
static bool explain_denial(const char *path, enum file_use use, struct file_error *error) {
    const char *reason = strerror(errno);
    char obstacle[PATH_MAX], directory[PATH_MAX], remedy[320];
    struct stat status;
    choose_obstacle(path, use, obstacle);
    if (!find_nearest(obstacle, &status)) return false;
    if (status.st_uid == geteuid() &&
        access(obstacle, R_OK | W_OK | (S_ISDIR(status.st_mode) ? X_OK : 0)) == 0)
        return false;
    if (getcwd(directory, sizeof(directory)) == NULL) strcpy(directory, ".");
    struct stat own; /* A directory such as /tmp must keep its owners. */
    if (use == USE_OF_NODE && status.st_uid != geteuid() && stat(".", &own) == 0 &&
        own.st_uid == geteuid())
        snprintf(remedy, sizeof(remedy), "run chown -R %u '%.256s'", (unsigned)geteuid(),
                 directory);
    else
        snprintf(remedy, sizeof(remedy), "give that user access with chown or chmod");
    snprintf(error->text, sizeof(error->text),
             "%.64s: %.256s is owned by %s with mode %04o, and this process runs as %s: %s", reason,
             strcmp(obstacle, ".") == 0 ? directory : obstacle, describe_user(status.st_uid).text,
             (unsigned)status.st_mode & 07777, describe_user(geteuid()).text, remedy);
    return true;
}

static struct file_error explain(const char *path, enum file_use use, const char *remedy) {
    struct file_error error;
    int cause = errno;
    if (!file_is_denial(cause) || !explain_denial(path, use, &error))
        snprintf(error.text, sizeof(error.text), "%s%s%s", strerror(cause),
                 remedy == NULL ? "" : ": ", remedy == NULL ? "" : remedy);
    errno = cause;
    return error;
}

struct file_error file_error(const char *path, const char *remedy) {
    return explain(path, USE_OPEN, remedy);
}

struct file_error file_replace_error(const char *path, const char *remedy) {
    return explain(path, USE_REPLACE, remedy);
}

struct file_error node_file_error(const char *name, const char *remedy) {
    return explain(name, USE_OF_NODE, remedy);
}

/* A rename needs write access to the directory, and fails if the file itself is mounted. */
bool file_can_replace(const char *path) {
    char directory[PATH_MAX];
    struct statx status;
    const char *slash = strrchr(path, '/');
    snprintf(directory, sizeof(directory), "%.*s.", slash == NULL ? 0 : (int)(slash + 1 - path),
             path);
    bool is_mounted = statx(AT_FDCWD, path, 0, 0, &status) == 0 &&
                      (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
    return !is_mounted && access(directory, W_OK | X_OK) == 0;
}
