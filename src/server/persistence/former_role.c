/* former_role.c: see former_role.h. */
#include "src/server/persistence/former_role.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/config/config_text.h"
#include "src/server/os/file_access.h"
#include "src/server/os/text_file.h"
#include "storages/core/keyspace/storages.h"
#include "storages/snapshot/rdb_read.h"
#include "storages/snapshot/source_commands.h"

#define CLUSTER_PAGE "docs/start/migrate-from-redis-cluster.md"
#define REPLICA_PAGE "docs/reference/replication.md#replace-a-replica"

/* --- a node of a Redis Cluster ---------------------------------------------------------------- */

/* A line of nodes.conf has these fields, and then the node's slots. Only masters have slots, and
 * "myself" is the first flag of the file's own node. */
enum { FIELD_FLAGS = 2, FIELD_SLOTS = 8 };

static bool names_other_master(struct bytes text) {
    struct config_words words = {0};
    struct bytes line, myself = BYTES("myself");
    bool is_found = false;
    while (!is_found && config_next_line(&text, &line))
        is_found = config_split(line, &words) && words.count > FIELD_SLOTS &&
                   !bytes_equal(bytes_slice(words.at[FIELD_FLAGS], 0, myself.size), myself);
    config_words_clear(&words);
    return is_found;
}

/* If the file cannot be read, the import fails and reports the reason. */
static bool may_be_backup(const char *name) {
    char head[1024];
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return true;
    ssize_t size = read(fd, head, sizeof(head));
    close(fd);
    if (size < 0) return true;
    struct storages *scratch = storages_create(1);
    struct rdb_reader *reader =
        rdb_reader_create(&(struct rdb_read_options){.storages = scratch, .mode = RDB_IMPORT});
    bool is_valid = rdb_reader_feed(reader, bytes_of(head, (size_t)size)) == ERROR_NONE;
    bool is_ours = is_valid && rdb_reader_is_ours(reader);
    rdb_reader_destroy(reader);
    storages_destroy(scratch);
    return is_ours;
}

bool former_role_check_cluster(const struct server *server, const char *data,
                               struct buffer *error) {
    const char *name = CONFIG_STRING(&server->config, CLUSTER_CONFIG_FILE);
    if (!CONFIG_IS_ON(&server->config, CLUSTER_ENABLED)) return true;
    if (data != NULL && data != server->redis_log && may_be_backup(data)) return true;
    struct buffer text = {0};
    bool is_read = text_file_read(name, &text);
    bool is_allowed = is_read ? !names_other_master(buffer_bytes(&text)) : errno == ENOENT;
    if (!is_allowed && !is_read)
        buffer_append_format(error,
                             "can't read %s, the cluster-config-file in %s, which may belong to a "
                             "Redis Cluster (see " CLUSTER_PAGE "): %s",
                             name, server->directory, file_error(name, "make it readable").text);
    else if (!is_allowed)
        buffer_append_format(
            error,
            "%s belongs to a node of a Redis Cluster, whose %s gives slots to "
            "another master: Hamok would claim all slots with only this node's "
            "keys. Start Redis again, and move the data as described in " CLUSTER_PAGE,
            server->directory, name);
    buffer_clear(&text);
    return is_allowed;
}

/* --- a replica -------------------------------------------------------------------------------- */

bool former_role_follow(const struct server *server, struct storages *storages,
                        struct buffer *error) {
    const char *address = CONFIG_STRING(&server->config, REPLICAOF);
    const char *space = strchr(address, ' ');
    if (space == NULL) return true; /* The directive is not set. */
    const struct bytes words[] = {bytes_of(address, (size_t)(space - address)),
                                  bytes_of_text(space + 1)};
    struct source_request request;
    if (source_parse_request(words, COUNT_OF(words), &request) != NULL) {
        buffer_append_format(error,
                             "%s has the data of a replica, but can't follow its primary: correct "
                             "the host in replicaof (see " REPLICA_PAGE ")",
                             server->directory);
        return false;
    }
    source_follow(storages, request.address, true);
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Continuing as a replica of %s: a full sync replaces the imported data, and writes "
             "are refused until the cut-over (see " REPLICA_PAGE ")",
             address);
    return true;
}
