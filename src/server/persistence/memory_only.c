/* memory_only.c: see memory_only.h. */
#include "src/server/persistence/memory_only.h"

#include <string.h>

#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"

bool memory_only_conflicts_with(const struct config *config, enum config_id id) {
    if (id == CONFIG_APPENDONLY_ROW)
        return CONFIG_IS_GIVEN(config, APPENDONLY) && CONFIG_IS_ON(config, APPENDONLY);
    bool needs_log = id == CONFIG_CLUSTER_ROW || id == CONFIG_JOIN_ROW ||
                     id == CONFIG_CLUSTER_ENABLED_ROW || id == CONFIG_RAFT_ROLE_ROW ||
                     id == CONFIG_RAFT_HISTORY_ROW;
    return needs_log && !config_is_standard(config, id);
}

/* The first directive that needs the log, or CONFIG_ROW_COUNT. */
static enum config_id find_conflict(const struct config *config) {
    enum config_id id = 0;
    while (id < CONFIG_ROW_COUNT && !memory_only_conflicts_with(config, id))
        id++;
    return id;
}

static bool saves_nothing(const struct config *config) {
    return CONFIG_IS_GIVEN(config, SAVE) && CONFIG_STRING(config, SAVE)[0] == '\0';
}

/* Whether the configuration is that of a single node, and does not choose the mode. A secret for
 * peers and raft-replace-lost have a purpose only in a cluster. */
static bool is_undecided(const struct config *config) {
    return !CONFIG_IS_GIVEN(config, RAFT_LOG) && find_conflict(config) == CONFIG_ROW_COUNT &&
           config_is_standard(config, CONFIG_RAFT_SECRET_ROW) &&
           config_is_standard(config, CONFIG_RAFT_SECRET_FILE_ROW) &&
           !CONFIG_IS_ON(config, RAFT_REPLACE_LOST);
}

static bool has_durable_node(void) {
    return own_files_have_node() || own_files_have_orphans();
}

bool memory_only_check_config(const struct config *config, struct buffer *error) {
    enum config_id id = find_conflict(config);
    if (!config_is_memory_only(config) || id == CONFIG_ROW_COUNT) return true;
    buffer_append_format(error, "raft-log no can't be combined with %s ", config_rows[id].name);
    config_print(config, id, error);
    buffer_append_format(error, ", which needs the Raft log: remove one of them");
    return false;
}

void memory_only_select(struct config *config) {
    if (saves_nothing(config) && !CONFIG_IS_ON(config, APPENDONLY) && is_undecided(config) &&
        !has_durable_node() && !file_exists(RESTORE_NAME) && !file_exists(RESTORE_UNDER_WAY))
        CONFIG_NUMBER(config, RAFT_LOG) = false;
    if (config_is_memory_only(config)) CONFIG_NUMBER(config, APPENDONLY) = false;
}

bool memory_only_check_directory(const struct server *server, struct buffer *error) {
    if (!has_durable_node()) return true;
    buffer_append_format(error,
                         "%s contains a durable node's files, which raft-log no would ignore: "
                         "start that node with raft-log yes and write access, or choose another "
                         "--dir",
                         server->directory);
    return false;
}

void memory_only_suggest(const struct config *config, struct buffer *error) {
    const char *name = "raft-log no";
    if (saves_nothing(config) && is_undecided(config) && !config_is_memory_only(config) &&
        memmem(error->data, error->size, name, strlen(name)) == NULL)
        buffer_append_format(error, MEMORY_ONLY_HINT " in a directory without a node's files");
}

static void warn_if_present(const struct server *server, const char *name) {
    if (file_exists(name))
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Ignoring %s: with raft-log no, only %s is loaded", name,
                 CONFIG_STRING(&server->config, DBFILENAME));
}

void memory_only_log(const struct server *server) {
    const struct config *config = &server->config;
    if (!config_is_memory_only(config)) {
        if (!CONFIG_IS_ON(config, APPENDONLY) && is_undecided(config))
            log_line(&server->log, saves_nothing(config) ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE,
                     "Every write is stored in %s despite appendonly no" MEMORY_ONLY_HINT
                     " in a directory without a node's files",
                     server->directory);
        return;
    }
    log_line(
        &server->log, LOG_LEVEL_WARNING,
        "Memory only, because of %s: data that was not saved is lost when this process ends",
        CONFIG_IS_GIVEN(config, RAFT_LOG)
            ? "raft-log no"
            : "raft-log no (implied by save \"\" and appendonly no, unless you set raft-log yes)");
    warn_if_present(server, CONFIG_STRING(config, APPENDDIRNAME));
    warn_if_present(server, CONFIG_STRING(config, APPENDFILENAME));
    if (strcmp(CONFIG_STRING(config, DBFILENAME), RESTORE_NAME) != 0)
        warn_if_present(server, RESTORE_NAME);
}
