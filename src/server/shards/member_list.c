/* member_list.c: see member_list.h. Every change of the list costs each other shard a log entry, so
 * it has only fields that are constant while no node fails or restarts. */
#include "src/server/shards/member_list.h"

#include "src/server/cluster/shard_contact.h"
#include "src/server/shards/shard_view.h"

_Static_assert((int)RAFT_NODES_MAX <= (int)SHARD_MEMBERS_MAX, "every member is listed");
_Static_assert((int)SHARD_HOST_SIZE == (int)PROFILE_HOST_SIZE, "hosts are copied whole");

static void read_member(const struct server *server, const struct node_figures *figures,
                        struct shard_member *member) {
    struct shard_node node;
    (void)shard_view_read_node(server, NULL, figures, &node);
    struct founding_address address = shard_contact_address_of(server, &figures->member);
    *member = (struct shard_member){
        .is_voter = node.is_voter,
        .is_leader = figures->is_leader,
        .health = (uint8_t)node.health,
        .port = node.port,
        .tls_port = node.tls_port,
        .address = {.port = address.port},
    };
    memcpy(member->uuid, figures->member.uuid, sizeof(member->uuid));
    memcpy(member->host, node.host, sizeof(member->host));
    memcpy(member->hostname, node.hostname, sizeof(member->hostname));
    memcpy(member->address.host, address.host, sizeof(member->address.host));
}

void member_list_read(void *context, struct shard_members *members) {
    const struct server *server = context;
    struct node_figures figures[RAFT_NODES_MAX];
    members->count = node_figures_list_data(server, figures);
    for (uint32_t i = 0; i < members->count; i++)
        read_member(server, &figures[i], &members->at[i]);
}
