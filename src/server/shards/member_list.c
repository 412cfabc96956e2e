/* member_list.c: see member_list.h. Every change of the list costs each other shard a log entry, so
 * it has only fields that are constant while no node fails or restarts. */
#include "src/server/shards/member_list.h"

#include "src/server/cluster/shard_contact.h"
#include "src/server/shards/shard_view.h"
#include "src/server/state/process_memory.h"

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

void member_list_describe(void *context, struct shard_condition *condition) {
    const struct server *server = context;
    struct node_figures figures[RAFT_NODES_MAX];
    uint32_t count = node_figures_list(server, figures);
    int data_nodes = 0;
    for (const struct node_figures *node = figures; node < figures + count; node++) {
        if (node->standing != RAFT_VOTER) continue;
        bool is_available = node->is_self || (node->is_available && node->is_online);
        condition->voters++;
        condition->available_voters += is_available;
        data_nodes += is_available && !node->is_witness;
    }
    /* Serving takes a quorum, and a data node in it. */
    int spare = condition->available_voters - (condition->voters / 2 + 1);
    if (spare >= data_nodes) spare = data_nodes - 1;
    condition->tolerated_failures = (uint8_t)(spare > 0 ? spare : 0);
    uint64_t maxmemory = (uint64_t)config_maxmemory(&server->config);
    condition->used_memory = server->used_memory;
    condition->memory_limit = maxmemory != 0 ? maxmemory : server->process_memory;
    condition->counted_memory = maxmemory != 0 ? server_counted_memory(server) : 0;
    condition->is_disk_full = replica_disk_is_full(server->replica);
    condition->is_out_of_memory =
        server->memory_control.refuses || server_memory_condition(server) >= MEMORY_IS_FULL;
}
