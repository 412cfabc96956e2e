/* more_databases.c: see more_databases.h. */
#include "src/server/control/more_databases.h"

#include "base/number.h"
#include "storages/generic/settings_commands.h"
#include "storages/keyspace/storages.h"

static const uint64_t RETRY_US = 1000 * 1000;

void more_databases_init(struct server *server) {
    more_databases_want(server, CONFIG_NUMBER(&server->config, DATABASES));
}

void more_databases_want(struct server *server, int64_t wanted) {
    if (wanted > STORAGES_DATABASES_DEFAULT && wanted > server->more_databases.wanted)
        server->more_databases.wanted = wanted;
}

void more_databases_tend(struct server *server) {
    struct more_databases *more = &server->more_databases;
    if (more->session != NULL || !replica_serves(server->replica)) return;
    struct storages *storages = replica_storages(server->replica);
    if (storages_settings(storages)->databases >= more->wanted) {
        more->wanted = 0;
        return;
    }
    if (storages_level(storages) < settings_level_of_databases(more->wanted)) return;
    if (clock_us() < more->propose_us) return;
    more->propose_us = clock_us() + RETRY_US;
    char text[NUMBER_TEXT_MAX];
    /* With NX the value can only rise, whatever other nodes propose meanwhile. */
    const struct bytes args[] = {BYTES("raft"), BYTES("set"), BYTES("nx"), BYTES("databases"),
                                 bytes_of(text, number_print_i64(text, more->wanted))};
    more->session = server_propose(server, args, COUNT_OF(args));
}

bool more_databases_take_reply(struct server *server, struct session *session) {
    if (session != server->more_databases.session) return false;
    server->more_databases.session = NULL;
    replica_client_close(server->replica, session);
    return true;
}
