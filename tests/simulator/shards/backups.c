/* backups.c: see backups.h. */
#include "tests/simulator/shards/backups.h"

#include <stdio.h>

#include "base/memory.h"
#include "src/replica/shards/cuts_internal.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/restores.h"

enum { LINKS_MAX = 400, CUTS_MAX = 32, KEY_SIZE = 32 };

struct chain_link {
    char key[KEY_SIZE];
    uint64_t sent_at, acknowledged_at; /* moments; 0: not yet */
};

/* What the groups had at their marks. */
struct seen_cut {
    struct cut_id id;
    uint32_t marked;            /* the groups, as bits */
    uint8_t owners[SLOT_COUNT]; /* groups, or NO_GROUP */
    bool has_link[LINKS_MAX];
    int64_t load; /* restores.h */
};

struct backup_node {
    uint64_t boot;
    bool coordinates, is_last;
    uint64_t began_at; /* a moment */
    bool writes;
    uint64_t made; /* snapshots, when it began to write */
};

struct backups {
    uint32_t per_mille; /* of a link among the clients' requests; 0: this seed has no backups */
    uint32_t link_count, cut_count;
    struct chain_link links[LINKS_MAX];
    struct seen_cut *cuts[CUTS_MAX]; /* a ring */
    struct backup_node nodes[GROUPS_MAX][NODES_MAX + 1];
    uint64_t next_us, began_us; /* of the next backup, and of the last */
    bool is_finishing, is_done;
};

/* Does not use the world's generator, so the other seeds keep their schedules. */
struct backups *backups_create(struct world *world) {
    const uint32_t own_bugs = SHARD_PLANTED_MARK_AFTER_HOLD | SHARD_PLANTED_MARK_EARLY |
                              SHARD_PLANTED_HELD_WHILE_GIVING | SHARD_PLANTED_TAKE_BEFORE_MARK;
    struct backups *backups = memory_allocate_zeroed(sizeof(*backups));
    if (world->memory != NULL) return backups;
    uint32_t bugs = world->options->planted_shards;
    uint64_t dice = random_mix(world->options->seed ^ 0x4261636b);
    if (bugs == 0 ? dice % 4 == 0 : (bugs & own_bugs) != 0)
        backups->per_mille = 200 + (uint32_t)(dice / 4 % 400);
    return backups;
}

void backups_destroy(struct backups *backups) {
    for (uint32_t i = 0; i < CUTS_MAX; i++)
        memory_release(backups->cuts[i]);
    memory_release(backups);
}

/* --- the chain -------------------------------------------------------------------------------- */

bool backups_want_link(struct world *world) {
    const struct backups *backups = world->coordinator->backups;
    return backups->per_mille > 0 && backups->link_count < LINKS_MAX &&
           world->coordinator->restores == NULL && world->result->figures.shards_joined > 0 &&
           world_chance(world, backups->per_mille);
}

/* The tags are those of slots that the operators like to move. */
uint64_t backups_write_link(struct world *world, struct buffer *out) {
    static const char *const tags[] = {"{stream}", "{churn}",   DATES_HASH_TAG, JOBS_HASH_TAG,
                                       "{w0}",     "{raised0}", "{w1}",         "{raised1}"};
    struct backups *backups = world->coordinator->backups;
    struct chain_link *link = &backups->links[backups->link_count];
    size_t first = world_below(world, COUNT_OF(tags));
    for (size_t i = 0; i < COUNT_OF(tags); i++) {
        snprintf(link->key, KEY_SIZE, "%slink%u", tags[(first + i) % COUNT_OF(tags)],
                 backups->link_count);
        if (ownership_owner(world, key_slot(bytes_of_text(link->key))) == world) break;
    }
    char words[2 * KEY_SIZE];
    snprintf(words, sizeof(words), "SET %s x", link->key);
    dialogue_write(out, words);
    link->sent_at = clients_moment(world);
    world->result->figures.operations++;
    return backups->link_count++;
}

bool backups_take_link(struct world *world, uint64_t number, const struct reply_value *value) {
    if (dialogue_certainly_not(value)) return true;
    world->coordinator->backups->links[number].acknowledged_at = clients_moment(world);
    return dialogue_is_status(value, "OK");
}

/* --- checking the cuts ------------------------------------------------------------------------ */

/* NULL if it is not known, or too old. */
static struct seen_cut *find_cut(const struct backups *backups, struct cut_id id) {
    for (uint32_t i = 0; i < CUTS_MAX; i++)
        if (backups->cuts[i] != NULL && cut_id_equal(backups->cuts[i]->id, id))
            return backups->cuts[i];
    return NULL;
}

static struct seen_cut *add_cut(struct backups *backups, struct cut_id id) {
    struct seen_cut **place = &backups->cuts[backups->cut_count++ % CUTS_MAX];
    memory_release(*place);
    *place = memory_allocate_zeroed(sizeof(**place));
    (*place)->id = id;
    (*place)->load = -1;
    memset((*place)->owners, NO_GROUP, SLOT_COUNT);
    return *place;
}

/* Among the slots that the marks have so far, no link that was acknowledged before `moment`, or
 * before a link of the cut was sent, may be missing. */
static void check_chain(struct world *world, const struct seen_cut *cut, uint64_t moment) {
    const struct backups *backups = world->coordinator->backups;
    for (uint32_t i = 0; i < backups->link_count; i++)
        if (cut->has_link[i] && backups->links[i].sent_at > moment)
            moment = backups->links[i].sent_at;
    for (uint32_t i = 0; i < backups->link_count; i++) {
        const struct chain_link *link = &backups->links[i];
        if (!cut->has_link[i] && link->acknowledged_at != 0 && link->acknowledged_at < moment &&
            cut->owners[key_slot(bytes_of_text(link->key))] != NO_GROUP)
            world_violation(world, "cut %llu lacks %s, but not what came after it",
                            (unsigned long long)cut->id.number, link->key);
    }
}

static void check_slots(struct world *world, const struct seen_cut *cut) {
    const uint8_t *missing = memchr(cut->owners, NO_GROUP, SLOT_COUNT);
    if (missing != NULL)
        world_violation(world, "slot %td is in no file of cut %llu", missing - cut->owners,
                        (unsigned long long)cut->id.number);
}

static void note_mark(struct world *world, const struct storages *storages) {
    struct backups *backups = world->coordinator->backups;
    const struct shard_state *shards = storages_shards(storages);
    struct cut_id id = storages_cuts(storages)->mark.id;
    struct seen_cut *cut = find_cut(backups, id);
    if (cut == NULL) cut = add_cut(backups, id);
    if (cut->marked >> world->group & 1) return;
    cut->marked |= 1u << world->group;
    world_trace(world, id.number, "has marked cut %llu", (unsigned long long)id.number);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        if (shards != NULL && shards->owners[slot] != SHARD_SELF) continue;
        if (cut->owners[slot] != NO_GROUP)
            world_violation(world, "slot %u is in two files of cut %llu", slot,
                            (unsigned long long)id.number);
        cut->owners[slot] = (uint8_t)world->group;
    }
    for (uint32_t i = 0; i < backups->link_count; i++) {
        struct bytes key = bytes_of_text(backups->links[i].key);
        if (keyspace_physical(storages, 0, key) == NULL) continue;
        cut->has_link[i] = true;
        if (cut->owners[key_slot(key)] != world->group)
            world_violation(world, "its file has %s, but not that slot", backups->links[i].key);
    }
    check_chain(world, cut, 0);
    restores_check_mark(world, storages, &cut->load);
    if (cut->marked == (1u << world->coordinator->group_count) - 1) check_slots(world, cut);
}

/* --- faults ----------------------------------------------------------------------------------- */

/* False unless the message is a coordinator's request. */
static bool read_request(struct bytes message, struct cut_entry *request) {
    struct wire wire = {.rest = message};
    struct shard_address sender;
    (void)wire_take(&wire, 2 + 3 * sizeof(struct shard_id));
    shard_address_take(&wire, &sender);
    return message.data[1] == MESSAGE_CUT && cut_entry_read(wire.rest, request);
}

/* READY comes after the source's mark, and one group's mark comes after TAKE or after its hold. */
uint64_t backups_delay_us(struct world *world, uint32_t to, struct bytes message) {
    const struct backups *backups = world->coordinator->backups;
    if (backups->per_mille == 0 || world->healed || backups->began_us == 0) return 0;
    uint64_t hold_us = world->replica_config.shards.step_timeout_us / 2;
    if (message.data[1] == MESSAGE_PROGRESS && world->now_us - backups->began_us < hold_us / 2)
        return world_below(world, hold_us);
    struct cut_entry request;
    if (!read_request(message, &request) || request.action < CUT_MARK) return 0;
    uint32_t dice = request.id.token;
    if (dice % 2 == 0 || dice / 4 % world->coordinator->group_count != to) return 0;
    return request.action == CUT_MARK && dice / 2 % 2 == 0 ? hold_us * 3 / 4 : hold_us * 3 / 2;
}

/* --- the driver ------------------------------------------------------------------------------- */

static void note_result(struct world *world, struct backup_node *own,
                        const struct cut_result *result) {
    struct backups *backups = world->coordinator->backups;
    world_trace(world, result->id.number, "its backup ends: %s", result->error);
    if (result->error[0] != '\0') return;
    const struct seen_cut *cut = find_cut(backups, result->id);
    if (cut == NULL || (uint32_t)__builtin_popcount(cut->marked) != result->count) {
        world_violation(world, "a backup is complete without a file of each shard");
        return;
    }
    check_slots(world, cut);
    check_chain(world, cut, own->began_at);
    world->result->figures.backups_completed++;
    backups->is_done |= own->is_last;
}

/* Two nodes may coordinate at once. */
static void coordinate(struct world *world, struct node *node, struct backup_node *own) {
    struct backups *backups = world->coordinator->backups;
    if (own->coordinates) {
        const struct cut_result *result = replica_cut_result(node->replica);
        bool is_abandoned = backups->is_done || (!world->healed && world_chance(world, 1));
        if (result == NULL && !is_abandoned) return;
        if (result != NULL) note_result(world, own, result);
        replica_cut_end(node->replica);
        own->coordinates = false;
    }
    if (backups->is_done || world->now_us < backups->next_us || !ownership_is_listed(world) ||
        storages_shards(replica_storages(node->replica)) == NULL ||
        !replica_serves(node->replica) ||
        !world_chance(world, ownership_has_open_step(world) ? 300 : 20))
        return;
    world_trace(world, node->id, "n%u begins a backup", node->id);
    CHECK(replica_cut_begin(node->replica, true));
    own->coordinates = true;
    backups->began_us = world->now_us;
    own->is_last = backups->is_finishing;
    own->began_at = clients_moment(world);
    backups->next_us =
        world->now_us + (backups->is_finishing ? 4 * world->replica_config.shards.step_timeout_us
                                               : world_paced_us(world, 400, 3));
}

static bool write_file(struct world *world, struct node *node, struct backup_node *own) {
    struct replica *replica = node->replica;
    struct replica_snapshot_status status = replica_snapshot_status(replica);
    if (own->writes && (status.made > own->made || status.phase <= REPLICA_SNAPSHOT_IDLE)) {
        replica_cut_file_ended(replica, status.made > own->made ? NULL : "has lost its snapshot");
        own->writes = false;
    }
    bool is_busy = own->writes || status.asked_for || !replica_snapshot_may_begin(replica);
    if (replica_cut_wants_report(replica))
        replica_cut_report(replica, (struct cut_driver_report){.is_busy = is_busy,
                                                               .progress = node->snapshot.size +
                                                                           node->snapshot_written});
    if (!replica_cut_file_is_due(replica)) return false;
    if (!world->coordinator->backups->is_done) note_mark(world, replica_storages(replica));
    if (is_busy) {
        replica_cut_file_ended(replica, "was writing another snapshot");
        return false;
    }
    replica_cut_file_begun(replica);
    own->writes = true;
    own->made = status.made;
    return true;
}

bool backups_tend(struct world *world, struct node *node) {
    if (world->coordinator == NULL || world->coordinator->backups->per_mille == 0) return false;
    if (node->is_witness || replica_state(node->replica) != REPLICA_RUNNING) return false;
    struct backup_node *own = &world->coordinator->backups->nodes[world->group][node->id];
    uint64_t boot = node->boot_seed + node->boots; /* A new node may get the id of a removed one. */
    if (own->boot != boot) *own = (struct backup_node){.boot = boot};
    coordinate(world, node, own);
    return write_file(world, node, own);
}

bool backups_are_done(struct coordinator *coordinator) {
    coordinator->backups->is_finishing = true;
    return coordinator->backups->per_mille == 0 || coordinator->backups->is_done;
}
