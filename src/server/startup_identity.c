/* startup_identity.c: see startup_identity.h. */
#include "src/server/startup_identity.h"
#include "src/server/config/secret_files.h"

#include "src/server/acl/auth_cache.h"
#include "src/server/cluster/cluster.h"
#include "src/server/control/startup_driver.h"
#include "src/server/control/witness.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/file_access.h"
#include "src/server/persistence/aof_import.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/persistence/data_rescue.h"
#include "src/server/persistence/former_role.h"
#include "src/server/persistence/import.h"
#include "src/server/persistence/last_run.h"
#include "src/server/persistence/recovery_files.h"
#include "src/server/persistence/restore.h"

static void draw_identity(struct server *server) {
    struct identity *identity = &server->identity;
    memset(identity, 0, sizeof(*identity));
    entropy_fill(identity->node, sizeof(identity->node));
    identity->phase = IDENTITY_EMPTY;
}

static void found_alone(struct server *server) {
    struct identity *identity = &server->identity;
    entropy_fill(identity->cluster, sizeof(identity->cluster));
    identity->phase = IDENTITY_FOUNDED;
    identity->id = 1;
    identity->member_count = 1;
    struct identity_member *member = &identity->members[0];
    member->id = 1;
    member->port = (uint16_t)config_own_port(&server->config);
    strcpy(member->host, "127.0.0.1");
    memcpy(member->uuid, identity->node, sizeof(member->uuid));
    server->founded_now = true;
}

static bool refuse_directory(const struct server *server, enum error error, struct buffer *text) {
    static const struct {
        enum error error;
        const char *what;
    } reasons[] = {
        {ERROR_VERSION,
         "was written by a newer version of Hamok: start that version, or choose another --dir"},
        {ERROR_CHECKSUM,
         "is corrupt: restore the data directory from a backup, or choose another --dir"},
        {ERROR_TRUNCATED,
         "is corrupt: restore the data directory from a backup, or choose another --dir"},
        {ERROR_MALFORMED, "is not a Hamok identity file: choose another --dir"},
        {ERROR_DISK_FULL, "can't be written: free disk space"},
    };
    for (size_t i = 0; i < COUNT_OF(reasons); i++) {
        if (reasons[i].error != error) continue;
        buffer_append_format(text, "%s/node %s", server->directory, reasons[i].what);
        return false;
    }
    buffer_append_format(text, "%s/node can't be used: %s", server->directory,
                         node_file_error("node", "repair the disk, or choose another --dir").text);
    return false;
}

/* What the directory's log and snapshot need, this process has to speak. */
static bool speaks_level(const struct server *server, struct buffer *error) {
    uint32_t level = server->identity.level;
    long long spoken = CONFIG_NUMBER(&server->config, RAFT_PEER_PROTOCOL);
    if (level > LEVEL_NEWEST) return refuse_directory(server, ERROR_VERSION, error);
    if (level <= spoken) return true;
    buffer_append_format(error,
                         "%s already uses peer protocol version %u, but raft-peer-protocol is "
                         "%lld: a downgrade is not possible, so remove that directive",
                         server->directory, level, spoken);
    return false;
}

/* Earlier releases ignored requirepass beside an aclfile. Applying it now would lock out the
 * clients that send no password, so the operator has to choose. */
static bool check_ignored_password(const struct server *server, struct buffer *error) {
    const char *file = CONFIG_STRING(&server->config, ACLFILE);
    const struct log_arguments *users = startup_driver_stored_users(server);
    for (uint32_t i = 0; i < users->count; i++)
        if (bytes_equal(user_line_name(users->args[i]), BYTES("default"))) return true;
    if (file[0] == '\0' || config_is_witness(&server->config) ||
        !auth_cache_has_ignored_password(server))
        return true;
    buffer_append_format(error,
                         "requirepass has had no effect beside aclfile, so clients need no "
                         "password: to require it, add 'user default on >PASSWORD ~* &* +@all' to "
                         "%s. To allow clients without one, remove requirepass",
                         file);
    return false;
}

static bool keeps_secrets(const struct server *server, struct buffer *error) {
    uint32_t level = server->identity.level;
    bool has_peers = identity_known(&server->identity).count > 1 ||
                     CONFIG_IS_ON(&server->config, CLUSTER_ENABLED);
    return level == 0 || level >= LEVEL_OF_SECRET_RULE ||
           last_run_release() >= LEVEL_OF_SECRET_RULE ||
           (secret_files_check_upgrade(&server->config, has_peers, error) &&
            check_ignored_password(server, error));
}

/* A node without data that is told its peers was set up for Hamok, whatever else is left here. */
static bool check_former_role(const struct server *server, struct buffer *error) {
    if (import_is_wanted(server))
        return former_role_check_cluster(server, import_name(server), error);
    return cluster_is_wanted(server) || former_role_check_cluster(server, NULL, error);
}

/* An empty member that knows no other would serve alone, and admit the next one that is wiped. A
 * node that does not authenticate peers can have none on other machines. */
static bool check_can_rejoin(const struct server *server, struct buffer *error) {
    if (!CONFIG_IS_ON(&server->config, RAFT_REPLACE_LOST) || !server_guards_peers(server) ||
        CONFIG_STRING(&server->config, CLUSTER)[0] != '\0' || cluster_is_joining(server))
        return true;
    buffer_append_format(error,
                         "%s is empty, and raft-replace-lost needs a member's address to rejoin: "
                         "add --cluster or --join. For a new cluster, list only this node",
                         server->directory);
    return false;
}

/* The plan is stored first, so that it survives a crash. */
static bool bootstrap_alone(struct server *server, struct buffer *error) {
    found_alone(server);
    return bootstrap_store(server, &server->identity, bootstrap_own_plan(server), error);
}

static bool finish_recovery(const struct server *server, struct buffer *error) {
    char kept[FILE_PATH_SIZE];
    (void)recovery_files_discard();
    if (!recovery_files_are_pending()) return true;
    if (!recovery_files_finish(kept)) {
        buffer_append_format(error, "can't complete an interrupted --recover in %s: %s",
                             server->directory,
                             node_file_error(RECOVERY_COMMITTED, "repair the disk").text);
        return false;
    }
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Completed an interrupted --recover: the old files are in %s/%s", server->directory,
             kept);
    return true;
}

/* Every start is that of a new node. As in Redis without appendonly, it loads only the dump. */
static bool open_in_memory(struct server *server, struct buffer *error) {
    last_run_open(server);
    draw_identity(server);
    return import_is_wanted(server) || bootstrap_alone(server, error);
}

bool startup_open_identity(struct server *server, struct buffer *error) {
    if (config_is_memory_only(&server->config)) return open_in_memory(server, error);
    if (!finish_recovery(server, error) || !restore_mend(server, error)) return false;
    if (!data_rescue_allows_start(server, error)) return false;
    enum error wrong = identity_load(&server->identity);
    if (wrong != ERROR_NONE && wrong != ERROR_NOT_FOUND)
        return refuse_directory(server, wrong, error);
    if (wrong == ERROR_NONE && !speaks_level(server, error)) return false;
    if (wrong == ERROR_NONE && !keeps_secrets(server, error)) return false;
    if (wrong == ERROR_NONE && !own_files_check_records(server->directory, error)) return false;
    last_run_open(server);
    if (wrong == ERROR_NONE && !last_run_check_instance(server, error)) return false;
    bool begins_anew = false;
    /* A dump that is about to be read is judged there. */
    bool is_read = !restore_is_wanted(server) && import_is_missing(server);
    if (wrong == ERROR_NONE && !is_read && !restore_judge(server, &begins_anew, error))
        return false;
    bool is_new = !identity_is_founded(&server->identity);
    bool has_nothing = is_new || begins_anew || import_is_missing(server);
    if (has_nothing && !restore_is_pending(server) && !aof_import_choose(server, error))
        return false;
    if (!witness_check_directory(server, error)) return false;
    if (wrong == ERROR_NOT_FOUND || begins_anew) {
        draw_identity(server);
        if (!cluster_check(server, error)) return false;
        if (!begins_anew && !check_former_role(server, error)) return false;
        if (import_is_wanted(server)) return true; /* It is nobody's until that is read. */
        if (!begins_anew && !check_can_rejoin(server, error)) return false;
        if (!bootstrap_store(server, &server->identity, NULL, error)) return false;
        if (!cluster_is_wanted(server) && !bootstrap_alone(server, error)) return false;
        wrong = identity_store(&server->identity);
    }
    struct identity *identity = &server->identity;
    bool brings = wrong == ERROR_NONE && import_is_wanted(server);
    if (identity->phase == IDENTITY_EMPTY && !brings) identity->initial = 0; /* not any more */
    return wrong == ERROR_NONE || refuse_directory(server, wrong, error);
}

bool startup_read_identity(struct server *server, struct buffer *error) {
    bool begins_anew = restore_is_pending(server);
    enum error wrong =
        config_is_memory_only(&server->config) ? ERROR_NOT_FOUND : identity_load(&server->identity);
    if (wrong != ERROR_NONE && wrong != ERROR_NOT_FOUND)
        return refuse_directory(server, wrong, error);
    if (wrong == ERROR_NONE && !speaks_level(server, error)) return false;
    if (wrong == ERROR_NONE && !keeps_secrets(server, error)) return false;
    if (!witness_check_directory(server, error)) return false;
    if (wrong == ERROR_NONE && !(begins_anew && identity_known(&server->identity).count == 1))
        return true;
    draw_identity(server);
    if (!cluster_is_wanted(server)) found_alone(server);
    return true;
}

/* The dump is read. What it holds may be that of a founding that was interrupted. */
static bool settle_identity(struct server *server, struct buffer *error) {
    struct identity *identity = &server->identity;
    uint64_t digest = import_digest(server->import);
    if (identity->phase != IDENTITY_EMPTY && identity->initial != digest) {
        buffer_append_format(error,
                             "%s/%s is not the file that the cluster was bootstrapped from: "
                             "restore the original, or move this one away",
                             server->directory, import_name(server));
        return false;
    }
    if (identity->phase != IDENTITY_EMPTY) return true;
    if (config_is_memory_only(&server->config)) return bootstrap_alone(server, error);
    identity->initial = digest;
    if (!cluster_is_wanted(server) && !bootstrap_alone(server, error)) return false;
    enum error wrong = identity_store(identity);
    return wrong == ERROR_NONE || refuse_directory(server, wrong, error);
}

bool startup_import_data(struct server *server, struct buffer *error) {
    if (!import_is_wanted(server)) return true;
    if (cluster_is_joining(server)) {
        buffer_append_format(error,
                             "%s contains %s, but a joining node receives its data from the "
                             "cluster: move it away, or choose another --dir",
                             server->directory, import_name(server));
        return false;
    }
    if (!import_read(server, error)) return false;
    return server->stopping || settle_identity(server, error);
}

/* There is a cluster: what this node brought becomes its first snapshot. */
bool startup_begin_with_data(struct server *server, struct buffer *error) {
    bool good = true;
    if (import_digest(server->import) != 0 && import_is_missing(server))
        good = import_write(server, error);
    import_destroy(server->import);
    server->import = NULL;
    return good;
}
