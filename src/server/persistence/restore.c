/* restore.c: see restore.h. All of it happens before the loop serves anybody, and takes renames
 * only. */
#include "src/server/persistence/restore.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"

#define FOLDER "before-restore"
#define FOLDER_UNDER_WAY FOLDER ".part"

enum { NAME_SIZE = 512 };

static bool exists(const char *name) {
    struct stat status;
    return name[0] != '\0' && lstat(name, &status) == 0;
}

static const char *dump_name(const struct server *server) {
    return CONFIG_STRING(&server->config, DBFILENAME);
}

/* Under that name this server itself would write, and read it again at each start. */
bool restore_is_wanted(const struct server *server) {
    return strcmp(dump_name(server), RESTORE_NAME) != 0 && exists(RESTORE_NAME);
}

/* --- moving --------------------------------------------------------------------------------------
 */

static bool fail(const struct server *server, const char *what, struct buffer *error) {
    buffer_append_format(error,
                         "can't %s in %s: %s: make it writable by this user, or repair the disk",
                         what, server->directory, strerror(errno));
    return false;
}

static void join(char path[NAME_SIZE], const char *folder, const char *name) {
    snprintf(path, NAME_SIZE, "%s/%s", folder, name);
}

/* Moves what `is_wanted` names; nothing takes another file's place. *count: how many. */
static bool move_all(const struct server *server, const char *from, const char *to,
                     bool (*is_wanted)(const struct server *server, const char *name),
                     unsigned *count) {
    struct dirent **entries;
    int found = scandir(from, &entries, NULL, NULL);
    bool good = found >= 0;
    *count = 0;
    for (int i = 0; i < found; i++) {
        char old[NAME_SIZE], new[NAME_SIZE];
        const char *name = entries[i]->d_name;
        join(old, from, name);
        join(new, to, name);
        bool moves = good && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
                     is_wanted(server, name) && !exists(new);
        if (moves) good = rename(old, new) == 0;
        *count += moves;
        free(entries[i]);
    }
    if (found >= 0) free(entries);
    return good;
}

static bool is_any(const struct server *server, const char *name) {
    (void)server;
    (void)name;
    return true;
}

bool restore_mend(const struct server *server, struct buffer *error) {
    unsigned count;
    if (!exists(FOLDER_UNDER_WAY)) return true;
    bool done = move_all(server, FOLDER_UNDER_WAY, ".", is_any, &count) &&
                known_dumps_sync_names() && rmdir(FOLDER_UNDER_WAY) == 0;
    return done || fail(server, "roll back an interrupted restore from " FOLDER_UNDER_WAY, error);
}

/* --- the beginning ------------------------------------------------------------------------------
 */

static void append_time(struct buffer *text, const char *name) {
    struct stat status;
    struct tm local;
    char date[32] = "";
    if (stat(name, &status) != 0 || localtime_r(&status.st_mtim.tv_sec, &local) == NULL) return;
    strftime(date, sizeof(date), "%Y-%m-%d %H:%M:%S", &local);
    buffer_append_format(text, " (of %s)", date);
}

static void tell_not_loaded(const struct server *server, const char *name, const char *way) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s/%s", server->directory, name);
    append_time(&text, name);
    bool is_alone = identity_known(&server->identity).count == 1;
    buffer_append_format(&text, " is not loaded, because this node already has its own data. ");
    if (is_alone)
        buffer_append_format(&text,
                             "To restore it, %s " RESTORE_NAME
                             " and restart; the current data is kept in a subdirectory",
                             way);
    else
        buffer_append_format(&text, "To restore it, bootstrap a new cluster with this file as "
                                    "dump.rdb in the empty data directory of one node");
    log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
}

/* What a Redis would load, and we don't. */
static void tell_of_others(const struct server *server) {
    const struct config *config = &server->config;
    const char *dump = dump_name(server);
    bool is_state = own_files_have(dump);
    if (!is_state && exists(dump) && known_dumps_judge_strictly(dump) == DUMP_FOREIGN)
        tell_not_loaded(server, dump, "rename it to");
    const char *const logs[] = {CONFIG_STRING(config, APPENDDIRNAME),
                                CONFIG_STRING(config, APPENDFILENAME)};
    for (size_t i = 0; i < COUNT_OF(logs); i++)
        if (exists(logs[i]))
            tell_not_loaded(server, logs[i],
                            "load it with redis-server, run SAVE, rename that dump to");
}

bool restore_judge(const struct server *server, bool *begins_anew, struct buffer *error) {
    const struct identity *identity = &server->identity;
    *begins_anew = false;
    if (!identity_is_founded(identity)) return true;
    if (!restore_is_wanted(server)) {
        restore_finish(server); /* if the last start could not */
        tell_of_others(server);
        return true;
    }
    uint32_t members = identity_known(identity).count;
    *begins_anew = members == 1;
    if (*begins_anew) return true;
    buffer_append_format(
        error,
        "%s/" RESTORE_NAME
        " can't be loaded on one of the %u nodes of a cluster: move it away, or bootstrap a new "
        "cluster with this file as dump.rdb in the empty data directory of one node",
        server->directory, members);
    return false;
}

/* --- making room --------------------------------------------------------------------------------
 */

/* `node` may be this start's own already, if a founding was interrupted. */
static bool is_of_former_node(const struct server *server, const char *name) {
    if (strcmp(name, "node") != 0)
        return own_files_are_state(name) || strcmp(name, dump_name(server)) == 0 ||
               strcmp(name, RESTORE_UNDER_WAY) == 0;
    struct identity former;
    return identity_load(&former) != ERROR_NONE ||
           memcmp(former.node, server->identity.node, sizeof(former.node)) != 0;
}

/* "before-restore-1", or the next that is free. */
static bool give_free_name(const char *name, const char *head, const char *tail,
                           char free_name[NAME_SIZE]) {
    unsigned number = 1;
    do
        snprintf(free_name, NAME_SIZE, "%s-%u%s", head, number++, tail);
    while (exists(free_name));
    return rename(name, free_name) == 0 && known_dumps_sync_names();
}

static bool put_aside(const struct server *server) {
    unsigned count;
    char name[NAME_SIZE];
    if (mkdir(FOLDER_UNDER_WAY, 0700) != 0) return false;
    if (!move_all(server, ".", FOLDER_UNDER_WAY, is_of_former_node, &count)) return false;
    if (count == 0) return rmdir(FOLDER_UNDER_WAY) == 0;
    if (!known_dumps_sync_names()) return false;
    if (!give_free_name(FOLDER_UNDER_WAY, FOLDER, "", name)) return false;
    log_line(
        &server->log, LOG_LEVEL_WARNING,
        "The previous data of this node was moved to %s/%s: remove it when you no longer need it",
        server->directory, name);
    return true;
}

bool restore_make_room(const struct server *server, struct buffer *error) {
    if (put_aside(server) && rename(RESTORE_NAME, RESTORE_UNDER_WAY) == 0 &&
        known_dumps_sync_names())
        return true;
    (void)fail(server, "move the current data aside for " RESTORE_NAME, error);
    return false; /* The next start takes back what was moved. */
}

void restore_finish(const struct server *server) {
    char name[NAME_SIZE];
    const char *dump = dump_name(server);
    if (!exists(RESTORE_UNDER_WAY)) return;
    bool is_free = dump[0] != '\0' && !own_files_have(dump) && !exists(dump);
    if (!is_free)
        (void)give_free_name(RESTORE_UNDER_WAY, "restored", ".rdb", name);
    else if (rename(RESTORE_UNDER_WAY, dump) == 0)
        known_dumps_note_taken(dump);
}
