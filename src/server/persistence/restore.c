/* restore.c: see restore.h. All of it happens before the loop serves anybody, and takes renames
 * only. */
#include "src/server/persistence/restore.h"

#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/persistence/aof_import.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/logged_changes.h"

#define FOLDER RESTORE_FOLDER
#define FOLDER_UNDER_WAY RESTORE_FOLDER_UNDER_WAY

static const char *dump_name(const struct server *server) {
    return CONFIG_STRING(&server->config, DBFILENAME);
}

/* Under that name this server itself would write, and read it again at each start. */
bool restore_is_wanted(const struct server *server) {
    return strcmp(dump_name(server), RESTORE_NAME) != 0 &&
           !config_is_memory_only(&server->config) && file_exists(RESTORE_NAME);
}

bool restore_is_pending(const struct server *server) {
    return restore_is_wanted(server) ||
           (!config_is_memory_only(&server->config) && file_exists(RESTORE_UNDER_WAY));
}

/* --- moving --------------------------------------------------------------------------------------
 */

static bool fail(const struct server *server, const char *what, struct buffer *error) {
    buffer_append_format(error, "can't %s in %s: %s", what, server->directory,
                         node_file_error(FOLDER_UNDER_WAY, "repair the disk").text);
    return false;
}

bool restore_mend(const struct server *server, struct buffer *error) {
    if (!file_exists(FOLDER_UNDER_WAY)) return true;
    bool done = file_move_all(FOLDER_UNDER_WAY, ".", (struct file_filter){0}) >= 0 &&
                rmdir(FOLDER_UNDER_WAY) == 0;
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

/* The dump, under the name that a stop may have given it. NULL if there is none. */
static const char *find_dump(const struct server *server, char outdated[static FILE_PATH_SIZE]) {
    const char *dump = dump_name(server);
    if (own_files_have(dump)) return NULL;
    if (file_exists(dump)) return dump;
    return known_dumps_name_outdated(dump, outdated) ? outdated : NULL;
}

void restore_describe_step(const struct server *server, struct buffer *text) {
    char outdated[FILE_PATH_SIZE];
    const char *dump = find_dump(server, outdated);
    if (dump == NULL) {
        buffer_append_format(text, "To restore a backup, copy it to");
    } else {
        buffer_append_format(text, "To restore %s/%s", server->directory, dump);
        append_time(text, dump);
        buffer_append_format(text, " without any later writes, rename it to");
    }
    buffer_append_format(
        text, " %s/" RESTORE_NAME " and restart; the current files are kept in a subdirectory",
        server->directory);
}

/* Whether this is a single node that never had a key. A client's password or feed counts too,
 * because a restore would drop it. */
static bool is_unused(const struct server *server) {
    return identity_known(&server->identity).count == 1 && server->identity.initial == 0 &&
           !CONFIG_IS_ON(&server->config, CLUSTER_ENABLED) &&
           !logged_changes_may_follow(server, 0, COMMAND_DENYOOM | COMMAND_SCRIPTED);
}

/* A file that is new since the last run is an error, and any other is a warning. */
static bool accept_unloaded(const struct server *server, const char *name, const char *way,
                            bool is_new, struct buffer *error) {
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
    if (is_new)
        buffer_append_format(error, "%.*s. To start with the current data, move it away",
                             (int)text.size, text.data);
    else
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    buffer_clear(&text);
    return !is_new;
}

/* What a Redis would load, and we don't. */
static bool check_unloaded_files(const struct server *server, bool is_new, struct buffer *error) {
    const struct config *config = &server->config;
    char outdated[FILE_PATH_SIZE];
    const char *dump = find_dump(server, outdated);
    bool is_foreign =
        is_new || (dump == dump_name(server) && known_dumps_judge_strictly(dump) == DUMP_FOREIGN);
    if (is_foreign && !accept_unloaded(server, dump, "rename it to", is_new, error)) return false;
    if (dump != NULL && !is_foreign && identity_known(&server->identity).count == 1)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Starting from the Raft log, and not from %s. To go back to that dump, for "
                 "example after a FLUSHALL, rename it to " RESTORE_NAME " and restart",
                 dump);
    if (aof_import_is_retired(server)) return true;
    const char *const logs[] = {CONFIG_STRING(config, APPENDDIRNAME),
                                CONFIG_STRING(config, APPENDFILENAME)};
    for (size_t i = 0; i < COUNT_OF(logs); i++)
        if (file_exists(logs[i]) &&
            !accept_unloaded(server, logs[i],
                             "load it with redis-server, run SAVE, rename that dump to",
                             last_run_has_new_aof(server), error))
            return false;
    return true;
}

bool restore_judge(const struct server *server, bool *begins_anew, struct buffer *error) {
    const struct identity *identity = &server->identity;
    *begins_anew = false;
    if (!identity_is_founded(identity)) return true;
    if (!restore_is_wanted(server)) {
        restore_finish(server); /* if the last start could not */
        const char *dump = dump_name(server);
        bool is_new = last_run_has_new_dump(server);
        if (!is_new || strcmp(dump, RESTORE_NAME) == 0 || !is_unused(server) ||
            !file_move(dump, RESTORE_NAME))
            return check_unloaded_files(server, is_new, error);
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Loading %s as " RESTORE_NAME ", because this node has never had a key", dump);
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
static bool is_of_former_node(const void *context, const char *name) {
    const struct server *server = context;
    char outdated[FILE_PATH_SIZE];
    (void)known_dumps_name_outdated(dump_name(server), outdated);
    if (strcmp(name, "node") != 0)
        return own_files_are_state(name) || strcmp(name, dump_name(server)) == 0 ||
               strcmp(name, outdated) == 0 || strcmp(name, RESTORE_UNDER_WAY) == 0;
    struct identity former;
    return identity_load(&former) != ERROR_NONE ||
           memcmp(former.node, server->identity.node, sizeof(former.node)) != 0;
}

static bool put_aside(const struct server *server) {
    char name[FILE_PATH_SIZE];
    if (mkdir(FOLDER_UNDER_WAY, 0700) != 0) return false;
    int count =
        file_move_all(".", FOLDER_UNDER_WAY, (struct file_filter){is_of_former_node, server});
    if (count < 0) return false;
    if (count == 0) return rmdir(FOLDER_UNDER_WAY) == 0;
    if (!file_give_free_name(FOLDER_UNDER_WAY, FOLDER, "", name)) return false;
    log_line(
        &server->log, LOG_LEVEL_WARNING,
        "The previous data of this node was moved to %s/%s: remove it when you no longer need it",
        server->directory, name);
    return true;
}

bool restore_make_room(const struct server *server, struct buffer *error) {
    if (put_aside(server) && file_move(RESTORE_NAME, RESTORE_UNDER_WAY)) return true;
    (void)fail(server, "move the current data aside for " RESTORE_NAME, error);
    return false; /* The next start takes back what was moved. */
}

void restore_finish(const struct server *server) {
    char name[FILE_PATH_SIZE];
    const char *dump = dump_name(server);
    if (!file_exists(RESTORE_UNDER_WAY)) return;
    bool is_free = dump[0] != '\0' && !own_files_have(dump) && !file_exists(dump);
    if (!is_free)
        (void)!file_give_free_name(RESTORE_UNDER_WAY, "restored", ".rdb", name);
    else if (file_move(RESTORE_UNDER_WAY, dump))
        known_dumps_note_taken(dump);
}
