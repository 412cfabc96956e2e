/* eviction.c: see eviction.h. */
#include "storages/generic/eviction.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/prefetch.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/key_usage.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"

enum {
    LEFT_OVER_MAX = 1024,
    NAME_SIZE = 9, /* database, position, hash */
};

struct victim {
    uint32_t position, hash;
    uint8_t db;
    bool is_asked, is_known; /* eviction_ask() */
    uint64_t merit;          /* the larger, the sooner it goes */
};

void eviction_clear(struct eviction *eviction) {
    memory_release(eviction->victims);
    *eviction = (struct eviction){0};
}

/* The same on every node. */
static uint32_t name_hash(const struct item *item) {
    return (uint32_t)hash_bytes(item_key_span(item), 0);
}

/* --- choosing -----------------------------------------------------------------------------------
 */

static uint64_t merit_of(const struct storages *storages, const struct item *item) {
    int64_t policy = storages->settings.maxmemory_policy;
    if (policy == EVICT_VOLATILE_TTL)
        return UINT64_MAX - (uint64_t)storages_log_ms(storages, item_deadline(item));
    if (eviction_by_frequency(policy)) return 255 - key_usage_frequency(&storages->access, item);
    if (policy == EVICT_VOLATILE_LRU || policy == EVICT_ALL_LRU || eviction_by_modification(policy))
        return key_usage_idle_s(&storages->access, item);
    return 0; /* at random: as they were drawn */
}

/* Evicting it would void the copy that is on its way to another shard. */
static bool is_frozen(const struct storages *storages, uint8_t db, const struct item *item) {
    return storages_key_is_frozen(storages, db, item_key_span(item));
}

static bool may_go(const struct storages *storages, uint8_t db, const struct item *item) {
    if (item == NULL || feeds_find(&storages->feeds, db, item_key_span(item)) >= 0) return false;
    /* The target already has a copy, so the key would come back. The next GIVEs delete it. */
    if (storages_key_is_leftover(storages, db, item_key_span(item))) return false;
    if (storages_key_is_unclaimed(storages, db, item_key_span(item))) return false;
    if (is_frozen(storages, db, item) &&
        !INJECTED(storages->planted_shards, SHARD_PLANTED_EVICT_FROZEN))
        return false;
    return !eviction_is_volatile(storages->settings.maxmemory_policy) ||
           (item->flags & ITEM_DEADLINE) != 0;
}

/* Still there, and with the merit that it has by now. */
static bool refresh(const struct storages *storages, struct victim *victim) {
    const struct table *table = storages->databases[victim->db].table;
    if (victim->position >= table_span(table)) return false;
    const struct item *item = table_at(table, victim->position);
    if (!may_go(storages, victim->db, item) || name_hash(item) != victim->hash) return false;
    victim->merit = merit_of(storages, item);
    return true;
}

static void forget_those_gone(struct eviction *eviction, const struct storages *storages) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < eviction->count; i++)
        if (refresh(storages, &eviction->victims[i]))
            eviction->victims[kept++] = eviction->victims[i];
    eviction->count = kept;
}

/* How many keys of the database the policy lets go. */
static uint32_t candidates_of(const struct storages *storages, unsigned db) {
    const struct database *database = &storages->databases[db];
    if (eviction_is_volatile(storages->settings.maxmemory_policy))
        return database->spans.heap.count + database->dates.heap.count;
    return table_size(database->table);
}

/* Positions are those of the table, where one may be free (NULL), or count the keys that expire. */
static uint32_t positions_of(const struct storages *storages, unsigned db) {
    return eviction_is_volatile(storages->settings.maxmemory_policy)
               ? candidates_of(storages, db)
               : table_span(storages->databases[db].table);
}

static const struct item *candidate_at(const struct storages *storages, unsigned db, uint32_t at) {
    const struct database *database = &storages->databases[db];
    if (!eviction_is_volatile(storages->settings.maxmemory_policy))
        return table_at(database->table, at);
    bool is_span = at < database->spans.heap.count;
    return deadlines_at(is_span ? &database->spans : &database->dates,
                        is_span ? at : at - database->spans.heap.count);
}

bool eviction_is_enabled(const struct storages *storages) {
    return storages->settings.maxmemory_policy != EVICT_NOTHING && !storages_is_read_only(storages);
}

/* Only feeds and the keys of a moving slot are exempt. If there are many, they are about to leave.
 */
bool eviction_has_candidate(const struct storages *storages) {
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        for (uint32_t at = 0; at < positions_of(storages, db); at++)
            if (at == EVICTION_VICTIMS_MAX ||
                may_go(storages, (uint8_t)db, candidate_at(storages, db, at)))
                return true;
    return false;
}

uint64_t eviction_count_exempt(const struct storages *storages) {
    uint64_t count = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        count += table_size(storages->databases[db].table) - candidates_of(storages, db);
    return count;
}

static void add_victim(struct eviction *eviction, const struct storages *storages, unsigned db,
                       uint32_t at) {
    const struct table *table = storages->databases[db].table;
    const struct item *item = candidate_at(storages, db, at);
    if (!may_go(storages, (uint8_t)db, item)) return;
    if (eviction_is_volatile(storages->settings.maxmemory_policy))
        at = table_position(table, item, table_hash(table, item_key_span(item)));
    eviction->victims[eviction->count++] = (struct victim){.position = at,
                                                           .hash = name_hash(item),
                                                           .db = (uint8_t)db,
                                                           .merit = merit_of(storages, item)};
}

/* Draws in groups, so that the cache misses of a group overlap. */
static void add_draws(struct eviction *eviction, struct storages *storages, unsigned db,
                      uint32_t draws) {
    enum { GROUP = 32 };
    uint32_t drawn[GROUP], positions = positions_of(storages, db);
    for (uint32_t count; draws > 0; draws -= count) {
        count = draws < GROUP ? draws : GROUP;
        for (uint32_t i = 0; i < count; i++)
            drawn[i] = (uint32_t)random_below(&storages->access.random, positions);
        for (uint32_t i = 0; i < count; i++)
            prefetch_line(candidate_at(storages, db, drawn[i]));
        for (uint32_t i = 0; i < count; i++)
            add_victim(eviction, storages, db, drawn[i]);
    }
}

static bool goes_before(const struct victim *a, const struct victim *b) {
    if (a->merit != b->merit) return a->merit > b->merit;
    return ((uint64_t)a->db << 32 | a->position) < ((uint64_t)b->db << 32 | b->position);
}

/* A stable merge sort with inlined comparisons. `spare` holds half of the victims. */
static void sort_victims(struct victim *victims, uint32_t count, struct victim *spare) {
    if (count < 2) return;
    uint32_t half = count / 2;
    sort_victims(victims, half, spare);
    sort_victims(victims + half, count - half, spare);
    if (!goes_before(&victims[half], &victims[half - 1])) return;
    memcpy(spare, victims, half * sizeof(*spare));
    for (uint32_t left = 0, right = half, to = 0; left < half; to++) {
        bool is_right = right < count && goes_before(&victims[right], &spare[left]);
        victims[to] = *(is_right ? &victims[right] : &spare[left]);
        right += is_right;
        left += !is_right;
    }
}

static void drop_doubles(struct eviction *eviction) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < eviction->count; i++) {
        const struct victim *victim = &eviction->victims[i];
        const struct victim *last = kept == 0 ? NULL : &eviction->victims[kept - 1];
        if (last != NULL && last->db == victim->db && last->position == victim->position) continue;
        eviction->victims[kept++] = *victim;
    }
    eviction->count = kept;
}

static uint64_t size_of(const struct storages *storages, const struct victim *victim) {
    const struct item *item = table_at(storages->databases[victim->db].table, victim->position);
    enum item_type type = item_type_of(item);
    uint64_t value =
        type == ITEM_RECORD ? 0 : storages_class(storages, type)->memory(item_value(item));
    return item_memory(item) + value;
}

static uint64_t all_candidates(const struct storages *storages) {
    uint64_t all = 0;
    for (unsigned db = 0; db < storages_database_count(storages); db++)
        all += candidates_of(storages, db);
    return all;
}

/* Draws as many keys for each that is wanted as the setting says. */
static void draw_for(struct eviction *eviction, struct storages *storages, uint32_t wanted) {
    uint64_t all = all_candidates(storages);
    if (all == 0) return;
    uint64_t draws = (uint64_t)wanted * (uint64_t)storages->settings.maxmemory_samples;
    if (draws > 5 * EVICTION_VICTIMS_MAX) draws = 5 * EVICTION_VICTIMS_MAX;
    if (eviction->capacity < eviction->count + draws + STORAGES_DATABASES_MAX) {
        eviction->capacity = eviction->count + (uint32_t)draws + STORAGES_DATABASES_MAX;
        eviction->victims =
            memory_resize(eviction->victims, eviction->capacity * sizeof(*eviction->victims));
    }
    for (unsigned db = 0; db < storages_database_count(storages); db++) {
        uint64_t candidates = candidates_of(storages, db);
        if (candidates > 0)
            add_draws(eviction, storages, db, (uint32_t)(draws * candidates / all) + 1);
    }
}

static void write_name(struct buffer *names, const struct victim *victim) {
    buffer_append_byte(names, (char)victim->db);
    buffer_append_u32(names, victim->position);
    buffer_append_u32(names, victim->hash);
}

/* Names the best, of whom enough is known; returns how many. */
static uint32_t take_best(struct eviction *eviction, const struct storages *storages,
                          uint32_t wanted, uint64_t bytes, uint64_t *chosen, struct buffer *names) {
    uint32_t taken = 0, kept = 0;
    for (uint32_t i = 0; i < eviction->count; i++) {
        const struct victim *victim = &eviction->victims[i];
        bool may_be_taken = victim->is_known || !eviction->asks_others;
        if (taken < wanted && *chosen < bytes && may_be_taken) {
            *chosen += size_of(storages, victim);
            write_name(names, victim);
            taken++;
        } else {
            eviction->victims[kept++] = *victim;
        }
    }
    eviction->count = kept;
    return taken;
}

uint64_t eviction_choose(struct eviction *eviction, struct storages *storages, uint64_t bytes,
                         struct buffer *names) {
    enum { FIRST_ROUND = 16 };
    uint64_t chosen = 0;
    uint32_t count = 0;
    /* A key that was named may be drawn again: so a few keys would go round without an end. */
    uint64_t candidates = all_candidates(storages);
    uint32_t count_max =
        candidates < EVICTION_VICTIMS_MAX ? (uint32_t)candidates : EVICTION_VICTIMS_MAX;
    forget_those_gone(eviction, storages);
    /* The first round tells how large keys are. */
    for (uint32_t wanted = FIRST_ROUND; chosen < bytes && count < count_max;) {
        draw_for(eviction, storages, wanted);
        struct victim *spare = memory_allocate((eviction->count / 2 + 1) * sizeof(*spare));
        sort_victims(eviction->victims, eviction->count, spare);
        memory_release(spare);
        drop_doubles(eviction);
        if (eviction->count == 0) break;
        uint32_t taken = take_best(eviction, storages, wanted, bytes, &chosen, names);
        count += taken;
        if (taken == 0 && eviction->asks_others) break;
        uint64_t more = bytes > chosen ? (bytes - chosen) * count / (chosen + 1) + 1 : 0;
        wanted =
            more > EVICTION_VICTIMS_MAX - count ? EVICTION_VICTIMS_MAX - count : (uint32_t)more;
    }
    if (eviction->count > LEFT_OVER_MAX) eviction->count = LEFT_OVER_MAX;
    return chosen;
}

/* --- what other nodes know ----------------------------------------------------------------------
 */

bool eviction_ask(struct eviction *eviction, struct buffer *names) {
    uint32_t asked = 0;
    for (uint32_t i = 0; i < eviction->count && asked < EVICTION_ASKED_MAX; i++) {
        struct victim *victim = &eviction->victims[i];
        if (victim->is_asked) continue;
        victim->is_asked = true;
        write_name(names, victim);
        asked++;
    }
    return asked > 0;
}

void eviction_note_answers(struct eviction *eviction) {
    for (uint32_t i = 0; i < eviction->count; i++)
        eviction->victims[i].is_known = eviction->victims[i].is_asked;
}

/* The item of this name; NULL: there is none by now. */
static struct item *find_named(const struct storages *storages, const char *name) {
    uint8_t db = (uint8_t)name[0];
    uint32_t position = load_u32(name + 1);
    const struct table *table = storages->databases[db].table;
    struct item *item = position < table_span(table) ? table_at(table, position) : NULL;
    return item != NULL && name_hash(item) == load_u32(name + 5) ? item : NULL;
}

/* Behind each name stands its age, or how often it is used: by this node's policy. */
bool eviction_tell_uses(const struct storages *storages, struct bytes names, struct buffer *uses) {
    if (names.size % NAME_SIZE != 0 || names.size > (size_t)NAME_SIZE * EVICTION_ASKED_MAX)
        return false;
    const struct key_usage *access = &storages->access;
    buffer_append_byte(uses, access->by_frequency);
    for (size_t at = 0; at < names.size; at += NAME_SIZE) {
        const struct item *item = find_named(storages, names.data + at);
        if (item == NULL) continue;
        buffer_append(uses, names.data + at, NAME_SIZE);
        buffer_append_u32(uses, access->by_frequency ? key_usage_frequency(access, item)
                                                     : key_usage_idle_s(access, item));
    }
    return true;
}

/* Who uses a key most, or last, speaks for all: so hearing it twice changes nothing. */
bool eviction_hear_uses(struct storages *storages, struct bytes uses) {
    enum { USE_SIZE = NAME_SIZE + 4 };
    struct key_usage *access = &storages->access;
    if (uses.size % USE_SIZE != 1) return false;
    if (access->by_frequency != (uses.data[0] != 0)) return true;
    for (size_t at = 1; at < uses.size; at += USE_SIZE) {
        struct item *item = find_named(storages, uses.data + at);
        uint32_t told = load_u32(uses.data + at + NAME_SIZE);
        if (item == NULL || told > KEY_USAGE_MASK) continue;
        if (access->by_frequency && told > key_usage_frequency(access, item))
            key_usage_set_frequency(access, item, told);
        else if (!access->by_frequency && told < key_usage_idle_s(access, item))
            key_usage_set_idle(access, item, told);
    }
    return true;
}

/* --- carrying it out ----------------------------------------------------------------------------
 */

/* Positions stay as they are until the unit ends. */
static bool evict(struct command_call *call, const char *name) {
    struct item *item = find_named(call->storages, name);
    if (!may_go(call->storages, (uint8_t)name[0], item)) return false;
    call->db = (uint8_t)name[0];
    call->storages->statistics.evicted_keys++;
    if (call->storages->shards != NULL && command_has_level(call, LEVEL_OF_EVICT_OPTION))
        call->storages->shards->evicted_keys++;
    keyspace_changed(call, item_key_span(item), "evicted", 0);
    if (is_frozen(call->storages, call->db, item) &&
        !INJECTED(call->storages->planted_shards, SHARD_PLANTED_WRITE_WHILE_FROZEN))
        call->storages->shards->step.changes--;   /* SHARD_PLANTED_EVICT_FROZEN */
    struct meter *meter = &call->storages->meter; /* It cannot measure keys named by position. */
    if (meter->is_active) meter->growth -= (int64_t)keyspace_logical_size(call->storages, item);
    EFFECT(call, BYTES("DEL"), item_key_span(item));
    keyspace_delete_item(call, item);
    if (changes_are_tracked(call->storages) && !call->in_group) changes_commit(call->storages);
    return true;
}

static void run_evict(struct command_call *call) {
    struct bytes names = call->args[2];
    int64_t evicted = 0;
    if (names.size % NAME_SIZE != 0) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return;
    }
    uint8_t db = call->db;
    for (size_t at = 0; at < names.size; at += NAME_SIZE)
        evicted += evict(call, names.data + at);
    call->db = db;
    reply_integer(call->reply, evicted);
}

static const struct command commands[] = {
    {.id = COMMAND_ID_RAFT_EVICT,
     .name = "raft|evict",
     .scope = SCOPE_SHARD,
     .run = run_evict,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_OWN,
     .flags = COMMAND_WRITE | COMMAND_ADMIN | COMMAND_NOSCRIPT | COMMAND_NEVER_GROWS,
     .group = "server",
     .since = "7.0.0",
     .complexity = "O(N) for N keys",
     .summary = "Remove keys that the leader has chosen because memory is full"},
};

const struct command_family eviction_family = {commands, COUNT_OF(commands)};
