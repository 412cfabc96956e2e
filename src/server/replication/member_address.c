/* member_address.c: see member_address.h. */
#include "src/server/replication/member_address.h"

#include "src/server/cluster/profiles.h"
#include "src/server/config/client_ports.h"

static bool is_loopback(struct bytes host) {
    return bytes_equal(host, BYTES("127.0.0.1")) || bytes_equal(host, BYTES("::1")) ||
           bytes_equal_ignoring_case(host, BYTES("localhost"));
}

static bool is_same_host(struct bytes host, const char *other) {
    return bytes_equal_ignoring_case(host, bytes_of_text(other)) ||
           (is_loopback(host) && is_loopback(bytes_of_text(other)));
}

bool member_address_matches(const struct server *server, struct source_address address) {
    const struct members *members = replica_members(server->replica);
    for (uint32_t i = 0; members != NULL && i < members->count; i++)
        if (is_same_host(address.host, members->at[i].host) &&
            profiles_has_port(server, &members->at[i], address.port))
            return true;
    return is_loopback(address.host) &&
           client_ports_to_own(&server->config, address.port) == config_own_port(&server->config);
}
