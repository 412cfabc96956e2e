/* more_databases.c: see more_databases.h. */
#include "src/server/control/more_databases.h"

#include "base/number.h"
#include "src/server/acl/log_arguments.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/settings_commands.h"

void more_databases_init(struct server *server) {
    more_databases_want(server, CONFIG_NUMBER(&server->config, DATABASES));
}

void more_databases_want(struct server *server, int64_t wanted) {
    if (wanted > STORAGES_DATABASES_DEFAULT && wanted > server->databases_wanted)
        server->databases_wanted = wanted;
}

static bool is_open(const struct server *server) {
    return server->databases_wanted != 0;
}

static bool is_supported(struct server *server) {
    return storages_level(replica_storages(server->replica)) >=
           settings_level_of_databases(server->databases_wanted);
}

static enum proposal_need tend(struct server *server) {
    if (!replica_serves(server->replica)) return PROPOSAL_NOT_NOW;
    if (storages_settings(replica_storages(server->replica))->databases >= server->databases_wanted)
        server->databases_wanted = 0;
    return is_open(server) && is_supported(server) ? PROPOSAL_WANTED : PROPOSAL_NOT_NOW;
}

/* With NX the value can only rise, whatever other nodes propose meanwhile. */
static bool prepare(struct server *server, struct log_arguments *arguments) {
    char text[NUMBER_TEXT_MAX];
    const struct bytes args[] = {BYTES("raft"), BYTES("set"), BYTES("nx"), BYTES("databases"),
                                 bytes_of(text, number_print_i64(text, server->databases_wanted))};
    log_arguments_add_all(arguments, args, COUNT_OF(args));
    return true;
}

const struct startup_proposal more_databases_proposal = {
    .is_open = is_open,
    .tend = tend,
    .prepare = prepare,
    .retry_us = 1000L * 1000,
    .closes_gate = is_supported,
};
