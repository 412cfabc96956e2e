/* catalogs.c: see catalogs.h.
 *
 * The operators' changes each add a numbered selector to one user. That is not idempotent, so the
 * user shows which changes a shard has, and whether one has run twice. */
#include "tests/simulator/shards/catalogs.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/memory.h"
#include "src/replica/shards/group_summary.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_content.h"
#include "tests/simulator/dialogue.h"
#include "tests/simulator/shards/standalone.h"

enum { MARKS_MAX = 64 };

enum operator_request { REQUEST_NONE, REQUEST_MARK, REQUEST_UNIFY };

/* What a group has committed, and what its operator waits for. */
struct group {
    struct shard_id cluster;
    struct catalog_version version, content, first;
    uint64_t first_hash, fingerprint, hash;
    uint64_t marks; /* as bits */
    uint32_t level;
    bool is_home, has_left;
    uint32_t remaining;   /* the groups that it lists and has not forgotten, as bits */
    uint64_t listed_from; /* the moment since which all shards do that for it; 0: they do not */
    uint64_t step;
    uint8_t phase;
    struct catalog_version frozen_content; /* when that step began */

    uint64_t upgrade_us;
    bool wants_own_user;
    enum operator_request request;
    uint32_t mark;
};

struct known_version {
    struct shard_id cluster;
    struct catalog_version version;
    uint64_t hash;
};

struct catalogs {
    struct group groups[GROUPS_MAX];
    /* Of struct known_version: the newest that a home has made in each epoch, and each content. */
    struct buffer made, contents;
    bool is_one;           /* all groups have shared one catalog, and no UNIFY is in doubt */
    uint32_t open_unifies; /* without a reply that tells whether they have run */
    uint32_t mark_count;
    uint64_t sent_at[MARKS_MAX]; /* moments */
    uint64_t confirmed, refused; /* marks, as bits */
};

static uint64_t dice_of(const struct coordinator *coordinator) {
    if (coordinator->options[0].has_memory) return 100; /* The catalogs are left alone. */
    return random_mix(coordinator->options[0].seed ^ 0x436174) % 100;
}

bool catalogs_are_busy(const struct coordinator *coordinator) {
    return dice_of(coordinator) < 25;
}

bool catalogs_begin_apart(const struct coordinator *coordinator) {
    return dice_of(coordinator) < 9 && !coordinator->options[0].has_restores &&
           !standalone_choices(&coordinator->groups[0])->is_gentle;
}

struct catalogs *catalogs_create(struct world *world) {
    struct coordinator *coordinator = world->coordinator;
    struct catalogs *catalogs = memory_allocate_zeroed(sizeof(*catalogs));
    catalogs->is_one = coordinator->claims != NULL || !catalogs_begin_apart(coordinator);
    bool differ = !catalogs->is_one && world_chance(world, 500);
    for (uint32_t i = 0; i < coordinator->group_count && !catalogs->is_one; i++) {
        struct world *older = &coordinator->groups[i];
        older->upgrade_us = 0;
        older->replica_config.protocol = LEVEL_FLOOR;
        catalogs->groups[i].upgrade_us = world_between(world, 1, 12) * coordinator->election_us;
        catalogs->groups[i].wants_own_user = differ && world_chance(world, 700);
    }
    return catalogs;
}

void catalogs_destroy(struct catalogs *catalogs) {
    buffer_clear(&catalogs->made);
    buffer_clear(&catalogs->contents);
    memory_release(catalogs);
}

static struct group *group_of(const struct world *world) {
    return &world->coordinator->catalogs->groups[world->group];
}

static bool shares(const struct group *group) {
    return catalog_version_is_set(group->version);
}

/* NULL unless that group is a shard of the cluster. */
static const struct group *listed_group(const struct coordinator *coordinator, uint32_t index) {
    return ownership_is_listed(&coordinator->groups[index]) ? &coordinator->catalogs->groups[index]
                                                            : NULL;
}

/* --- upgrades ------------------------------------------------------------------------------- */

static bool awaits_upgrade(const struct world *world) {
    return world->replica_config.protocol == LEVEL_FLOOR;
}

bool catalogs_hold_back(void *node) {
    return awaits_upgrade(((const struct node *)node)->world);
}

void catalogs_adapt_message(const struct node *to, struct buffer *message) {
    enum { FROM_END = GROUP_SUMMARY_SIZE + sizeof(uint64_t) + sizeof(uint32_t) };
    if (message->data[1] == MESSAGE_MEET && awaits_upgrade(to->world))
        message->data[message->size - FROM_END] = ANONYMOUS_NONE;
}

/* The processes keep running: other faults restart them often enough. */
static void upgrade(struct world *world) {
    world_trace(world, 0, "the operator upgrades all nodes");
    world->replica_config.protocol = LEVEL_NEWEST;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica == NULL) continue;
        world->nodes[id].protocol = replica->config.protocol = LEVEL_NEWEST;
        if (replica->shard_links != NULL) replica->shard_links->catalog.hashed_changes = 0;
        for (uint32_t peer = 1; peer <= world->node_count; peer++)
            if (replica->speaks[peer] != 0) replica_peer_speaks(replica, peer, LEVEL_NEWEST);
    }
}

bool catalogs_are_shared(const struct coordinator *coordinator) {
    uint32_t listed = 0, sharing = 0;
    for (uint32_t i = 0; i < coordinator->group_count; i++) {
        const struct group *group = listed_group(coordinator, i);
        listed += group != NULL;
        sharing += group != NULL && shares(group);
    }
    return listed < 2 || sharing == listed;
}

/* Whether `apart` will not come to share a catalog with `other` by itself. */
static bool stays_apart(const struct group *apart, const struct group *other) {
    if (shares(apart)) return false;
    return shares(other) ? apart->is_home || apart->hash != other->first_hash
                         : apart->hash != other->hash;
}

static bool needs_unify(const struct coordinator *coordinator) {
    bool needs = false;
    for (uint32_t i = 0; i < coordinator->group_count; i++) {
        const struct group *group = listed_group(coordinator, i);
        if (group != NULL && group->level < LEVEL_NEWEST) return false;
        for (uint32_t k = 0; group != NULL && k < coordinator->group_count; k++)
            needs |= listed_group(coordinator, k) != NULL &&
                     stays_apart(group, listed_group(coordinator, k));
    }
    return needs;
}

static void write_unify(struct world *world, const struct node *node, struct buffer *out) {
    struct buffer content = {0};
    catalog_content_write(replica_storages(node->replica), world->registry, &content);
    world_trace(world, content.size, "the operator sends UNIFY");
    buffer_append_format(out, "*4\r\n$4\r\nRAFT\r\n$6\r\nSHARDS\r\n$5\r\nUNIFY\r\n$%zu\r\n",
                         content.size);
    buffer_append_bytes(out, buffer_bytes(&content));
    buffer_append_bytes(out, BYTES("\r\n"));
    buffer_clear(&content);
    group_of(world)->request = REQUEST_UNIFY;
    world->coordinator->catalogs->open_unifies++;
}

static void note_unity(struct coordinator *coordinator) {
    struct catalogs *catalogs = coordinator->catalogs;
    if (catalogs->is_one || catalogs->open_unifies > 0 || !operators_have_met(coordinator)) return;
    for (uint32_t i = 0; i < coordinator->group_count; i++)
        if (!shares(&catalogs->groups[i]) ||
            catalog_version_compare(catalogs->groups[i].first, catalogs->groups[0].first) != 0)
            return;
    catalogs->is_one = true;
}

/* --- the operators -------------------------------------------------------------------------- */

static bool ask_while_apart(struct world *world, const struct node *node, bool is_finishing,
                            struct buffer *out) {
    struct group *own = group_of(world);
    if (own->wants_own_user && awaits_upgrade(world)) {
        char words[64];
        snprintf(words, sizeof(words), "RAFT USER local%u resetchannels on", world->group);
        dialogue_write(out, words);
        own->wants_own_user = false;
        return true;
    }
    if (awaits_upgrade(world) && (is_finishing || world->now_us >= own->upgrade_us)) upgrade(world);
    bool is_ready = storages_level(replica_storages(node->replica)) == LEVEL_NEWEST &&
                    ownership_is_listed(world);
    if (!is_ready || !needs_unify(world->coordinator) || !world_chance(world, 300)) return false;
    write_unify(world, node, out);
    return true;
}

bool catalogs_ask(struct world *world, const struct node *node, bool is_finishing,
                  struct buffer *out) {
    struct catalogs *catalogs = world->coordinator->catalogs;
    struct group *own = group_of(world);
    note_unity(world->coordinator);
    if (!catalogs->is_one) return ask_while_apart(world, node, is_finishing, out);
    if (is_finishing || catalogs->mark_count == MARKS_MAX || !catalogs_take_changes(world) ||
        !world_chance(world, 300))
        return false;
    char words[64];
    own->request = REQUEST_MARK;
    own->mark = catalogs->mark_count++;
    catalogs->sent_at[own->mark] = clients_moment(world);
    snprintf(words, sizeof(words), "RAFT USER marked resetchannels (~mark%u)", own->mark);
    world_trace(world, own->mark, "the operator sends mark %u", own->mark);
    dialogue_write(out, words);
    return true;
}

void catalogs_forget_request(struct world *world) {
    group_of(world)->request = REQUEST_NONE;
}

static void confirm_mark(struct world *world, uint32_t mark) {
    struct coordinator *coordinator = world->coordinator;
    coordinator->catalogs->confirmed |= 1ull << mark;
    world->result->figures.changes_confirmed++;
    world->result->figures.changes_passed_on += !group_of(world)->is_home;
    for (uint32_t i = 0; i < coordinator->group_count; i++) {
        const struct group *group = listed_group(coordinator, i);
        if (group != NULL && (group->marks >> mark & 1) == 0 &&
            catalogs_have_awaited(&coordinator->groups[i], coordinator->catalogs->sent_at[mark]))
            world_violation(world, "mark %u has got its OK, but g%u lacks it", mark, i);
    }
}

void catalogs_take(struct world *world, const struct reply_value *value) {
    struct catalogs *catalogs = world->coordinator->catalogs;
    struct group *own = group_of(world);
    enum operator_request request = own->request;
    own->request = REQUEST_NONE;
    if (request == REQUEST_UNIFY) {
        catalogs->open_unifies--;
        world->result->figures.catalogs_unified += dialogue_is_status(value, "OK");
    }
    if (request != REQUEST_MARK || world->coordinator->split.has_begun) return;
    if (dialogue_certainly_not(value))
        catalogs->refused |= 1ull << own->mark;
    else if (catalogs_leave_in_doubt(world, value))
        world->result->figures.changes_unconfirmed++;
    else if (dialogue_is_status(value, "OK"))
        confirm_mark(world, own->mark);
    else
        world_violation(world, "mark %u gets a wrong reply", own->mark);
}

void catalogs_prefer_slot(struct world *world, uint16_t *slot) {
    if (catalogs_are_busy(world->coordinator) && world_chance(world, 300)) *slot = 0;
}

/* --- for granting.c ------------------------------------------------------------------------- */

bool catalogs_take_changes(const struct world *world) {
    return catalogs_are_busy(world->coordinator) && world->coordinator->catalogs->is_one &&
           ownership_is_listed(world);
}

/* A shard that has left the cluster changes only its own users. */
bool catalogs_leave_in_doubt(const struct world *world, const struct reply_value *value) {
    return dialogue_is_unconfirmed(value) || group_of(world)->has_left;
}

bool catalogs_have_awaited(const struct world *world, uint64_t since) {
    return group_of(world)->listed_from != 0 && group_of(world)->listed_from < since;
}

/* --- following the committed state ---------------------------------------------------------- */

static void note_listing(struct world *world, const struct shard_state *state) {
    struct coordinator *coordinator = world->coordinator;
    uint32_t remaining = 0, listed_by_all = UINT32_MAX;
    for (uint32_t i = 0; i < state->record_count; i++)
        if (!shard_is_forgotten(&state->records[i]))
            remaining |= 1u << ownership_group_of(world, &state->records[i].id);
    if (remaining == group_of(world)->remaining) return;
    group_of(world)->remaining = remaining;
    group_of(world)->has_left |= !shard_state_is_listed(state, SHARD_SELF);
    for (uint32_t i = 0; i < coordinator->group_count; i++)
        if (ownership_is_member(&coordinator->groups[i]) && i != coordinator->lost)
            listed_by_all &= coordinator->catalogs->groups[i].remaining;
    for (uint32_t i = 0; i < coordinator->group_count; i++) {
        struct group *group = &coordinator->catalogs->groups[i];
        if ((listed_by_all >> i & 1) == 0)
            group->listed_from = 0;
        else if (group->listed_from == 0)
            group->listed_from = clients_moment(world);
    }
}

static uint64_t read_marks(struct world *world, const struct storages *storages) {
    const struct account *account = storages_find_user(storages, BYTES("marked"));
    struct bytes rest = account == NULL ? BYTES("") : buffer_bytes(&account->text);
    uint64_t marks = 0;
    for (const char *at; (at = memmem(rest.data, rest.size, "~mark", 5)) != NULL;) {
        unsigned long mark = strtoul(at + 5, NULL, 10);
        if ((marks >> mark & 1) != 0) world_violation(world, "mark %lu has run twice", mark);
        marks |= 1ull << mark;
        rest = bytes_slice(rest, (size_t)(at + 5 - rest.data), SIZE_MAX);
    }
    return marks;
}

/* Adds one without a counter and a hash if there is none. */
static struct known_version *find_version(struct buffer *list, const struct group *group,
                                          struct catalog_version version, bool is_exact) {
    struct known_version *known = (struct known_version *)(void *)list->data;
    size_t count = list->size / sizeof(*known);
    for (size_t i = 0; i < count; i++)
        if (shard_id_equal(&known[i].cluster, &group->cluster) &&
            known[i].version.epoch == version.epoch &&
            (!is_exact || known[i].version.counter == version.counter))
            return &known[i];
    struct known_version added = {group->cluster, {version.epoch, is_exact ? version.counter : 0}};
    buffer_append(list, &added, sizeof(added));
    return (struct known_version *)(void *)list->data + count;
}

static void check_version(struct world *world, const struct group *before) {
    struct catalogs *catalogs = world->coordinator->catalogs;
    const struct group *own = group_of(world);
    bool may_part = !catalogs->is_one || own->has_left;
    if (shard_id_equal(&own->cluster, &before->cluster) && (shares(own) || !may_part) &&
        catalog_version_compare(own->version, before->version) < 0)
        world_violation(world, "the version of its catalog falls");
    if (!shares(own)) return;
    world_trace(world, own->version.counter, "has catalog %u.%llu with the content of %llu",
                own->version.epoch, (unsigned long long)own->version.counter,
                (unsigned long long)own->content.counter);
    struct known_version *made = find_version(&catalogs->made, own, own->version, false);
    if (own->version.counter > made->version.counter) {
        if (!own->is_home && !before->is_home)
            world_violation(world, "it has a catalog that no home has made");
        made->version = own->version;
    }
    struct known_version *content = find_version(&catalogs->contents, own, own->content, true);
    if (content->hash != 0 && content->hash != own->hash)
        world_violation(world, "its users, functions or settings are not those of their version");
    content->hash = own->hash;
    world->result->figures.catalogs_found_equal +=
        !shares(before) && own->is_home && own->first_hash != 0;
}

/* A change may follow the decision to give other slots, but not the decision to give slot 0. */
static void check_step(struct world *world, const struct shard_state *state) {
    struct catalogs *catalogs = world->coordinator->catalogs;
    struct group *own = group_of(world);
    const struct shard_step *step = &state->step;
    if (step->number == own->step && step->phase == own->phase) return;
    if (step->number != own->step)
        own->frozen_content =
            step->phase == STEP_FROZEN ? own->content : (struct catalog_version){0};
    own->step = step->number;
    own->phase = step->phase;
    if (step->phase != STEP_GIVEN) return;
    uint32_t index = ownership_group_of(world, &state->records[step->target].id);
    const struct group *target = &catalogs->groups[index];
    if (!shares(own) || !catalogs->is_one) return;
    if (catalog_version_compare(target->content, own->frozen_content) < 0)
        world_violation(world, "it gives keys to g%u, which lacks its users", index);
    if (step->range.first != 0) return;
    world->result->figures.homes_moved++;
    if (catalog_version_compare(target->version, own->version) < 0)
        world_violation(world, "it gives slot 0 to g%u, which has an older catalog", index);
}

void catalogs_check(struct world *world, struct storages *storages) {
    const struct shard_state *state = storages_shards(storages);
    const struct catalog_head *head = &state->catalog.head;
    struct group *own = group_of(world), before = *own;
    own->cluster = state->cluster;
    own->version = head->version;
    own->content = head->content;
    own->first = head->first;
    own->first_hash = head->first_hash;
    own->is_home = shard_state_is_home(state);
    own->level = storages_level(storages);
    own->fingerprint = catalog_content_fingerprint(storages);
    bool has_changed = own->fingerprint != before.fingerprint || own->level != before.level;
    if (has_changed) {
        own->hash = catalog_content_hash(storages, world->registry);
        own->marks = read_marks(world, storages);
    }
    note_listing(world, state);
    if (has_changed || catalog_version_compare(own->version, before.version) != 0)
        check_version(world, &before);
    check_step(world, state);
    world->result->figures.homes_inherited +=
        own->is_home && !before.is_home && world->coordinator->lost != NO_GROUP && shares(own);
}

/* --- the end -------------------------------------------------------------------------------- */

bool catalogs_are_equal(const struct world *a, const struct world *b) {
    return catalog_content_hash(replica_storages(world_newest(a)), a->registry) ==
           catalog_content_hash(replica_storages(world_newest(b)), b->registry);
}

const char *catalogs_unfinished(const struct world *world) {
    const struct coordinator *coordinator = world->coordinator;
    const struct group *own = listed_group(coordinator, world->group);
    for (uint32_t i = 0; own != NULL && i < coordinator->group_count; i++) {
        const struct group *other = listed_group(coordinator, i);
        if (other == NULL || other == own) continue;
        if (!shares(own)) return "it does not share the catalog";
        if (catalog_version_compare(own->version, other->version) != 0 || own->hash != other->hash)
            return "its catalog differs from another shard's";
    }
    return NULL;
}

void catalogs_judge(struct world *world) {
    const struct catalogs *catalogs = world->coordinator->catalogs;
    const struct group *own = listed_group(world->coordinator, world->group);
    if (own != NULL && (catalogs->confirmed & ~own->marks) != 0)
        world_violation(world, "it has lost mark %d, which had got its OK",
                        __builtin_ctzll(catalogs->confirmed & ~own->marks));
    if (own != NULL && (catalogs->refused & own->marks) != 0)
        world_violation(world, "it has mark %d, which was refused",
                        __builtin_ctzll(catalogs->refused & own->marks));
}
