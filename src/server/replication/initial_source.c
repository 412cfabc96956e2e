/* initial_source.c: see initial_source.h. */
#include "src/server/replication/initial_source.h"

#include "src/server/acl/log_arguments.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/persistence/last_run.h"
#include "src/server/replication/member_address.h"
#include "src/server/replication/source.h"
#include "storages/snapshot/source_commands.h"

enum { RETRY_US = 200 * 1000 };

static const char *directive(const struct server *server) {
    return CONFIG_STRING(&server->config, REPLICAOF);
}

static void log_ignored(struct server *server) {
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "The directive replicaof applies only at bootstrap or after an edit, and is ignored: "
             "use the command REPLICAOF to change the source");
}

void initial_source_begin(struct server *server) {
    bool is_given = directive(server)[0] != '\0';
    bool is_edited = strcmp(directive(server), last_run_source(server)) != 0;
    if (is_edited) server->source_edit = SOURCE_EDIT_PENDING;
    server->initial_source_waits =
        is_edited || (is_given && (server->founded_now || server->plan != NULL));
    if (is_given && !server->initial_source_waits) log_ignored(server);
}

void initial_source_refresh(struct server *server) {
    if (server->initial_source_waits || !server->has_served) return;
    const struct source_state *source = server_source(server);
    struct buffer address = {0};
    if (source_is_followed(source))
        buffer_append_format(&address, "%s %u", source->host, source->port);
    config_set_source(&server->config, buffer_bytes(&address));
    buffer_clear(&address);
}

/* A removal is not recorded, so the line is no edit if a chart restores the file after a cut-over.
 * Another value than the one written comes from an included file, and may be an edit. */
void initial_source_note_rewrite(struct server *server, const struct config *reloaded) {
    if (server->has_served && !server->initial_source_waits && directive(server)[0] != '\0' &&
        config_is_equal(&server->config, reloaded, CONFIG_REPLICAOF_ROW))
        last_run_note_source(server);
}

static bool is_open(const struct server *server) {
    return server->initial_source_waits;
}

/* An empty value gives NO ONE. */
static void split_value(const char *value, struct bytes words[2]) {
    const char *space = strchr(value, ' ');
    words[0] = space == NULL ? BYTES("no") : bytes_of(value, (size_t)(space - value));
    words[1] = space == NULL ? BYTES("one") : bytes_of_text(space + 1);
}

static bool parse_address(const char *value, struct source_address *address) {
    struct bytes words[2];
    struct source_request request;
    split_value(value, words);
    if (source_parse_request(words, COUNT_OF(words), &request) != NULL || request.is_no_one)
        return false;
    *address = request.address;
    return true;
}

static bool follows(const struct server *server, const char *value) {
    struct source_address address;
    return parse_address(value, &address) && source_has_address(server_source(server), address);
}

/* The source may start later than this node, so a silent address is checked until it answers or
 * turns out to be a member's. */
static bool is_address_in_doubt(struct server *server) {
    struct source_address address;
    if (server->source_is_checked || !parse_address(directive(server), &address)) return false;
    if (clock_us() < server->source_check_us) return true;
    enum address_owner owner = member_address_check(server, address, &server->source_check);
    if (owner == ADDRESS_IS_SILENT && server->source_check_us == 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The directive replicaof waits, because its address does not answer and may "
                 "belong to a member that is down: start that server, or remove the directive");
    if (owner == ADDRESS_IS_SILENT) server->source_check_us = clock_us() + RETRY_US;
    server->source_is_checked = owner == ADDRESS_OF_MEMBER || owner == ADDRESS_OF_OTHER;
    return !server->source_is_checked;
}

static enum proposal_need tend(struct server *server) {
    bool is_possible = replica_serves(server->replica) &&
                       server->source_edit != SOURCE_EDIT_REFUSED &&
                       storages_level(replica_storages(server->replica)) >= LEVEL_OF_REPLICATION;
    return is_possible && !is_address_in_doubt(server) ? PROPOSAL_WANTED : PROPOSAL_NOT_NOW;
}

/* Removing the line does not undo a later REPLICAOF command. */
static bool has_effect(const struct server *server) {
    struct source_address address;
    if (directive(server)[0] == '\0') return follows(server, last_run_source(server));
    return !parse_address(directive(server), &address) ||
           member_address_owner(server, address) != ADDRESS_OF_MEMBER;
}

static void close_edit(struct server *server) {
    last_run_note_source(server);
    server->source_edit = SOURCE_EDIT_NONE;
    server->initial_source_waits = false;
}

static bool prepare(struct server *server, struct log_arguments *arguments) {
    bool is_edit = server->source_edit == SOURCE_EDIT_PENDING;
    if (!has_effect(server)) {
        if (is_edit) close_edit(server);
        server->initial_source_waits = false;
        return false;
    }
    struct bytes args[4] = {BYTES("raft"), BYTES("replicaof")};
    split_value(directive(server), args + 2);
    log_arguments_add_all(arguments, args, COUNT_OF(args));
    if (!is_edit) log_arguments_add(arguments, BYTES("initial"));
    if (bootstrap_keeps_modules(server)) log_arguments_add(arguments, BYTES(SOURCE_KEEP_MODULES));
    return true;
}

/* At bootstrap, the command replies OK without an effect if the cluster has had a source before.
 * That happens when a crash leaves the file `bootstrap` behind, which is removed in the background.
 */
static void accept_directive(struct server *server) {
    server->initial_source_waits = false;
    if (server->source_edit == SOURCE_EDIT_PENDING) {
        close_edit(server);
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The directive replicaof was edited: applied REPLICAOF %s",
                 directive(server)[0] == '\0' ? "NO ONE" : directive(server));
    } else if (!follows(server, directive(server))) {
        log_ignored(server);
    }
}

/* Another member may have applied the same edit, and the cut-over has happened since. */
static bool is_edit_outdated(const struct server *server) {
    const struct source_state *source = server_source(server);
    return identity_known(&server->identity).count > 1 && source->generation > 0 &&
           !source_is_followed(source);
}

static void refuse_directive(struct server *server, struct bytes reason) {
    if (server->source_edit == SOURCE_EDIT_PENDING && is_edit_outdated(server)) {
        close_edit(server);
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The directive replicaof is ignored: the cluster has made its cut-over, and "
                 "accepts writes");
    } else if (server->source_edit == SOURCE_EDIT_PENDING) {
        server->source_edit = SOURCE_EDIT_REFUSED;
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Exiting, because the edit of replicaof can't be applied. Undo it to start this "
                 "node. Reason: %.*s",
                 (int)reason.size, reason.data);
    } else {
        server->initial_source_waits = false;
        log_line(&server->log, LOG_LEVEL_WARNING, "The directive replicaof is ignored: %.*s",
                 (int)reason.size, reason.data);
    }
}

static void done(struct server *server, struct bytes reply) {
    if (reply.data[0] == '+')
        accept_directive(server);
    else if (bytes_equal(bytes_slice(reply, 0, 5), BYTES("-ERR ")))
        refuse_directive(server, bytes_slice(reply, 5, SIZE_MAX));
}

/* A write that reached the log first would make the cluster refuse the directive. */
static bool holds(const struct server *server, const struct command *command) {
    (void)server;
    return (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0;
}

const struct startup_proposal initial_source_proposal = {
    .is_open = is_open,
    .tend = tend,
    .prepare = prepare,
    .done = done,
    .retry_us = RETRY_US,
    .holds = holds,
};
