/* initial_source.c: see initial_source.h. */
#include "src/server/replication/initial_source.h"

#include "src/server/acl/log_arguments.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/replication/source.h"
#include "storages/source/source_commands.h"

static void log_ignored(struct server *server) {
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "The directive replicaof applies only at bootstrap and is ignored: use the command "
             "REPLICAOF to change the source");
}

void initial_source_begin(struct server *server) {
    if (CONFIG_STRING(&server->config, REPLICAOF)[0] == '\0') return;
    server->initial_source_waits = server->founded_now || server->plan != NULL;
    if (!server->initial_source_waits) log_ignored(server);
}

static bool is_open(const struct server *server) {
    return server->initial_source_waits;
}

static enum proposal_need tend(struct server *server) {
    bool is_possible = replica_serves(server->replica) &&
                       storages_level(replica_storages(server->replica)) >= LEVEL_OF_REPLICATION;
    return is_possible ? PROPOSAL_WANTED : PROPOSAL_NOT_NOW;
}

static void split_directive(const struct server *server, struct bytes host_and_port[2]) {
    const char *address = CONFIG_STRING(&server->config, REPLICAOF);
    const char *space = strchr(address, ' ');
    CHECK(space != NULL); /* The directive's value is validated. */
    host_and_port[0] = bytes_of(address, (size_t)(space - address));
    host_and_port[1] = bytes_of_text(space + 1);
}

static bool prepare(struct server *server, struct log_arguments *arguments) {
    struct bytes words[2];
    split_directive(server, words);
    const struct bytes args[] = {BYTES("raft"), BYTES("replicaof"), words[0], words[1],
                                 BYTES("initial")};
    log_arguments_add_all(arguments, args, COUNT_OF(args));
    if (bootstrap_keeps_modules(server)) log_arguments_add(arguments, BYTES(SOURCE_KEEP_MODULES));
    return true;
}

static bool follows_directive(const struct server *server) {
    struct bytes words[2];
    struct source_request request;
    split_directive(server, words);
    return source_parse_request(words, COUNT_OF(words), &request) == NULL &&
           source_has_address(server_source(server), request.address);
}

/* The command replies OK without an effect if the cluster has had a source before. That happens
 * when a crash leaves the file `bootstrap` behind, which is removed in the background. */
static void done(struct server *server, struct bytes reply) {
    bool is_refused = bytes_equal(bytes_slice(reply, 0, 5), BYTES("-ERR "));
    if (is_refused)
        log_line(&server->log, LOG_LEVEL_WARNING, "The directive replicaof is ignored: %.*s",
                 (int)reply.size - 5, reply.data + 5);
    bool is_accepted = reply.data[0] == '+';
    if (is_accepted && !follows_directive(server)) log_ignored(server);
    server->initial_source_waits = !is_refused && !is_accepted;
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
    .retry_us = 200L * 1000,
    .holds = holds,
};
