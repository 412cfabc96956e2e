/* claims.c: see claims.h. Each group brings a key, with its own name as the value, in each of the
 * *probed* slots that it claims. */
#include "tests/simulator/shards/claims.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/record/record_value.h"
#include "storages/shards/claim_commands.h"
#include "tests/simulator/dialogue.h"

enum { PROBES = 24, SHARE = 6000, ABSENT = NO_GROUP, NEVER_SERVED };

struct claimer {
    struct slot_range claim;
    const char *action; /* of replica_join_poll(), until the operator sends it */
    struct buffer argument;
    struct shard_address addresses[GROUPS_MAX]; /* a change would end the running round */
    /* What it has committed: */
    uint64_t applied;
    bool has_state, is_member, is_waiting;
    uint8_t statuses[SLOT_COUNT];
};

struct probe {
    char key[8];
    uint16_t slot;
    uint32_t origin;   /* the group whose key is served, ABSENT or NEVER_SERVED */
    uint32_t claimers; /* the groups that wait for its slot, as bits */
};

struct claims {
    struct claimer at[GROUPS_MAX];
    uint32_t rivals[2];
    struct probe probes[PROBES];
    bool is_calm, is_finishing;
};

/* --- setting up ----------------------------------------------------------------------------- */

bool claims_are_wanted(const struct world_options *options) {
    const uint32_t own_bugs = SHARD_PLANTED_CLAIM_SERVED | SHARD_PLANTED_CLAIM_DELETES;
    if (options->has_standalone || options->has_memory || options->has_restores) return false;
    if (options->planted_shards != 0) return (options->planted_shards & own_bugs) != 0;
    return random_mix(options->seed ^ 0x436c61696d73) % 12 == 1;
}

/* The slots from 2 * SHARE on are claimed by nobody. */
struct claims *claims_create(struct world *world) {
    struct claims *claims = memory_allocate_zeroed(sizeof(*claims));
    uint32_t first = (uint32_t)world_below(world, GROUPS_MAX);
    for (uint32_t i = 0; i < 2; i++)
        claims->at[(first + i) % GROUPS_MAX].claim =
            (struct slot_range){(uint16_t)(i * SHARE), (uint16_t)((i + 1) * SHARE - 1)};
    claims->rivals[0] = (first + (uint32_t)world_below(world, 2)) % GROUPS_MAX;
    claims->rivals[1] = (first + 2) % GROUPS_MAX;
    struct slot_range claim = claims->at[claims->rivals[0]].claim;
    if (world_chance(world, 300)) claim.first += SHARE / 3;
    if (world_chance(world, 300)) claim.last -= SHARE / 3;
    claims->at[claims->rivals[1]].claim = claim;
    for (uint32_t i = 0; i < PROBES; i++) {
        struct probe *probe = &claims->probes[i];
        (void)snprintf(probe->key, sizeof(probe->key), "probe%u", i);
        probe->slot = key_slot(bytes_of_text(probe->key));
        probe->origin = NEVER_SERVED;
    }
    return claims;
}

void claims_destroy(struct claims *claims) {
    if (claims == NULL) return;
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        buffer_clear(&claims->at[group].argument);
    memory_release(claims);
}

static struct claimer *claimer_of(const struct world *world) {
    return &world->coordinator->claims->at[world->group];
}

static bool is_lost(const struct coordinator *coordinator, uint32_t group) {
    return coordinator->lost == group;
}

/* The group whose name is the key's value, or ABSENT. */
static uint32_t origin_of(const struct storages *storages, const struct probe *probe) {
    const struct item *item = keyspace_physical(storages, 0, bytes_of_text(probe->key));
    if (item == NULL) return ABSENT;
    char scratch[RECORD_SCRATCH_SIZE];
    return (uint32_t)(record_bytes(item, scratch).data[0] - 'a');
}

/* --- the invariants ------------------------------------------------------------------------- */

static void check_owners(struct world *world, const struct shard_state *state) {
    struct coordinator *coordinator = world->coordinator;
    struct claimer *own = claimer_of(world);
    if (memcmp(own->statuses, state->statuses, SLOT_COUNT) == 0) return;
    memcpy(own->statuses, state->statuses, SLOT_COUNT);
    for (uint32_t group = 0; group < GROUPS_MAX; group++) {
        const struct claimer *other = &coordinator->claims->at[group];
        if (other == own || !other->has_state || is_lost(coordinator, group)) continue;
        for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
            if (own->statuses[slot] > SLOT_FROZEN || other->statuses[slot] > SLOT_FROZEN) continue;
            world_violation(world, "it serves slot %u, and so does g%u", slot, group);
            return;
        }
    }
    coordinator_disturb(world, &coordinator->groups[(world->group + 1) % GROUPS_MAX]);
}

/* A slot is first served with the key of its claimer, and keeps that key until a shard is lost. */
static void check_probe(struct world *world, const struct storages *storages, struct probe *probe) {
    const struct shard_state *state = storages_shards(storages);
    bool has_loss = world->coordinator->lost != NO_GROUP;
    uint32_t found = origin_of(storages, probe), expected = probe->origin;
    uint32_t own_bit = 1u << world->group;
    if (state->claims.claimed[probe->slot]) {
        probe->claimers |= own_bit;
        expected = world->group;
    } else if (!shard_state_owns(state, probe->slot)) {
        return;
    } else if ((probe->claimers & own_bit) != 0 && (expected == NEVER_SERVED || has_loss)) {
        probe->claimers &= ~own_bit;
        expected = probe->origin = world->group;
    } else if (expected == NEVER_SERVED || (has_loss && found == ABSENT)) {
        expected = probe->origin = ABSENT; /* It was opened, perhaps after its shard was lost. */
    }
    if (found != expected)
        world_violation(world, "%s in slot %u is that of group %u, not %u (%u: absent)", probe->key,
                        probe->slot, found, expected, ABSENT);
}

void claims_check(struct world *world, const struct node *node) {
    struct claimer *own = claimer_of(world);
    const struct storages *storages = replica_storages(node->replica);
    const struct shard_state *state = storages_shards(storages);
    if (replica_applied_index(node->replica) <= own->applied || state == NULL) return;
    own->applied = replica_applied_index(node->replica);
    if (!own->is_member && !state->claims.is_joining)
        world_trace(world, state->record_count, "is in a cluster");
    own->is_member = !state->claims.is_joining;
    own->is_waiting = state->claims.claimed_count > 0;
    check_owners(world, state);
    own->has_state = true;
    for (uint32_t i = 0; i < PROBES; i++)
        check_probe(world, storages, &world->coordinator->claims->probes[i]);
}

/* --- the operator --------------------------------------------------------------------------- */

/* Clears the argument. */
static bool send(struct world *world, const char *action, struct buffer *argument,
                 struct buffer *out) {
    const struct bytes arguments[] = {bytes_of_text(action), buffer_bytes(argument)};
    operator_write_request(world, out, arguments, COUNT_OF(arguments));
    buffer_clear(argument);
    return true;
}

static bool bring_keys(struct world *world, const struct node *node, struct buffer *out) {
    struct slot_range claim = claimer_of(world)->claim;
    for (uint32_t i = 0; i < PROBES; i++) {
        const struct probe *probe = &world->coordinator->claims->probes[i];
        if (!slot_range_has(claim, probe->slot) ||
            origin_of(replica_storages(node->replica), probe) != ABSENT)
            continue;
        char words[32];
        (void)snprintf(words, sizeof(words), "SET %s %c", probe->key, 'a' + (int)world->group);
        dialogue_write(out, words);
        return true;
    }
    /* Without FORCE, an empty group would not claim the slots of a lost shard. */
    bool is_empty = storages_db_size(replica_storages(node->replica), 0) == 0;
    struct claim_request request = {.flags = is_empty ? CLAIM_ANY_BACKUP : 0};
    struct buffer argument = {0};
    memcpy(&request.self, world->replica_config.cluster, sizeof(request.self));
    memset(&request.slots[claim.first], true, claim.last + 1u - claim.first);
    claim_request_write(&request, &argument);
    return send(world, "CLAIM", &argument, out);
}

/* Until all groups have their claim, a MEET would make one of them a first shard with all slots.
 * The server prevents that by turning cluster mode on with the claim. */
static bool do_all_claim(const struct coordinator *coordinator) {
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        if (!coordinator->claims->at[group].has_state) return false;
    return true;
}

void claims_poll(struct world *world, struct node *node) {
    struct claimer *own = claimer_of(world);
    if (own->action != NULL) return;
    const struct shard_links *links = node->replica->shard_links;
    bool is_in_round = links != NULL && links->claiming.ticket != 0;
    for (uint32_t group = 0; group < GROUPS_MAX && !is_in_round; group++) {
        struct world *other = &world->coordinator->groups[group];
        own->addresses[group] = links_address_of(&other->nodes[world_any_data_node(other)]);
    }
    own->action = replica_join_poll(node->replica, own->addresses, GROUPS_MAX, &own->argument);
}

static bool join(struct world *world, struct buffer *out) {
    struct claimer *own = claimer_of(world);
    const char *action = own->action;
    own->action = NULL;
    if (action != NULL) return send(world, action, &own->argument, out);
    uint32_t leader = world_leader(world);
    if (leader != 0 && do_all_claim(world->coordinator))
        node_put(&world->nodes[leader], (struct inbox_item){.link = INBOX_MEET});
    return false;
}

/* A slot of the rivals is only offered to one that still claims it, which has to refuse. */
static bool migrate(struct world *world, const struct shard_state *state, struct buffer *out) {
    struct coordinator *coordinator = world->coordinator;
    const struct claims *claims = coordinator->claims;
    uint16_t slot = claims->probes[world_below(world, PROBES)].slot;
    uint32_t group = (world->group + (uint32_t)world_between(world, 1, 2)) % GROUPS_MAX;
    const struct claimer *target = &claims->at[group];
    bool is_disputed = slot_range_has(claims->at[claims->rivals[0]].claim, slot);
    if (!shard_state_owns(state, slot) || !target->is_member ||
        shard_state_open_job(state) != NULL || !world_chance(world, 200) ||
        (is_disputed && !(target->is_waiting && slot_range_has(target->claim, slot))))
        return false;
    char uuid[SHARD_UUID_SIZE] = {0};
    struct world *other = &coordinator->groups[group];
    store_u64(uuid, other->nodes[world_any_data_node(other)].uuid);
    const struct slot_range range = {slot, slot};
    const struct bytes arguments[] = {BYTES("MIGRATE"), bytes_of(uuid, sizeof(uuid)),
                                      bytes_of(&range, sizeof(range))};
    operator_write_request(world, out, arguments, COUNT_OF(arguments));
    return true;
}

static bool vacate(struct world *world, const struct shard_state *state, struct buffer *out) {
    struct shard_id id;
    struct shard_member member;
    memcpy(&id, world->coordinator->groups[world->coordinator->lost].replica_config.cluster,
           sizeof(id));
    uint8_t index = shard_state_find(state, &id);
    if (index == SHARD_NOBODY || !state->records[index].is_unreachable ||
        state->records[index].standing == STANDING_LOST ||
        !shard_members_first(buffer_bytes(&state->records[index].members), &member))
        return false;
    struct buffer argument = {0};
    buffer_append(&argument, member.uuid, sizeof(member.uuid));
    return send(world, "VACATE", &argument, out);
}

static bool open_vacant(struct world *world, const struct shard_state *state, struct buffer *out) {
    bool slots[SLOT_COUNT];
    struct buffer argument = {0};
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        slots[slot] = state->claims.vacant[slot] && state->owners[slot] == SHARD_SELF;
    slot_mask_put(slots, &argument);
    return argument.size > 0 && send(world, "OPEN", &argument, out);
}

bool claims_ask(struct world *world, const struct node *node, struct buffer *out) {
    const struct coordinator *coordinator = world->coordinator;
    const struct shard_state *state = ownership_state(world);
    if (!claimer_of(world)->has_state) return bring_keys(world, node, out);
    if (!claimer_of(world)->is_member) return join(world, out);
    if (state == NULL || state->claims.is_joining) return false;
    if (coordinator->claims->is_finishing) return open_vacant(world, state, out);
    if (coordinator->lost != NO_GROUP) return vacate(world, state, out);
    return !coordinator->claims->is_calm && migrate(world, state, out);
}

/* --- the stages ----------------------------------------------------------------------------- */

void claims_calm_down(struct coordinator *coordinator) {
    coordinator->claims->is_calm = true;
}

struct world *claims_winner(struct coordinator *coordinator) {
    const struct claims *claims = coordinator->claims;
    uint32_t winner = claims->at[claims->rivals[0]].is_waiting;
    coordinator->groups[0].result->figures.claims_beaten_after_join +=
        claims->at[claims->rivals[1 - winner]].is_member;
    return &coordinator->groups[claims->rivals[winner]];
}

void claims_finish(struct coordinator *coordinator) {
    coordinator->claims->is_finishing = true;
}

static bool may_wait(const struct world *world) {
    const struct coordinator *coordinator = world->coordinator;
    const uint32_t *rivals = coordinator->claims->rivals;
    if (coordinator->lost != NO_GROUP) return false;
    return (world->group == rivals[0] && !coordinator->claims->at[rivals[1]].is_waiting) ||
           (world->group == rivals[1] && !coordinator->claims->at[rivals[0]].is_waiting);
}

static const char *wrong_map(const struct world *world, const struct shard_state *state) {
    const struct coordinator *coordinator = world->coordinator;
    uint8_t served[SLOT_COUNT] = {0};
    for (uint32_t group = 0; group < GROUPS_MAX; group++)
        for (uint32_t slot = 0; slot < SLOT_COUNT && !is_lost(coordinator, group); slot++)
            served[slot] |= coordinator->claims->at[group].statuses[slot] <= SLOT_FROZEN;
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (served[slot] == state->claims.vacant[slot]) return "its vacant slots are wrong";
    return coordinator->claims->is_finishing && state->claims.vacant_count > 0 ? "slots are vacant"
                                                                               : NULL;
}

const char *claims_unfinished(const struct world *world) {
    const struct claimer *own = claimer_of(world);
    const struct shard_state *state = ownership_state(world);
    if (state == NULL || !do_all_claim(world->coordinator)) return "a group has no claim yet";
    if (own->is_waiting && !may_wait(world)) return "it has not got its slots";
    if (own->is_waiting && state->claims.problem[0] == '\0') return "it waits without a reason";
    if (!own->is_member) return NULL;
    if (state->step.phase != STEP_NONE || shard_state_open_job(state) != NULL)
        return "a migration is open";
    return wrong_map(world, state);
}
