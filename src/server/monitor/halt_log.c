/* halt_log.c: see halt_log.h. */
#include "src/server/monitor/halt_log.h"

#include "base/hash.h"
#include "storages/core/acl/users.h"

enum {
    NAME_BYTES_MAX = 64,
    /* The other nodes halt within seconds: until then, what this one waits for is no news. */
    LOG_AGAIN_US = 1000 * 1000,
};

static const char *const kind_names[HALT_KINDS] = {
    [HALT_NONE] = "none",
    [HALT_PENDING] = "never-applied",
    [HALT_PROMISED] = "never-applied",
    [HALT_UNSURE] = "may-have-applied",
    [HALT_COMPLETED] = "applied-before",
    [HALT_DIVERGED] = "diverged",
};

static void append_name(struct bytes name, struct buffer *out) {
    for (size_t i = 0; i < name.size && i < NAME_BYTES_MAX; i++)
        buffer_append_byte(out, name.data[i] > ' ' && name.data[i] <= '~' ? name.data[i] : '?');
}

void halt_describe_command(const struct server *server, const char *kind, struct bytes name,
                           uint32_t user, struct buffer *out) {
    buffer_append_format(out, "%s '", kind);
    append_name(name, out);
    buffer_append_format(out, "' of ");
    if (user >= USER_OPERATOR) {
        buffer_append_format(out, user == USER_OPERATOR ? "the admin socket" : "the server itself");
        return;
    }
    buffer_append_format(out, "user '");
    append_name(storages_user_name(replica_storages(server->replica), user), out);
    buffer_append_byte(out, '\'');
}

static void append_command(const struct server *server, const char *name, uint32_t user,
                           struct buffer *out) {
    halt_describe_command(server, "command", bytes_of_text(name == NULL ? "?" : name), user, out);
}

static void append_remedy(const struct server *server, const struct halt_status *status,
                          struct buffer *out) {
    unsigned long long index = status->position.index;
    bool is_own = status->node == server->identity.id;
    switch (status->wait) {
    case HALT_WAITS_FOR_DECISION:
        buffer_append_format(out, "No node has applied it: the leader skips it automatically");
        break;
    case HALT_WAITS_FOR_SNAPSHOT:
        buffer_append_format(out, "Node %u got past it: this node continues from its snapshot",
                             status->node);
        break;
    case HALT_SOURCE_FAILS:
        buffer_append_format(out,
                             "Node %u got past it, but cannot write the snapshot that this node "
                             "needs. Give that node more memory or disk space: RAFT SNAPSHOT there "
                             "returns the error",
                             status->node);
        break;
    case HALT_WAITS_FOR_PROMISE:
        buffer_append_format(out, "It is skipped automatically when every member has halted there");
        if (!is_own) buffer_append_format(out, "; node %u has not yet", status->node);
        break;
    case HALT_WAITS_FOR_MEMBER:
        buffer_append_format(out,
                             "It is skipped automatically when every member has halted there; "
                             "waiting for node %u. Only if that node is lost permanently, run RAFT "
                             "SKIP %llu FORCE, which may lose an acknowledged write",
                             status->node, index);
        break;
    case HALT_MEMBER_IS_UNSURE:
        buffer_append_format(
            out,
            "Node %u may have applied it before a reboot, a repair, an upgrade or a forced skip. "
            "Remove the cause "
            "and run RAFT RETRY %llu, or run RAFT SKIP %llu FORCE, which may lose an acknowledged "
            "write",
            status->node, index, index);
        break;
    case HALT_MEMBER_COMPLETED:
        buffer_append_format(
            out,
            "Node %u applied it earlier, so it may be acknowledged and is never "
            "skipped. That node tries it again by itself. If it crashes again, "
            "restart %s node with more memory, or with the version that applied it",
            status->node, is_own ? "this" : "that");
        break;
    case HALT_TOO_MANY_SKIPS:
        buffer_append_format(out,
                             "%d commands were skipped without a successful write between them. "
                             "Stop the client, then run RAFT SKIP %llu or RAFT RETRY %llu",
                             HALT_AUTOMATIC_SKIPS_MAX, index, index);
        break;
    case HALT_NO_SOURCE:
        buffer_append_format(out, "It discards that state when a node with a correct one is "
                                  "reachable. If there is none, restart this node");
        break;
    }
}

void halt_describe(const struct server *server, struct buffer *out) {
    struct halt_status status = replica_halt_status(server->replica);
    if (status.kind == HALT_NONE) return;
    buffer_append_format(out, "Halted at index %llu, record %u: ",
                         (unsigned long long)status.position.index, status.position.record);
    if (status.kind == HALT_DIVERGED) {
        buffer_append_format(out, "this node's state includes a command that the cluster skipped");
    } else {
        append_command(server, status.command, status.user, out);
        buffer_append_format(out, " crashed this node %d times", HALT_AFTER_CRASHES);
    }
    buffer_append_format(out, ". ");
    append_remedy(server, &status, out);
}

static void log_skip(const struct server *server, const struct skip *skip) {
    static const char *const reasons[] = {[SKIP_AUTOMATIC] = "automatically",
                                          [SKIP_REQUESTED] = "by RAFT SKIP",
                                          [SKIP_FORCED] = "by RAFT SKIP FORCE"};
    struct buffer text = {0};
    append_command(server, replica_command_name(server->replica, skip->command), skip->user, &text);
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Skipped index %llu, record %u: %.*s crashed the node that applied it. Decided %s at "
             "index %llu",
             (unsigned long long)skip->position.index, skip->position.record, (int)text.size,
             text.data, reasons[skip->kind], (unsigned long long)skip->decided_index);
    buffer_clear(&text);
}

static void log_halt(struct halt_log *logged, struct server *server) {
    uint64_t now_us = clock_us();
    if (logged->hash != 0 && now_us - logged->checked_us < LOG_AGAIN_US) return;
    struct buffer text = {0};
    halt_describe(server, &text);
    uint64_t hash = hash_bytes(buffer_bytes(&text), 0) | 1;
    if (hash != logged->hash)
        log_line(&server->log, LOG_LEVEL_WARNING, "%.*s", (int)text.size, text.data);
    logged->hash = hash;
    logged->checked_us = now_us;
    buffer_clear(&text);
}

static void log_rollback(struct halt_log *logged, struct server *server) {
    uint64_t rollbacks = replica_statistics(server->replica)->rollbacks;
    if (rollbacks > logged->rollbacks) {
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Rolling back a script or transaction that a limit has stopped: commands wait "
                 "until the data is reloaded");
        logged->rollback_us = server->turn_began_us;
    }
    logged->rollbacks = rollbacks;
    if (logged->rollback_us == 0 || replica_is_unloaded(server->replica)) return;
    log_line(&server->log, LOG_LEVEL_NOTICE, "The rollback has ended after %llu ms",
             (unsigned long long)(server->turn_began_us - logged->rollback_us) / 1000);
    logged->rollback_us = 0;
}

void halt_log_update(struct halt_log *logged, struct server *server) {
    struct skip skip;
    if (UNLIKELY(replica_skips_were_corrupt(server->replica)))
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "%s/" SKIPS_NAME " is corrupt: it is rebuilt from the log", server->directory);
    log_rollback(logged, server);
    while (replica_next_skip(server->replica, &skip))
        log_skip(server, &skip);
    if (UNLIKELY(replica_is_halted(server->replica))) {
        log_halt(logged, server);
    } else if (UNLIKELY(logged->hash != 0)) {
        logged->hash = 0;
        log_line(&server->log, LOG_LEVEL_NOTICE, "No longer halted: this node applies its log");
    }
}

void halt_print_info(const struct server *server, struct buffer *out) {
    struct halt_status status = replica_halt_status(server->replica);
    const struct skips *skips = replica_skips(server->replica);
    uint64_t last_skipped = 0;
    for (uint32_t i = 0; i < skips->count; i++)
        if (skip_omits_command(&skips->at[i]) && skips->at[i].position.index > last_skipped)
            last_skipped = skips->at[i].position.index;
    buffer_append_format(out,
                         "raft_halt:%s\r\nraft_halt_index:%llu\r\nraft_halt_command:%s\r\n"
                         "raft_last_skipped_index:%llu\r\n",
                         kind_names[status.kind], (unsigned long long)status.position.index,
                         status.command == NULL ? "" : status.command,
                         (unsigned long long)last_skipped);
}
