/* directive_check.c: see directive_check.h. */
#include "src/server/control/directive_check.h"

#include "src/server/control/cluster_directives.h"
#include "src/server/control/witness.h"
#include "src/server/persistence/memory_only.h"

static bool check_port(const struct config *config, struct buffer *error) {
    bool several =
        CONFIG_STRING(config, CLUSTER)[0] != '\0' || CONFIG_STRING(config, JOIN)[0] != '\0';
    if (!several || config_own_port(config) <= IDENTITY_PORT_MAX) return true;
    buffer_append_format(error,
                         "port %lld is too high for a cluster: the peer port is port + 10000, so "
                         "choose a port from 1 to 55535",
                         (long long)config_own_port(config));
    return false;
}

/* A follower has to miss more than one heartbeat before it stands for election. */
static bool check_timing(const struct config *config, struct buffer *error) {
    int64_t heartbeat_ms = CONFIG_NUMBER(config, RAFT_HEARTBEAT_INTERVAL);
    int64_t election_ms = CONFIG_NUMBER(config, RAFT_ELECTION_TIMEOUT);
    if (election_ms >= 2 * heartbeat_ms) return true;
    buffer_append_format(
        error,
        "raft-election-timeout %lld is too short for raft-heartbeat-interval %lld: it must be at "
        "least twice the interval (the default is eight times)",
        (long long)election_ms, (long long)heartbeat_ms);
    return false;
}

/* A shorter limit would take an ordinary sync for a failure. */
static bool check_disk_timeout(const struct config *config, struct buffer *error) {
    enum { MIN_MS = 500 };
    int64_t timeout_ms = CONFIG_NUMBER(config, RAFT_DISK_TIMEOUT);
    if (timeout_ms == 0 || timeout_ms >= MIN_MS) return true;
    buffer_append_format(error,
                         "raft-disk-timeout %lld is too short: set it to at least %d "
                         "milliseconds, or to 0 for the default",
                         (long long)timeout_ms, MIN_MS);
    return false;
}

bool directive_check(const struct config *config, struct buffer *error) {
    return memory_only_check_config(config, error) && check_port(config, error) &&
           check_timing(config, error) && check_disk_timeout(config, error) &&
           witness_check_config(config, error) && cluster_directives_check(config, error);
}

bool directive_check_ports(const struct config *config, bool has_peers, struct buffer *error) {
    bool http_follows_bind =
        CONFIG_STRING(config, HTTP_BIND)[0] == '\0' ||
        strcmp(CONFIG_STRING(config, HTTP_BIND), CONFIG_STRING(config, BIND)) == 0;
    const struct {
        const char *name;
        int64_t number;
    } ports[] = {
        {"port", CONFIG_NUMBER(config, PORT)},
        {"tls-port", CONFIG_NUMBER(config, TLS_PORT)},
        {"standalone-port", CONFIG_NUMBER(config, STANDALONE_PORT)},
        {"standalone-tls-port", CONFIG_NUMBER(config, STANDALONE_TLS_PORT)},
        {"cluster-client-port", CONFIG_NUMBER(config, CLUSTER_CLIENT_PORT)},
        {"cluster-client-tls-port", CONFIG_NUMBER(config, CLUSTER_CLIENT_TLS_PORT)},
        {"the peer port", has_peers ? config_own_port(config) + PEER_PORT_OFFSET : 0},
        {"sentinel-port", CONFIG_NUMBER(config, SENTINEL_PORT)},
        {"sentinel-tls-port", CONFIG_NUMBER(config, SENTINEL_TLS_PORT)},
        {"http-port", http_follows_bind ? CONFIG_NUMBER(config, HTTP_PORT) : 0},
    };
    for (size_t i = 0; i < COUNT_OF(ports); i++) {
        for (size_t k = 0; k < i; k++) {
            if (ports[i].number == 0 || ports[i].number != ports[k].number) continue;
            buffer_append_format(error, "%s and %s are both %lld: choose different ports",
                                 ports[k].name, ports[i].name, (long long)ports[i].number);
            return false;
        }
    }
    return true;
}
