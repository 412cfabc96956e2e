/* memory_only.c: see memory_only.h. */
#include "src/server/persistence/memory_only.h"

#include <unistd.h>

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

static bool has_both_flags(const struct config *config) {
    return CONFIG_IS_GIVEN(config, SAVE) && CONFIG_STRING(config, SAVE)[0] == '\0' &&
           !CONFIG_IS_ON(config, APPENDONLY);
}

static bool is_implied(const struct config *config) {
    return has_both_flags(config) && !config->has_file &&
           config->values[CONFIG_SAVE_ROW].is_argument &&
           config->values[CONFIG_APPENDONLY_ROW].is_argument && !CONFIG_IS_GIVEN(config, DIR) &&
           !CONFIG_IS_GIVEN(config, RAFT_LOG) && access(".", R_OK | X_OK) == 0 &&
           access(".", W_OK) != 0;
}

static const char *selector(const struct config *config) {
    return CONFIG_IS_GIVEN(config, RAFT_LOG)
               ? "raft-log no"
               : "raft-log no (implied by --save \"\" --appendonly no in a read-only directory)";
}

static bool refuse(const struct config *config, enum config_id id, struct buffer *error) {
    buffer_append_format(error, "%s can't be combined with %s ", selector(config),
                         config_rows[id].name);
    config_print(config, id, error);
    buffer_append_format(error, ", which needs the Raft log: remove one of them");
    return false;
}

bool memory_only_select(struct config *config, struct buffer *error) {
    if (is_implied(config)) CONFIG_NUMBER(config, RAFT_LOG) = false;
    if (!config_is_memory_only(config)) return true;
    for (enum config_id id = 0; id < CONFIG_ROW_COUNT; id++)
        if (memory_only_conflicts_with(config, id)) return refuse(config, id, error);
    CONFIG_NUMBER(config, APPENDONLY) = false;
    return true;
}

bool memory_only_check_directory(const struct server *server, struct buffer *error) {
    if (!own_files_have_node() && !own_files_have_orphans()) return true;
    buffer_append_format(error,
                         "%s contains a durable node's files, which %s would ignore: start that "
                         "node with raft-log yes and write access, or choose another --dir",
                         server->directory, selector(&server->config));
    return false;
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
        if (has_both_flags(config) && !CONFIG_IS_GIVEN(config, RAFT_LOG))
            log_line(
                &server->log, LOG_LEVEL_WARNING,
                "Every write is stored in %s despite save \"\" and appendonly no. For a single "
                "node that writes no files, set raft-log no",
                server->directory);
        return;
    }
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Memory only, because of %s: data that was not saved is lost when this process ends",
             selector(config));
    warn_if_present(server, CONFIG_STRING(config, APPENDDIRNAME));
    warn_if_present(server, CONFIG_STRING(config, APPENDFILENAME));
    if (strcmp(CONFIG_STRING(config, DBFILENAME), RESTORE_NAME) != 0)
        warn_if_present(server, RESTORE_NAME);
}
