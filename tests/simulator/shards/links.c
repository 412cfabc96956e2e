/* links.c: messages between groups. A node's address is the host "g<group>" and its uuid as the
 * port. Each direction between two groups has its own faults, which all end with the healing. */
#include <stdio.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/shards/shards.h"
#include "tests/simulator/shards/backups.h"
#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/limits.h"
#include "tests/simulator/shards/standalone.h"

enum { HISTORY_SIZE = 128, DELAY_MIN_US = 50, DELAY_MAX_US = 1500 };

enum link_fault { LINK_CUT, LINK_DROPS, LINK_REPEATS, LINK_DELAYS, LINK_REPLAY, LINK_FAULT_COUNT };

struct direction {
    uint64_t until_us[LINK_REPLAY];  /* by enum link_fault */
    uint32_t per_mille[LINK_REPLAY]; /* of its messages */
    uint64_t arrival_us;             /* of the last message after the healing */
};

struct old_message {
    uint32_t from, to, node; /* two groups, and the receiver's id */
    struct chunk *chunk;     /* NULL: none */
};

struct links {
    uint32_t faults; /* of this seed, as bits 1 << enum link_fault */
    uint64_t gap_us;
    struct direction directions[GROUPS_MAX][GROUPS_MAX];
    struct old_message history[HISTORY_SIZE]; /* a ring */
    uint64_t sent;
};

struct links *links_create(struct world *world) {
    struct links *links = memory_allocate_zeroed(sizeof(*links));
    links->faults = (uint32_t)world_below(world, 1u << LINK_FAULT_COUNT);
    if (standalone_choices(world)->is_gentle) links->faults = 0;
    links->gap_us = world_paced_us(world, 500, 4);
    return links;
}

void links_destroy(struct links *links) {
    for (uint32_t i = 0; i < HISTORY_SIZE; i++)
        chunk_release(links->history[i].chunk);
    memory_release(links);
}

/* --- addresses ------------------------------------------------------------------------------ */

static struct shard_address address_of(uint32_t group, uint64_t uuid) {
    return (struct shard_address){.port = (uint16_t)uuid, .host = {'g', (char)('0' + group)}};
}

struct shard_address links_address_of(const struct node *node) {
    return address_of(node->world->group, node->uuid);
}

static void add_member(struct shard_members *members, uint32_t group, uint64_t uuid, bool is_voter,
                       bool is_leader) {
    struct shard_member *member = &members->at[members->count++];
    *member = (struct shard_member){.is_voter = is_voter,
                                    .is_leader = is_leader,
                                    .port = (uint16_t)uuid,
                                    .address = address_of(group, uuid)};
    store_u64(member->uuid, uuid);
    memcpy(member->host, member->address.host, sizeof(member->host));
}

void links_list_members(void *node, struct shard_members *members) {
    const struct node *own = node;
    const struct raft *raft = replica_raft(own->replica);
    const struct members *known = raft == NULL ? NULL : raft_members(raft);
    bool lists_itself = false;
    members->count = 0;
    for (uint32_t i = 0; known != NULL && i < known->count; i++) {
        const struct member *member = &known->at[i];
        uint64_t uuid = load_u64(member->uuid);
        if (uuid != own->uuid && replica_knows_as_witness(own->replica, member->id)) continue;
        lists_itself |= uuid == own->uuid;
        add_member(members, own->world->group, uuid, (member->flags & MEMBER_VOTER) != 0,
                   member->id == raft_leader(raft));
    }
    if (!lists_itself) add_member(members, own->world->group, own->uuid, false, false);
}

struct node *links_find_node(struct coordinator *coordinator, struct bytes host, uint64_t port) {
    uint32_t group = host.size == 2 ? (uint32_t)(unsigned char)host.data[1] - '0' : NO_GROUP;
    if (group >= coordinator->group_count) return NULL;
    struct world *world = &coordinator->groups[group];
    for (uint32_t id = 1; id <= world->node_count; id++)
        if (world->nodes[id].uuid == port) return &world->nodes[id];
    return NULL;
}

/* --- messages ------------------------------------------------------------------------------- */

/* For the trace: enum shard_message_kind. */
static uint8_t kind_of(struct bytes message) {
    return (uint8_t)message.data[1];
}

static bool is_hit(struct world *world, const struct direction *direction, enum link_fault fault) {
    return !world->healed && world->now_us < direction->until_us[fault] &&
           world_chance(world, direction->per_mille[fault]);
}

/* Delays are independent, so any link reorders messages until the healing. After it they keep their
 * order, because a piece that overtakes another costs a retry, and a large step has many. */
static void launch(struct world *world, const struct old_message *message) {
    struct coordinator *coordinator = world->coordinator;
    struct direction *direction = &coordinator->links->directions[message->from][message->to];
    uint64_t delay_us = world_between(world, DELAY_MIN_US, DELAY_MAX_US);
    if (is_hit(world, direction, LINK_DELAYS)) {
        delay_us += world_paced_us(world, 60, 7);
        world->result->figures.shard_messages_late++;
    }
    delay_us +=
        backups_delay_us(world, message->to, bytes_of(message->chunk->data, message->chunk->used));
    if (world->healed) {
        if (world->now_us + delay_us < direction->arrival_us)
            delay_us = direction->arrival_us - world->now_us;
        direction->arrival_us = world->now_us + delay_us;
    }
    (void)chunk_hold(message->chunk);
    world_at(&coordinator->groups[message->to], world->now_us + delay_us,
             (struct event){.kind = EVENT_SHARD_MESSAGE,
                            .from = message->from,
                            .to = message->node,
                            .chunk = message->chunk});
}

static const struct old_message *remember(struct world *world, const struct node *to,
                                          struct bytes body) {
    struct links *links = world->coordinator->links;
    struct old_message *message = &links->history[links->sent++ % HISTORY_SIZE];
    chunk_release(message->chunk);
    *message =
        (struct old_message){world->group, to->world->group, to->id, chunk_create(body.size)};
    memcpy(message->chunk->data, body.data, body.size);
    message->chunk->used = body.size;
    return message;
}

static void transmit(struct world *world, const struct node *from, const struct node *to,
                     struct bytes body) {
    struct figures *figures = &world->result->figures;
    const struct old_message *message = remember(world, to, body);
    const struct direction *direction =
        &world->coordinator->links->directions[message->from][message->to];
    bool is_lost = is_hit(world, direction, LINK_CUT) || is_hit(world, direction, LINK_DROPS);
    is_lost |= (world->coordinator->split.cuts[message->from] >> message->to & 1) != 0;
    world_trace(world, hash_bytes(body, from->id), "n%u -> g%u n%u %sshard message %u of %zu bytes",
                from->id, message->to, to->id, is_lost ? "lost: " : "", kind_of(body), body.size);
    figures->shard_messages++;
    figures->shard_messages_lost += is_lost;
    if (is_lost) return;
    launch(world, message);
    if (!is_hit(world, direction, LINK_REPEATS)) return;
    launch(world, message);
    figures->shard_messages_repeated++;
}

bool links_send(struct world *world, struct node *node) {
    struct shard_message *message = replica_next_shard_message(node->replica);
    if (message == NULL) return false;
    ownership_check(world, node);
    const struct node *to =
        links_find_node(world->coordinator, bytes_of_text(message->to.host), message->to.port);
    if (to != NULL) {
        catalogs_adapt_message(to, &message->body);
        transmit(world, node, to, buffer_bytes(&message->body));
    }
    shard_message_destroy(message);
    limits_note_message(world, node);
    return true;
}

void links_message_arrives(struct world *world, const struct event *event) {
    struct node *node = &world->nodes[event->to];
    if (node->replica == NULL) {
        chunk_release(event->chunk);
        return;
    }
    node_put(node, (struct inbox_item){
                       .from = event->from, .link = INBOX_SHARD_MESSAGE, .chunk = event->chunk});
}

void links_deliver(struct world *world, struct node *node, const struct inbox_item *item) {
    struct bytes body = bytes_of(item->chunk->data, item->chunk->used);
    world_trace(world, hash_bytes(body, node->id), "n%u takes shard message %u of g%u", node->id,
                kind_of(body), item->from);
    enum error error = replica_shard_message(node->replica, body, node_moment(world, node));
    if (error != ERROR_NONE)
        world_violation(world, "n%u refuses a message of g%u: %s", node->id, item->from,
                        error_text(error));
    chunk_release(item->chunk);
}

/* --- faults --------------------------------------------------------------------------------- */

static bool have_all_joined(const struct world *world) {
    return world->result->figures.shards_joined > 0 && operators_have_met(world->coordinator);
}

/* Sends earlier messages again, to any node of their group. Some go to the wrong group, as they
 * would after an address has been reused. Before all have joined, that would be a MEET that no
 * operator asked for. */
static void replay(struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    const struct links *links = coordinator->links;
    uint64_t kept = links->sent < HISTORY_SIZE ? links->sent : HISTORY_SIZE;
    for (uint64_t count = world_between(world, 1, 20); count > 0 && kept > 0; count--) {
        struct old_message message = links->history[world_below(world, kept)];
        if (have_all_joined(world) && world_chance(world, 100)) {
            message.to = (message.to + 1) % coordinator->group_count;
            world->result->figures.shard_messages_astray++;
        }
        struct world *to = &coordinator->groups[message.to];
        message.node = world_leader(to);
        if (message.node == 0 || world_chance(world, 200)) message.node = world_any_node(to);
        launch(world, &message);
        world->result->figures.shard_messages_replayed++;
    }
}

void links_strike(struct world *world, const struct world *peer) {
    static const char *const names[] = {"cut", "drops", "repeats", "delays", "replays"};
    struct links *links = world->coordinator->links;
    enum link_fault fault = (enum link_fault)world_below(world, LINK_FAULT_COUNT);
    if ((links->faults >> fault & 1) == 0) return;
    world_trace(world, fault, "fault of the link to g%u: %s", peer->group, names[fault]);
    if (fault == LINK_REPLAY) {
        replay(world);
        return;
    }
    world->result->figures.shard_link_cuts += fault == LINK_CUT;
    uint64_t until_us = world->now_us + world_paced_us(world, 250, 5);
    uint32_t per_mille = fault == LINK_CUT ? 1000 : (uint32_t)world_between(world, 100, 800);
    struct direction *const directions[] = {&links->directions[world->group][peer->group],
                                            &links->directions[peer->group][world->group]};
    uint64_t chosen = world_between(world, 1, 3); /* one of them or both, as bits */
    for (uint32_t i = 0; i < COUNT_OF(directions); i++) {
        if ((chosen >> i & 1) == 0) continue;
        directions[i]->until_us[fault] = until_us;
        directions[i]->per_mille[fault] = per_mille;
    }
}

void links_next_fault(struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    if (world->healed) return;
    uint32_t count = coordinator->group_count;
    uint64_t a = world_below(world, count), b = (a + world_between(world, 1, count - 1)) % count;
    links_strike(&coordinator->groups[a], &coordinator->groups[b]);
    world_at(world, world->now_us + world_between(world, 1000, 2 * coordinator->links->gap_us),
             (struct event){.kind = EVENT_SHARD_FAULT});
}
