/* recovery_files.c: see recovery_files.h. */
#include "src/server/persistence/recovery_files.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/disk/own_files.h"

#define STAGED RECOVERY_STAGED
#define COMMITTED RECOVERY_COMMITTED
#define NEW_FILES "/new"

bool recovery_files_begin(void) {
    return recovery_files_discard() && mkdir(STAGED, 0700) == 0 &&
           mkdir(STAGED NEW_FILES, 0700) == 0;
}

int recovery_files_create(const char *name) {
    char path[FILE_PATH_SIZE];
    snprintf(path, sizeof(path), STAGED NEW_FILES "/%s", name);
    return open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *place) {
    (void)status, (void)type, (void)place;
    return remove(path);
}

bool recovery_files_discard(void) {
    enum { DEPTH = 2 };
    // NOLINTNEXTLINE(concurrency-mt-unsafe): nftw() is unsafe only with FTW_CHDIR
    return !file_exists(STAGED) || nftw(STAGED, remove_entry, DEPTH, FTW_DEPTH | FTW_PHYS) == 0;
}

/* recovery_files_finish() syncs the rename, so a failure here always means that nothing changed. */
bool recovery_files_commit(void) {
    return file_sync_directory(STAGED NEW_FILES) && file_sync_directory(STAGED) &&
           file_move_unsynced(STAGED, COMMITTED);
}

bool recovery_files_are_pending(void) {
    return file_exists(COMMITTED);
}

/* `known-dumps` describes dump.rdb, which stays. */
static bool moves_before_identity(const void *context, const char *name) {
    (void)context;
    return own_files_are_state(name) && strcmp(name, "node") != 0 &&
           strcmp(name, "known-dumps") != 0;
}

static bool sync_both(void) {
    return file_sync_directory(COMMITTED) && file_sync_directory(".");
}

/* Once `node` has moved, the files in the data directory are the new ones. */
static bool move_old_files(void) {
    if (file_exists(COMMITTED "/node")) return true;
    return file_move_all(".", COMMITTED, (struct file_filter){moves_before_identity, NULL}) >= 0 &&
           file_move("node", COMMITTED "/node");
}

static bool move_new_files(void) {
    if (!file_exists(COMMITTED NEW_FILES)) return true;
    return file_move_all(COMMITTED NEW_FILES, ".", (struct file_filter){0}) >= 0 &&
           rmdir(COMMITTED NEW_FILES) == 0;
}

/* First syncs the previous step, which an interrupted process may not have done. */
bool recovery_files_finish(char kept[static FILE_PATH_SIZE]) {
    return sync_both() && move_old_files() && move_new_files() &&
           file_give_free_name(COMMITTED, "before-recovery", "", kept);
}
