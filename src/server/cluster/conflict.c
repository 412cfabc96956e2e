/* conflict.c: see conflict.h. */
#include "src/server/cluster/conflict.h"

#include <stdio.h>

#include "base/sha1.h"
#include "src/replica/shards/shards.h"
#include "src/server/cluster/admission.h"
#include "src/server/cluster/own_address.h"
#include "src/server/cluster/shard_contact.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"
#include "src/server/peer/peers.h"
#include "storages/core/cluster/shard_state.h"

#define CODE "CLUSTERDOWN "

static const uint64_t first_check_us = 1000L * 1000, check_again_us = 250L * 1000;
/* `hamok recover` waits longer than this for members that do not answer. */
static const uint64_t gap_us = 5000L * 1000;

void conflict_begin(struct server *server) {
    server->conflict.phase = CONFLICT_UNCHECKED;
    server->conflict.is_recovered = file_exists(RECOVERED_FILE_NAME);
}

void conflict_note_gap(struct server *server, uint64_t previous_turn_us) {
    struct conflict *conflict = &server->conflict;
    if (LIKELY(server->turn_began_us - previous_turn_us < gap_us) || conflict_exists(server) ||
        conflict->began_us == 0)
        return;
    conflict->phase = CONFLICT_UNCHECKED;
    conflict->began_us = conflict->woke_us = server->turn_began_us;
}

/* --- the list of a single node ---------------------------------------------------------------- */

/* Another spelling of this node's address only costs a probe. */
static bool is_own_address(const struct server *server, const struct founding_address *address) {
    struct founding_address own;
    address_of_self(server, NULL, &own);
    return own.port == address->port && strcasecmp(own.host, address->host) == 0;
}

/* `was_rival` stays while nothing is known, so that a partition lets no stopped node serve. */
static bool shows_rival(const struct server *server, const struct address_probe *probe,
                        bool was_rival) {
    if (probe == NULL || (probe->count == 0 && !probe->is_closed)) return was_rival;
    if (!server_guards_peers(server) && !probe->is_near) return false; /* It has proved nothing. */
    for (uint32_t i = 0; i < probe->count; i++)
        if (probe->answers[i].id != 0 &&
            memcmp(probe->answers[i].cluster, server->identity.cluster, IDENTITY_ID_SIZE) != 0)
            return true;
    return false;
}

/* Returns whether every listed address has been probed. */
static bool check_list(struct server *server) {
    struct conflict *conflict = &server->conflict;
    const char *text = CONFIG_STRING(&server->config, CLUSTER);
    if (text[0] == '\0') text = CONFIG_STRING(&server->config, JOIN);
    struct founding_address list[RAFT_NODES_MAX], rival = {0};
    uint32_t count;
    /* The list of a recovered node still names the members of its old cluster. */
    if (conflict->is_recovered || !shard_contact_is_single_node(server) ||
        founding_parse_list(bytes_of_text(text), list, &count) != ERROR_NONE)
        count = 0;
    bool is_complete = true;
    for (uint32_t i = 0; i < count; i++) {
        if (is_own_address(server, &list[i])) continue;
        const struct address_probe *probe = admission_look(server, &list[i]);
        bool was_rival =
            list[i].port == conflict->rival.port && strcmp(list[i].host, conflict->rival.host) == 0;
        is_complete &= probe != NULL;
        if (shows_rival(server, probe, was_rival) && (rival.port == 0 || was_rival))
            rival = list[i];
    }
    conflict->rival = rival;
    return is_complete;
}

/* --- a cluster that a recovery has superseded ------------------------------------------------- */

static bool shows_successor(const struct server *server, const struct address_probe *probe) {
    if (!server_guards_peers(server) && !probe->is_near) return false;
    for (uint32_t i = 0; i < probe->count; i++)
        if (probe->answers[i].id != 0 && memcmp(probe->answers[i].cluster + IDENTITY_HALF_SIZE,
                                                server->identity.cluster, IDENTITY_HALF_SIZE) == 0)
            return true;
    return false;
}

/* Returns whether every member has been dialled, and probed if another cluster has answered. The
 * successor is kept until a restart, so that its own restart lets no old node serve. After a gap,
 * the links show nothing yet, so all members are probed. */
static bool check_members(struct server *server) {
    struct conflict *conflict = &server->conflict;
    bool is_complete = true;
    struct peer_status link;
    for (uint32_t id = 1; id <= RAFT_NODES_MAX && conflict->successor.port == 0; id++) {
        if (server->peers == NULL || id == server->identity.id ||
            !peers_status(server->peers, id, &link))
            continue;
        is_complete &= link.connects + link.connect_errors + link.refusals > 0;
        bool has_woken = conflict->phase == CONFLICT_UNCHECKED && conflict->woke_us != 0;
        if (link.fault != PEER_FAULT_FOREIGN && !has_woken) continue;
        struct founding_address address = {.port = link.port};
        snprintf(address.host, sizeof(address.host), "%s", link.host);
        const struct address_probe *probe = admission_look(server, &address);
        is_complete &= probe != NULL && probe->began_us >= conflict->woke_us;
        if (probe != NULL && shows_successor(server, probe)) conflict->successor = address;
    }
    return is_complete;
}

/* --- a group that knows no other shard -------------------------------------------------------- */

static bool may_replace_shard(const struct server *server) {
    const struct shard_state *state = storages_shards(replica_storages(server->replica));
    return server_is_cluster_mode(server) && !replica_is_witness(server->replica) &&
           (state == NULL || state->record_count == 1);
}

/* A group that is joining serves no slots, and reports the same problem itself. */
static const struct shard_expectation *find_expectation(const struct server *server) {
    if (!may_replace_shard(server) ||
        shard_state_is_joining(storages_shards(replica_storages(server->replica))))
        return NULL;
    return replica_shard_expectation(server->replica);
}

/* --- the verdict ------------------------------------------------------------------------------ */

static void describe(const struct server *server, char error[static CONFLICT_ERROR_SIZE]) {
    const struct founding_address *rival = &server->conflict.rival;
    const struct founding_address *successor = &server->conflict.successor;
    const struct shard_expectation *expected = find_expectation(server);
    error[0] = '\0';
    if (successor->port != 0) {
        snprintf(error, CONFLICT_ERROR_SIZE,
                 CODE "this node's cluster was replaced by a recovery on %s:%u: stop this node, "
                      "and empty its data directory before any reuse",
                 successor->host, successor->port);
    } else if (rival->port != 0) {
        snprintf(error, CONFLICT_ERROR_SIZE,
                 CODE "this node is a cluster of its own, and %s:%u, which its configuration "
                      "lists, belongs to another: keep the data of one, and restart the other "
                      "nodes with empty data directories",
                 rival->host, rival->port);
    } else if (expected != NULL) {
        char id[SHA1_TEXT_SIZE + 1] = "";
        sha1_text(bytes_of(&expected->shard, sizeof(expected->shard)), id); /* as clients see it */
        snprintf(error, CONFLICT_ERROR_SIZE,
                 CODE "%s:%u expects another shard at this address: start that shard from its old "
                      "data directories or, if they are lost, run CLUSTER FORGET %s FORCE "
                      "there (add VACANT to restore a backup), and then CLUSTER MEET %s %u here; "
                      "if that cluster is no longer needed, stop it and restart this node",
                 expected->by.host, expected->by.port, id, expected->by.host, expected->by.port);
    }
}

bool conflict_tend(struct server *server) {
    struct conflict *conflict = &server->conflict;
    uint64_t now_us = server->turn_began_us;
    bool is_first = conflict->phase == CONFLICT_UNCHECKED;
    if (LIKELY(!is_first && now_us < conflict->due_us) ||
        replica_state(server->replica) != REPLICA_RUNNING)
        return false;
    if (conflict->began_us == 0) conflict->began_us = now_us;
    conflict->due_us = now_us + check_again_us;
    bool is_complete = check_list(server) && !may_replace_shard(server);
    is_complete &= check_members(server);
    char error[CONFLICT_ERROR_SIZE];
    describe(server, error);
    if (error[0] == '\0' && is_first && !is_complete &&
        now_us - conflict->began_us < first_check_us)
        return false;
    if (error[0] != '\0' && !conflict_exists(server))
        log_line(&server->log, LOG_LEVEL_WARNING, "Not serving clients: %s", error + strlen(CODE));
    if (error[0] == '\0' && conflict_exists(server))
        log_line(&server->log, LOG_LEVEL_NOTICE, "Serving clients again: the conflict has ended");
    memcpy(conflict->error, error, strlen(error) + 1);
    conflict->phase = error[0] == '\0' ? CONFLICT_NONE : CONFLICT_FOUND;
    return is_first;
}

bool conflict_concerns(const struct command *command) {
    bool uses_data = command->place == COMMAND_LOG || command->place == COMMAND_READ ||
                     (command->flags & (COMMAND_WRITE | COMMAND_READONLY | COMMAND_SCRIPTED)) != 0;
    return (uses_data && (command->flags & (COMMAND_ADMIN | COMMAND_NO_AUTH)) == 0) ||
           strcmp(command->name, "exec") == 0;
}

const char *conflict_text(const struct server *server) {
    return conflict_exists(server) ? server->conflict.error + strlen(CODE) : "";
}
