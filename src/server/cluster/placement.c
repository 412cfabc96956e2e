/* placement.c: see placement.h. */
#include "src/server/cluster/placement.h"

#include <stdio.h>
#include <time.h>

#include "src/server/cluster/own_address.h"
#include "src/server/config/config_file.h"
#include "src/server/disk/own_files.h"
#include "src/server/net/credentials.h"
#include "src/server/os/durable_file.h"
#include "src/server/peer/address.h"
#include "src/server/peer/host_table.h"
#include "src/server/state/startup_report.h"

/* After this long, a name whose lookup is not done counts as unresolved. */
static const uint64_t lookup_limit_us = 3000L * 1000;
/* The same for a name that decides only whether a warning is logged. */
static const uint64_t warning_limit_us = 200L * 1000;
static const uint64_t poll_us = 2000, retry_us = 500L * 1000, log_again_us = 10000L * 1000;

enum outcome {
    OUTCOME_FOUND,
    OUTCOME_SETTLED, /* found, and no pending lookup can make the start fail */
    OUTCOME_UNRESOLVED,
    OUTCOME_WRONG,
};

/* --- the directives --------------------------------------------------------------------------- */

static bool parse_list(const struct config *config, struct placement *placement,
                       struct buffer *error) {
    const char *text = CONFIG_STRING(config, CLUSTER);
    if (text[0] == '\0') return true;
    enum error wrong = founding_parse_list(bytes_of_text(text), placement->list, &placement->count);
    if (wrong == ERROR_NONE) return true;
    const char *what = wrong == ERROR_EXISTS  ? "contains an address twice"
                       : wrong == ERROR_RANGE ? "has a port outside 1 to 55535, or too many nodes"
                                              : "is not of the form host:port,host:port,…";
    buffer_append_format(error,
                         "--cluster '%s' %s: correct the list, and use the same one on all nodes",
                         text, what);
    return false;
}

static bool parse_join(const struct config *config, struct placement *placement,
                       struct buffer *error) {
    const char *text = CONFIG_STRING(config, JOIN);
    if (strchr(CONFIG_STRING(config, CLUSTER), ',') != NULL) {
        buffer_append_format(error, "--cluster bootstraps a new cluster and --join joins a running "
                                    "one: specify only one of them");
        return false;
    }
    placement->joins = true;
    enum error wrong = founding_parse_list(bytes_of_text(text), placement->list, &placement->count);
    if (wrong == ERROR_NONE && placement->count == 1) return true;
    buffer_append_format(error, "--join '%s' must be the host:port of one member", text);
    return false;
}

static bool parse(const struct config *config, bool is_member, struct placement *placement,
                  struct buffer *error) {
    *placement = (struct placement){.self = FOUNDING_UNLISTED};
    bool joins = !is_member && CONFIG_STRING(config, JOIN)[0] != '\0';
    return joins ? parse_join(config, placement, error) : parse_list(config, placement, error);
}

bool placement_lists_peers(const struct config *config) {
    const char *text = CONFIG_STRING(config, CLUSTER);
    struct founding_address list[RAFT_NODES_MAX];
    uint32_t count;
    if (strchr(text, ',') != NULL) return true;
    if (founding_parse_list(bytes_of_text(text), list, &count) != ERROR_NONE) return false;
    const char *announce = CONFIG_STRING(config, ANNOUNCE);
    if (announce[0] != '\0' && strcasecmp(announce, text) != 0) return true;
    return config_guards_peers(config) && !address_is_loopback(list[0].host);
}

/* A node that authenticates its peers starts either way, so it does not wait for the name. */
static bool may_be_remote(const struct server *server, struct host_table *hosts, const char *host) {
    if (address_is_loopback(host)) return false;
    return server_guards_peers(server) || !address_resolves_to_loopback(hosts, host);
}

/* --- an empty node ---------------------------------------------------------------------------- */

/* Compares with --announce if it is set, and otherwise with this node's port and addresses. The
 * list may give the announced host by another name or by its IP address. */
static bool is_self(const struct server *server, struct host_table *hosts,
                    const struct founding_address *address,
                    const struct founding_address *announced, bool by_letters) {
    if (announced == NULL)
        return address->port == config_own_port(&server->config) &&
               address_is_own_host(hosts, address->host);
    if (address->port != announced->port) return false;
    return by_letters ? strcasecmp(address->host, announced->host) == 0
                      : address_compare(hosts, address->host, announced->host) == ADDRESS_IS_SAME;
}

/* A node that announces an address outside the list can still join through the listed nodes. */
static enum outcome find_self(const struct server *server, struct host_table *hosts,
                              struct placement *placement, struct buffer *error) {
    struct founding_address announced;
    bool given;
    uint32_t found = 0;
    if (!address_read_announced(&server->config, &announced, &given, error)) return OUTCOME_WRONG;
    for (int round = 0; round < 2 && found == 0; round++) {
        for (uint32_t i = 0; i < placement->count; i++) {
            if (!is_self(server, hosts, &placement->list[i], given ? &announced : NULL, round == 0))
                continue;
            placement->self = i;
            found++;
        }
    }
    if (found == 0 && host_table_unresolved(hosts) != NULL) return OUTCOME_UNRESOLVED;
    if (found == 1 || (found == 0 && given)) {
        placement->own = found == 1 ? placement->list[placement->self] : announced;
        return OUTCOME_FOUND;
    }
    buffer_append_format(error, "%s address in --cluster belongs to this node: %s",
                         found == 0 ? "no" : "more than one",
                         config_own_port(&server->config) == 0
                             ? "set --port to the port of its address"
                             : "specify its address with --announce host:port");
    return OUTCOME_WRONG;
}

static enum outcome find_route(const struct server *server, struct host_table *hosts,
                               struct placement *placement, struct buffer *error) {
    if (address_towards(server, hosts, &placement->list[0], &placement->own, error))
        return OUTCOME_FOUND;
    if (host_table_unresolved(hosts) == NULL) return OUTCOME_WRONG;
    error->size = 0;
    return OUTCOME_UNRESOLVED;
}

static enum outcome place_empty_node(const struct server *server, struct host_table *hosts,
                                     struct placement *placement, struct buffer *error) {
    enum outcome outcome = placement->joins ? find_route(server, hosts, placement, error)
                                            : find_self(server, hosts, placement, error);
    if (outcome == OUTCOME_WRONG) return outcome;
    for (uint32_t i = 0; i < placement->count; i++)
        placement->secret_required |= may_be_remote(server, hosts, placement->list[i].host);
    if (outcome == OUTCOME_FOUND)
        placement->secret_required |= may_be_remote(server, hosts, placement->own.host);
    return outcome;
}

/* --- a member --------------------------------------------------------------------------------- */

/* A member's directory under another address is a copy, or in the wrong place: two processes would
 * vote under one identity. A lone node's address is of no concern until it has company. */
static bool is_in_its_place(const struct server *server, struct host_table *hosts,
                            struct buffer *error) {
    const struct identity *identity = &server->identity;
    const struct identity_member *member = identity_member(identity, identity->id);
    struct founding_address announced;
    bool given;
    if (member == NULL || identity_known(identity).count == 1) return true;
    if (!address_read_announced(&server->config, &announced, &given, error)) return false;
    int64_t port = given ? announced.port : config_own_port(&server->config);
    bool same = member->port == port &&
                (!given || address_compare(hosts, announced.host, member->host) != ADDRESS_DIFFERS);
    if (same) return true;
    buffer_append_format(
        error,
        "%s belongs to node %u of its cluster, %s:%u: use it with that address, "
        "or choose another --dir. To make a separate server from a copy, run --recover on it",
        server->directory, identity->id, member->host, member->port);
    return false;
}

/* Names are looked up only where no text is the same. */
static bool is_known(struct host_table *hosts, const struct founding_address *address,
                     struct identity_list known) {
    for (int round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < known.count; i++) {
            const char *host = known.at[i].host;
            if (known.at[i].port != address->port) continue;
            if (round == 0 ? strcasecmp(address->host, host) == 0
                           : address_compare(hosts, address->host, host) == ADDRESS_IS_SAME)
                return true;
        }
    }
    return false;
}

static bool list_differs(struct host_table *hosts, const struct placement *placement,
                         struct identity_list known) {
    if (placement->count == 0 || (placement->count == 1 && known.count == 1)) return false;
    bool same = placement->count == known.count;
    for (uint32_t i = 0; same && i < placement->count; i++)
        same = is_known(hosts, &placement->list[i], known);
    return !same;
}

/* A node that began without --cluster has a loopback address. Several such nodes with one list
 * would each serve its own data. With --announce, this is the first pod of a StatefulSet that
 * grows. A recovered node keeps the list of its old cluster. */
static bool may_ignore_list(const struct server *server, struct identity_list known,
                            struct buffer *error) {
    if (!address_is_loopback(known.at[0].host) ||
        CONFIG_STRING(&server->config, ANNOUNCE)[0] != '\0' || file_exists(RECOVERED_FILE_NAME))
        return true;
    buffer_append_format(error,
                         "%s belongs to a single-node cluster: start it without --cluster and add "
                         "nodes with --join, or choose another --dir",
                         server->directory);
    return false;
}

static enum outcome place_member(const struct server *server, struct host_table *hosts,
                                 struct placement *placement, struct buffer *error) {
    struct identity_list known = identity_known(&server->identity);
    placement->awaits_others = known.count == 1 && placement->count > 1;
    if (placement->awaits_others && !may_ignore_list(server, known, error)) return OUTCOME_WRONG;
    if (!is_in_its_place(server, hosts, error)) return OUTCOME_WRONG;
    for (uint32_t i = 0; i < known.count; i++)
        placement->secret_required |= may_be_remote(server, hosts, known.at[i].host);
    for (uint32_t i = 0; placement->awaits_others && i < placement->count; i++)
        placement->secret_required |= may_be_remote(server, hosts, placement->list[i].host);
    bool is_settled = !host_table_is_pending(hosts);
    placement->list_differs =
        list_differs(hosts, placement, known) && !host_table_is_pending(hosts);
    return is_settled ? OUTCOME_SETTLED : OUTCOME_FOUND;
}

/* --- CONFIG SET ------------------------------------------------------------------------------- */

static bool lists_member(const struct placement *placement, const struct member *member) {
    for (uint32_t i = 0; i < placement->count; i++)
        if (placement->list[i].port == member->port &&
            strcasecmp(placement->list[i].host, member->host) == 0)
            return true;
    return false;
}

static bool check_voters(const struct placement *placement, const struct members *members,
                         struct buffer *error) {
    uint32_t voters = 0;
    if (members->count == 1 && placement->count == 0) return true;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if ((member->flags & (MEMBER_VOTER | MEMBER_NEXT_VOTER)) == 0) continue;
        voters++;
        if (lists_member(placement, member)) continue;
        buffer_append_format(error,
                             "the list omits the member %s:%u, so empty nodes could bootstrap a "
                             "second cluster: add that address, or remove the member first",
                             member->host, member->port);
        return false;
    }
    if (voters > 1 || placement->count == 1) return true;
    buffer_append_format(error, "this cluster has only one voter: add the other nodes first");
    return false;
}

bool placement_take_list(const struct server *server, struct config *wanted, struct buffer *error) {
    struct placement placement = {0};
    if (config_is_equal(&server->config, wanted, CONFIG_CLUSTER_ROW)) return true;
    if (replica_state(server->replica) != REPLICA_RUNNING) {
        buffer_append_format(error,
                             "this node does not know its members yet: retry when it serves");
        return false;
    }
    if (config_is_in_arguments(CONFIG_JOIN_ROW)) {
        buffer_append_format(error, "this node was started with --join, which excludes a list");
        return false;
    }
    if (!parse_list(wanted, &placement, error) ||
        !check_voters(&placement, replica_members(server->replica), error))
        return false;
    return CONFIG_STRING(wanted, JOIN)[0] == '\0' ||
           config_assign(wanted, CONFIG_JOIN_ROW, CONFIG_FROM_CLIENT, &BYTES(""), 1, error);
}

/* --- bind ------------------------------------------------------------------------------------- */

static void note_if_remote(struct host_table *hosts, const char *host,
                           struct placement *placement) {
    if (!address_is_loopback(host) && !address_resolves_to_loopback(hosts, host))
        snprintf(placement->remote_host, sizeof(placement->remote_host), "%s", host);
}

/* This gives only a warning, because a proxy or a tunnel may forward the peer port to loopback. */
static void find_remote_host(const struct server *server, struct host_table *hosts,
                             struct placement *placement) {
    bool is_member = identity_is_founded(&server->identity);
    struct identity_list known = identity_known(&server->identity);
    if (!address_binds_only_loopback(server)) return;
    for (uint32_t i = 0; is_member && i < known.count; i++)
        if (known.at[i].id != server->identity.id)
            note_if_remote(hosts, known.at[i].host, placement);
    for (uint32_t i = 0; (!is_member || placement->awaits_others) && i < placement->count; i++)
        if (i != placement->self) note_if_remote(hosts, placement->list[i].host, placement);
}

/* --- waiting for names ------------------------------------------------------------------------ */

/* A single node may open its peer port with any certificate, and then admits no other node. */
static bool check_certificates(const struct server *server, const struct placement *placement,
                               struct buffer *error) {
    const struct identity *identity = &server->identity;
    const char *host = placement->own.host[0] != '\0' ? placement->own.host : NULL;
    if (identity_is_founded(identity) && identity_known(identity).count > 1) {
        const struct identity_member *self = identity_member(identity, identity->id);
        host = self == NULL ? NULL : self->host;
    } else if (placement->count <= 1 && (identity_is_founded(identity) || placement->self == 0)) {
        return true;
    }
    return credentials_check_links(&server->config, credentials_contexts(server->credentials), host,
                                   error);
}

static enum outcome run_pass(const struct server *server, struct host_table *hosts,
                             struct placement *placement, struct buffer *error) {
    bool is_member = identity_is_founded(&server->identity);
    error->size = 0;
    host_table_begin_pass(hosts);
    if (!parse(&server->config, is_member, placement, error)) return OUTCOME_WRONG;
    enum outcome outcome = is_member ? place_member(server, hosts, placement, error)
                                     : place_empty_node(server, hosts, placement, error);
    if (placement->secret_required && !server_guards_peers(server)) {
        buffer_append_format(error, "a cluster that spans machines requires raft-secret or "
                                    "tls-cluster yes: use the same setting on all nodes");
        return OUTCOME_WRONG;
    }
    if (outcome != OUTCOME_WRONG && !check_certificates(server, placement, error))
        return OUTCOME_WRONG;
    if (outcome == OUTCOME_FOUND && !host_table_is_pending(hosts)) outcome = OUTCOME_SETTLED;
    if (outcome != OUTCOME_WRONG) find_remote_host(server, hosts, placement);
    return outcome;
}

typedef void pause_function(struct server *server, uint64_t duration_us);

static void pause_blocking(struct server *server, uint64_t duration_us) {
    (void)server;
    (void)nanosleep(&(struct timespec){.tv_nsec = (long)duration_us * 1000}, NULL);
}

static void on_pause_over(struct ev_loop *loop, ev_timer *timer, int events) {
    (void)loop, (void)timer, (void)events;
}

/* Only before the node belongs to a cluster: a member's loop would start Raft without its peers. */
static void pause_serving(struct server *server, uint64_t duration_us) {
    ev_timer timer;
    ev_timer_init(&timer, on_pause_over, (double)duration_us / 1e6, 0);
    ev_timer_start(server->loop, &timer);
    while (ev_is_active(&timer) && !server->stopping)
        ev_run(server->loop, EVRUN_ONCE);
    ev_timer_stop(server->loop, &timer);
}

static enum outcome run_passes(struct server *server, struct host_table *hosts,
                               pause_function *pause, struct placement *placement,
                               struct buffer *error) {
    uint64_t began_us = clock_us();
    for (;;) {
        enum outcome outcome = run_pass(server, hosts, placement, error);
        uint64_t limit_us = outcome == OUTCOME_SETTLED ? warning_limit_us : lookup_limit_us;
        if (!host_table_is_pending(hosts) || server->stopping || clock_us() - began_us >= limit_us)
            return outcome;
        pause(server, poll_us);
    }
}

bool placement_check(struct server *server, struct buffer *error) {
    struct placement placement;
    struct host_table *hosts = host_table_create();
    enum outcome outcome = run_passes(server, hosts, pause_blocking, &placement, error);
    host_table_destroy(hosts);
    return outcome != OUTCOME_WRONG;
}

bool placement_find(struct server *server, struct placement *placement, struct buffer *error) {
    bool may_serve = !identity_is_founded(&server->identity) && !server->only_checks;
    pause_function *pause = may_serve ? pause_serving : pause_blocking;
    struct host_table *hosts = host_table_create();
    enum outcome outcome = run_passes(server, hosts, pause, placement, error);
    for (uint64_t log_us = 0; outcome == OUTCOME_UNRESOLVED && !server->stopping;) {
        if (clock_us() >= log_us) {
            log_us = clock_us() + log_again_us;
            log_line(&server->log, LOG_LEVEL_WARNING,
                     "Waiting for DNS: %s does not resolve, and this node needs it to find its own "
                     "address",
                     host_table_unresolved(hosts));
        }
        if (!may_serve) break;
        server_let_parent_go(server);
        pause_serving(server, retry_us);
        host_table_refresh(hosts);
        outcome = run_passes(server, hosts, pause_serving, placement, error);
    }
    host_table_destroy(hosts);
    return outcome != OUTCOME_WRONG || server->stopping;
}
