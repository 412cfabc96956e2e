/* cluster_directives.c: see cluster_directives.h. */
#include "src/server/control/cluster_directives.h"

#include "src/server/config/claim_directives.h"
#include "src/server/peer/identity.h"
#include "src/server/peer/profile.h"
#include "storages/core/cluster/shard_members.h"

static bool check_cluster_mode(const struct config *config, struct buffer *error) {
    if (!CONFIG_IS_ON(config, CLUSTER_ENABLED)) return true;
    if (CONFIG_STRING(config, REPLICAOF)[0] != '\0')
        buffer_append_format(error, "replicaof is not allowed in cluster mode: start without "
                                    "cluster-enabled, and turn it on after the cut-over");
    else if (CONFIG_NUMBER(config, CLUSTER_DATABASES) > 1)
        buffer_append_format(error, "cluster mode has only database 0: remove cluster-databases");
    else
        return true;
    return false;
}

static bool are_addresses_valid(const struct config *config) {
    struct buffer addresses = {0};
    bool is_valid = claim_directives_addresses(config, &addresses);
    const struct shard_address *at = (const void *)addresses.data;
    for (size_t i = 0; is_valid && i < addresses.size / sizeof(*at); i++)
        is_valid = profile_is_valid_host(bytes_of_text(at[i].host)) &&
                   at[i].port + PEER_PORT_OFFSET <= UINT16_MAX;
    buffer_clear(&addresses);
    return is_valid;
}

bool cluster_directives_check_claim(const struct config *config, struct buffer *error) {
    if (!claim_directives_are_given(config)) return true;
    if (!CONFIG_IS_ON(config, CLUSTER_ENABLED))
        buffer_append_format(error, "cluster-slots and cluster-meet require cluster mode: add "
                                    "cluster-enabled yes");
    else if (!are_addresses_valid(config))
        buffer_append_format(error, "cluster-meet has an invalid host, or a port above 55535: give "
                                    "the client ports of other groups' nodes");
    else
        return true;
    return false;
}

bool cluster_directives_check(const struct config *config, struct buffer *error) {
    return check_cluster_mode(config, error) && cluster_directives_check_claim(config, error);
}
