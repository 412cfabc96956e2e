/* topology.c: see topology.h. */
#include "src/sentinel/topology.h"

const struct sentinel_node *sentinel_find_node(const struct sentinel_topology *topology,
                                               uint32_t id) {
    for (uint32_t i = 0; i < topology->count; i++)
        if (topology->nodes[i].id == id) return &topology->nodes[i];
    return NULL;
}

uint32_t sentinel_quorum(const struct sentinel_topology *topology) {
    uint32_t voters = 0;
    for (uint32_t i = 0; i < topology->count; i++)
        voters += topology->nodes[i].is_voter;
    return voters / 2 + 1;
}

void sentinel_assume_ports(struct sentinel_address *address, uint16_t member_port,
                           const struct sentinel_address *own) {
    if (own->port == 0) {
        address->port = 0;
        address->tls_port = member_port;
        return;
    }
    address->port = member_port;
    address->tls_port = member_port == own->port ? own->tls_port : 0;
}

static bool is_loopback(const char *host) {
    bool is_ipv4 = strncmp(host, "127.", 4) == 0 && host[strspn(host, "0123456789.")] == '\0';
    return is_ipv4 || strcmp(host, "::1") == 0 || strcmp(host, "localhost") == 0;
}

struct sentinel_endpoint sentinel_endpoint_for(const struct sentinel_address *address,
                                               const struct sentinel_viewpoint *viewpoint) {
    bool is_remote = viewpoint->local_host[0] != '\0';
    return (struct sentinel_endpoint){
        .host = is_remote && is_loopback(address->host) ? viewpoint->local_host : address->host,
        .port = viewpoint->is_tls ? address->tls_port : address->port,
    };
}

void sentinel_append_endpoint(struct buffer *out, struct sentinel_endpoint endpoint) {
    if (strchr(endpoint.host, ':') != NULL)
        buffer_append_format(out, "[%s]:%u", endpoint.host, endpoint.port);
    else
        buffer_append_format(out, "%s:%u", endpoint.host, endpoint.port);
}
