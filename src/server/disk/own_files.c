/* own_files.c: see own_files.h. Every name that a node creates, replaces or deletes needs a row. */
#include "src/server/disk/own_files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/glob.h"
#include "raft/journal/segment.h"
#include "src/replica/state/skips.h"
#include "src/replica/state/snapshot.h"
#include "src/server/config/config.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"

enum { HEAD_SIZE = 4096 };

enum {
    STATE = 1 << 0,
    WITH_NEW = 1 << 1,   /* written as NAME.new (raft/types/disk.h) */
    NEEDS_NODE = 1 << 2, /* created after `node`, and never left over without it */
    FOLDER = 1 << 3,     /* may be the user's too: a node deletes only its own files in it */
    SOCKET = 1 << 4,
    RECORD = 1 << 5, /* if it is unreadable, its reader takes it for missing or corrupt */
};

#define DIGITS_5 "[0-9][0-9][0-9][0-9][0-9]"
#define HEX_4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define ID HEX_4 HEX_4 HEX_4 HEX_4 HEX_4 HEX_4 HEX_4 HEX_4
#define SEGMENT "log-" DIGITS_5 DIGITS_5
#define IDENTITY "hamok-node *"

/* Both are glob patterns. `contents` recognizes the file, as any release has written it, in a
 * directory without `node`. If it is NULL, only a blank file is accepted there. */
static const struct own_file {
    const char *name;
    uint32_t flags;
    const char *contents;
} own_files[] = {
    {"node", STATE | WITH_NEW, IDENTITY},
    {VOTE_NAME, RECORD | STATE | WITH_NEW | NEEDS_NODE, "HAMOKVOT*"},
    {VOTE_COPY_NAME, RECORD | STATE | WITH_NEW | NEEDS_NODE, "HAMOKVOT*"},
    {SEGMENT, STATE | WITH_NEW | NEEDS_NODE, "HAMOKLOG*"},
    {SNAPSHOT_NAME, STATE | NEEDS_NODE, NULL},
    {"snapshot-import.tmp", STATE, "REDIS*"},
    {"snapshot-" HEX_4 HEX_4 "-*.tmp", STATE, "REDIS*"},
    {"snapshot-dump" HEX_4 HEX_4 "*.tmp", STATE, "REDIS*"},
    {"snapshot-[prs]" HEX_4 HEX_4 "-*.tmp", STATE, "*"}, /* of a transfer */
    {"snapshot-?*.tmp", STATE, NULL},
    {SNAPSHOT_SET_ASIDE, STATE, "REDIS*"},
    {RESCUE_NAME, STATE, "REDIS*"},
    {SEGMENT_SET_ASIDE_PREFIX SEGMENT, STATE, "HAMOKLOG*"},
    {"known-dumps", RECORD | STATE | WITH_NEW, "hamok known-dumps *"},
    {"access", RECORD | STATE | WITH_NEW, ID "\n[0-9a-f-]*\n[0-9a-f-]*"},
    {SKIPS_NAME, STATE | WITH_NEW, NULL},
    {MARKER_FILE_NAME, STATE, "[\1\2]*"},
    {PROBE_FILE_NAME, STATE, "node " ID "\n*"},
    {BOOTSTRAP_FILE_NAME, STATE, ID "\nusers *"},
    {CONFIGURED_FILE_NAME, RECORD | STATE | WITH_NEW, "\"cluster\" [0-9]*"},
    {RECOVERED_FILE_NAME, STATE, "from node [0-9]* of cluster *"},
    {HISTORY_DIRECTORY, STATE | FOLDER, NULL},
    {"lock", 0, NULL},
    {LAST_RUN_NAME, RECORD | WITH_NEW, "[0-9]*\n[0-9]*\n[01]\n[0-9]*\n[0-9]*"},
    {"unsynced", 0, HEX_4 HEX_4 "-" HEX_4 "-*"},
    {UNSYNCED_STREAM_NAME, 0, NULL},
    {ADMIN_SOCKET_NAME, SOCKET, NULL},
    {GRAPHS_DIRECTORY, FOLDER, NULL},
    {BACKUPS_DIRECTORY, FOLDER, NULL},
    {RECOVERY_STAGED, NEEDS_NODE, NULL},
    {RECOVERY_COMMITTED, NEEDS_NODE, NULL},
    {RESTORE_FOLDER_UNDER_WAY, NEEDS_NODE, NULL},
};

/* --- names ------------------------------------------------------------------------------------ */

static bool matches(const char *pattern, struct bytes text) {
    return glob_match(bytes_of_text(pattern), text, false);
}

/* The flag for the suffix of a temporary name, which is removed from *name; otherwise 0. */
static uint32_t take_suffix(struct bytes *name) {
    if (!matches("*.new", *name)) return 0;
    name->size -= strlen(".new");
    return WITH_NEW;
}

/* The row of a name or of its temporary forms; NULL if there is none. */
static const struct own_file *find_row(const char *name) {
    struct bytes stem = bytes_of_text(name);
    uint32_t suffix = take_suffix(&stem);
    for (const struct own_file *row = own_files; row < own_files + COUNT_OF(own_files); row++)
        if (matches(row->name, (row->flags & suffix) != 0 ? stem : bytes_of_text(name))) return row;
    return NULL;
}

bool own_files_are_state(const char *name) {
    const struct own_file *row = find_row(name);
    return row != NULL && (row->flags & STATE) != 0;
}

bool own_files_have(const char *name) {
    return find_row(name) != NULL;
}

/* --- checks ----------------------------------------------------------------------------------- */

/* Of a regular file. False with errno. */
static bool read_head(const char *path, char room[static HEAD_SIZE], struct bytes *head) {
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return false;
    ssize_t size = read(fd, room, HEAD_SIZE);
    close(fd);
    if (size >= 0) *head = bytes_of(room, (size_t)size);
    return size >= 0;
}

/* Empty or zeros: reserved space, or what a power failure has left of a file. */
static bool is_blank(struct bytes head) {
    for (size_t i = 0; i < head.size; i++)
        if (head.data[i] != '\0') return false;
    return true;
}

bool own_files_have_node(void) {
    static const char *const paths[] = {"node", RECOVERY_COMMITTED "/node",
                                        RESTORE_FOLDER_UNDER_WAY "/node"};
    for (size_t i = 0; i < COUNT_OF(paths); i++) {
        char room[HEAD_SIZE];
        struct bytes head;
        struct stat status;
        if (!file_may_exist(paths[i])) continue;
        if (stat(paths[i], &status) == 0 && !S_ISREG(status.st_mode)) continue;
        if (!read_head(paths[i], room, &head) || matches(IDENTITY, head)) return true;
    }
    return false;
}

enum verdict { VERDICT_FREE, VERDICT_FOREIGN, VERDICT_ORPHANED, VERDICT_UNREADABLE };

static enum verdict judge_contents(const struct own_file *row, const char *name,
                                   struct bytes head) {
    const char *contents = row->contents;
    bool is_own = contents != NULL && matches(contents, head);
    bool is_temporary = !matches(row->name, bytes_of_text(name));
    if ((row->flags & NEEDS_NODE) != 0 && !is_temporary)
        return is_own ? VERDICT_ORPHANED : VERDICT_FOREIGN;
    bool is_begun = is_temporary && contents != NULL &&
                    bytes_equal(head, bytes_slice(bytes_of_text(contents), 0, head.size));
    return is_own || is_begun || is_blank(head) ? VERDICT_FREE : VERDICT_FOREIGN;
}

static enum verdict judge(const char *name) {
    const struct own_file *row = find_row(name);
    struct stat status;
    if (row == NULL || lstat(name, &status) != 0) return VERDICT_FREE;
    /* A restore into a new directory has no identity to put there. */
    bool is_restoring = strcmp(name, RESTORE_FOLDER_UNDER_WAY) == 0 && file_exists(RESTORE_NAME);
    if ((row->flags & FOLDER) != 0 || is_restoring)
        return stat(name, &status) == 0 && S_ISDIR(status.st_mode) ? VERDICT_FREE : VERDICT_FOREIGN;
    if ((row->flags & SOCKET) != 0)
        return S_ISSOCK(status.st_mode) ? VERDICT_FREE : VERDICT_FOREIGN;
    if (!S_ISREG(status.st_mode)) return VERDICT_FOREIGN;
    char room[HEAD_SIZE];
    struct bytes head = BYTES("");
    if (status.st_size > 0 && !read_head(name, room, &head))
        return errno == ENOENT ? VERDICT_FREE : VERDICT_UNREADABLE;
    return judge_contents(row, name, head);
}

bool own_files_have_orphans(void) {
    DIR *directory = opendir(".");
    if (directory == NULL) return false;
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL && judge(entry->d_name) != VERDICT_ORPHANED)
        continue;
    bool is_found = entry != NULL;
    closedir(directory);
    return is_found;
}

/* Adds a foreign name to the list. Any other obstacle is an error of its own. */
static void examine(const char *directory, const char *name, struct buffer *foreign,
                    struct buffer *error) {
    switch (judge(name)) {
    case VERDICT_FREE:
        break;
    case VERDICT_FOREIGN:
        buffer_append_format(foreign, "%s'%s'", foreign->size > 0 ? ", " : "", name);
        break;
    case VERDICT_ORPHANED:
        buffer_append_format(error,
                             "%s contains a node's %s, but the file 'node' is missing or corrupt: "
                             "restore that file, or choose another --dir",
                             directory, name);
        break;
    case VERDICT_UNREADABLE:
        buffer_append_format(error, "can't read %s/%s: %s; or choose another --dir", directory,
                             name, file_error(name, "repair the disk").text);
        break;
    }
}

bool own_files_check(const char *directory, struct buffer *error) {
    struct dirent **entries;
    if (own_files_have_node()) return true;
    int count = scandir(".", &entries, NULL, alphasort);
    if (count < 0) {
        buffer_append_format(error, "can't list the data directory %s: %s", directory,
                             file_error(".", "choose another --dir").text);
        return false;
    }
    struct buffer foreign = {0}, problem = {0};
    for (int i = 0; i < count; i++) {
        if (problem.size == 0) examine(directory, entries[i]->d_name, &foreign, &problem);
        free(entries[i]);
    }
    free(entries);
    for (size_t i = 0; i < foreign.size; i++)
        if ((unsigned char)foreign.data[i] < ' ') foreign.data[i] = '?';
    if (problem.size == 0 && foreign.size > 0)
        buffer_append_format(&problem,
                             "%s contains %.*s, and a new node needs such names for its own files: "
                             "create a directory for it, and name that with --dir",
                             directory, (int)foreign.size, foreign.data);
    /* Another process may have created a node meanwhile. The lock reports that. */
    bool is_usable = problem.size == 0 || own_files_have_node();
    if (!is_usable) buffer_append_bytes(error, buffer_bytes(&problem));
    buffer_clear(&foreign);
    buffer_clear(&problem);
    return is_usable;
}

bool own_files_check_records(const char *directory, struct buffer *error) {
    for (const struct own_file *row = own_files; row < own_files + COUNT_OF(own_files); row++) {
        char room[HEAD_SIZE];
        struct bytes head;
        if ((row->flags & RECORD) == 0 || read_head(row->name, room, &head) || errno == ENOENT)
            continue;
        /* After a fault of the disk, the journal repairs a vote from its copy. */
        if ((row->flags & NEEDS_NODE) != 0 && !file_is_denial(errno)) continue;
        buffer_append_format(
            error, "can't read %s/%s: %s", directory, row->name,
            node_file_error(row->name, "repair the disk, or remove that file").text);
        return false;
    }
    return true;
}

/* --- small files ------------------------------------------------------------------------------ */

bool own_files_read(const struct config *config, const char *name, struct buffer *text) {
    errno = ENOENT;
    return !config_is_memory_only(config) && text_file_read(name, text);
}

bool own_files_write(const struct config *config, const char *name, struct bytes text) {
    return config_is_memory_only(config) || text_file_replace(name, text, 0600);
}
