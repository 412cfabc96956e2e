/* own_files.c: see own_files.h. */
#include "src/server/disk/own_files.h"

#include <string.h>

#include "base/check.h"
#include "raft/journal/segment.h"
#include "src/replica/state/snapshot.h"

/* What a file is called while it is made (raft/types/disk.h). */
static const char new_tail[] = ".new";
static const char set_aside_head[] = "damaged-";

static bool is_one_of(const char *const *names, size_t count, const char *name, size_t size) {
    for (size_t i = 0; i < count; i++)
        if (strlen(names[i]) == size && memcmp(names[i], name, size) == 0) return true;
    return false;
}

static size_t size_without_tail(const char *name) {
    size_t size = strlen(name), tail = strlen(new_tail);
    return size > tail && strcmp(name + size - tail, new_tail) == 0 ? size - tail : size;
}

bool own_files_are_state(const char *name) {
    static const char *const names[] = {"node",
                                        VOTE_NAME,
                                        VOTE_COPY_NAME,
                                        SNAPSHOT_NAME,
                                        "known-dumps",
                                        "access",
                                        SKIPS_NAME,
                                        MARKER_FILE_NAME,
                                        PROBE_FILE_NAME,
                                        BOOTSTRAP_FILE_NAME,
                                        CONFIGURED_FILE_NAME,
                                        HISTORY_DIRECTORY,
                                        RECOVERED_FILE_NAME};
    char plain[DISK_NAME_SIZE];
    uint64_t sequence;
    size_t size = size_without_tail(name);
    if (strncmp(name, set_aside_head, strlen(set_aside_head)) == 0) return true;
    if (size >= sizeof(plain)) return false;
    memcpy(plain, name, size);
    plain[size] = '\0';
    return is_one_of(names, COUNT_OF(names), name, size) || segment_name_read(plain, &sequence) ||
           snapshot_is_temporary_name(plain);
}

bool own_files_have(const char *name) {
    static const char *const names[] = {
        "lock",           "unsynced",        UNSYNCED_STREAM_NAME, ADMIN_SOCKET_NAME,
        GRAPHS_DIRECTORY, BACKUPS_DIRECTORY, LAST_RUN_NAME};
    return own_files_are_state(name) ||
           is_one_of(names, COUNT_OF(names), name, size_without_tail(name));
}
