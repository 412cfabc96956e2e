/* shard_map.c: see shard_map.h. */
#include "src/server/shards/shard_map.h"

#include "base/memory.h"
#include "src/server/peer/identity.h"

_Static_assert((int)SHARD_MEMBERS_MAX <= RAFT_NODES_MAX, "another shard's nodes fit");
_Static_assert((int)SHARD_HOST_SIZE == PROFILE_HOST_SIZE, "and so do their hosts");

void shard_format_id(const char uuid[static SHARD_UUID_SIZE], char id[static SHARD_ID_SIZE]) {
    sha1_text(bytes_of(uuid, SHARD_UUID_SIZE), id);
    id[SHA1_TEXT_SIZE] = '\0';
}

const struct shard_node *shard_find_node(const struct shard *shard, struct bytes id) {
    for (uint32_t i = 0; i < shard->node_count; i++)
        if (bytes_equal(id, bytes_of_text(shard->nodes[i].id))) return &shard->nodes[i];
    return NULL;
}

bool shard_is_named(const struct shard *shard, struct bytes id) {
    return bytes_equal(id, bytes_of_text(shard->id)) || shard_find_node(shard, id) != NULL;
}

static bool is_id_of(const char uuid[static SHARD_UUID_SIZE], struct bytes id) {
    char formatted[SHARD_ID_SIZE];
    shard_format_id(uuid, formatted);
    return bytes_equal(id, bytes_of_text(formatted));
}

bool shard_find_uuid(const struct shard_state *state, struct bytes id,
                     char uuid[static SHARD_UUID_SIZE]) {
    for (uint32_t index = SHARD_SELF + 1; state != NULL && index < state->record_count; index++) {
        const struct shard_record *record = &state->records[index];
        struct shard_members members;
        if (!shard_members_decode(buffer_bytes(&record->members), &members)) continue;
        bool names_shard = is_id_of(record->id.bytes, id);
        for (uint32_t i = 0; i < members.count; i++) {
            const char *node = members.at[i].uuid;
            if (names_shard ? shard_state_find_node(state, node) != index : !is_id_of(node, id))
                continue;
            memcpy(uuid, node, SHARD_UUID_SIZE);
            return true;
        }
        if (!names_shard) continue;
        memcpy(uuid, record->id.bytes, SHARD_UUID_SIZE);
        return true;
    }
    return false;
}

uint8_t shard_find_record(const struct shard_state *state, const struct shard *own,
                          struct bytes id) {
    char uuid[SHARD_UUID_SIZE];
    if (shard_find_node(own, id) != NULL) return SHARD_SELF;
    for (uint32_t index = 0; index < state->record_count; index++)
        if (is_id_of(state->records[index].id.bytes, id)) return (uint8_t)index;
    return shard_find_uuid(state, id, uuid) ? shard_state_find_node(state, uuid) : SHARD_NOBODY;
}

static void read_member(const struct shard_member *member, bool is_unreachable,
                        struct shard_node *node) {
    enum shard_health health =
        is_unreachable ? SHARD_NODE_FAILED : (enum shard_health)member->health;
    *node = (struct shard_node){
        .port = member->port,
        .tls_port = member->tls_port,
        .peer_port = member->address.port + (uint32_t)PEER_PORT_OFFSET,
        .health = health,
        .is_voter = member->is_voter,
        .is_connected = health != SHARD_NODE_FAILED,
    };
    shard_format_id(member->uuid, node->id);
    memcpy(node->host, member->host, sizeof(node->host));
    memcpy(node->hostname, member->hostname, sizeof(node->hostname));
}

/* The master is the first node, which MOVED names too. An unreachable shard keeps it, as in Redis:
 * some clients reject a map with missing slots, and would lose the other shards as well. */
static void read_nodes(const struct shard_record *record, struct shard *shard) {
    struct shard_members members;
    *shard = (struct shard){.epoch = record->term};
    if (!shard_members_decode(buffer_bytes(&record->members), &members)) return;
    shard->node_count = members.count;
    for (uint32_t i = 0; i < members.count; i++)
        read_member(&members.at[i], record->is_unreachable, &shard->nodes[i]);
    if (members.count > 0) shard->master = &shard->nodes[0];
}

void shard_mark_served(const struct shard_state *state, uint8_t owner,
                       bool served[static SLOT_COUNT]) {
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        served[slot] = (state->owners[slot] == owner) & !state->claims.vacant[slot];
}

static uint32_t append_ranges(const struct shard_state *state, uint8_t owner,
                              struct buffer *ranges) {
    struct slot_range range;
    uint32_t count = 0;
    bool served[SLOT_COUNT];
    shard_mark_served(state, owner, served);
    for (uint32_t from = 0; slot_mask_next(served, &from, &range); count++)
        buffer_append(ranges, &range, sizeof(range));
    return count;
}

static void add_shards(struct shard_map *map, const struct shard_state *state) {
    for (uint32_t index = SHARD_SELF; index < state->record_count; index++) {
        struct shard *shard = &map->shards[map->count];
        if (index != SHARD_SELF) {
            if (!shard_state_is_listed(state, (uint8_t)index)) continue;
            read_nodes(&state->records[index], shard);
            if (shard->node_count == 0) continue;
        }
        shard_format_id(state->records[index].id.bytes, shard->id);
        shard->range_count = append_ranges(state, (uint8_t)index, &map->ranges);
        map->count++;
    }
    /* The buffer has stopped moving. */
    const struct slot_range *next = (const void *)map->ranges.data;
    for (uint32_t i = 0; next != NULL && i < map->count; i++) {
        map->shards[i].ranges = next;
        next += map->shards[i].range_count;
    }
}

static bool do_all_share_catalog(const struct shard_state *state) {
    for (uint32_t i = 1; i < state->record_count; i++)
        if (catalog_is_apart(&state->catalog.head, &state->records[i].status) &&
            shard_state_is_listed(state, (uint8_t)i))
            return false;
    return shard_state_shares_catalog(state) && shard_state_is_listed(state, SHARD_SELF);
}

void shard_map_init(struct shard_map *map, const struct shard *own,
                    const struct shard_state *state) {
    static const struct slot_range all_slots = {0, SLOT_COUNT - 1};
    /* One more, because this shard is in the map even if it is not listed. */
    uint32_t capacity = 1 + (state == NULL ? 0 : shard_state_count_listed(state));
    *map = (struct shard_map){.shards = memory_allocate(capacity * sizeof(struct shard))};
    struct shard *first = &map->shards[0];
    *first = *own;
    if (own->master != NULL) first->master = &first->nodes[own->master - own->nodes];
    if (state == NULL) {
        first->ranges = &all_slots;
        first->range_count = map->count = 1;
        return;
    }
    map->state = state;
    map->is_forgotten = shard_is_forgotten(&state->records[SHARD_SELF]);
    if (!state->claims.is_joining) map->catalog = do_all_share_catalog(state) ? "shared" : "apart";
    map->claims = &state->claims;
    add_shards(map, state);
}

void shard_map_clear(struct shard_map *map) {
    memory_release(map->shards);
    buffer_clear(&map->ranges);
    *map = (struct shard_map){0};
}
