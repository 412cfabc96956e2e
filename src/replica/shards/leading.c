/* leading.c: connects the parts of the protocol between shards to the replica: when they run, and
 * how their entries enter the log and are applied. */
#include "base/memory.h"
#include "base/table.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/shards/relay.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/relay_entry.h"

struct shard_links *shards_links(struct replica *replica) {
    if (replica->shard_links == NULL)
        replica->shard_links = memory_allocate_zeroed(sizeof(struct shard_links));
    return replica->shard_links;
}

struct shard_link *shards_link(struct replica *replica, uint8_t shard) {
    const struct shard_state *state = storages_shards(replica->storages);
    CHECK(shard < state->record_count);
    struct shard_link *link = &shards_links(replica)->at[shard];
    const struct shard_id *id = &state->records[shard].id;
    if (shard_id_equal(&link->id, id)) return link;
    slot_validation_clear(&link->validation);
    *link = (struct shard_link){.id = *id, .known_us = replica->now.now_us};
    return link;
}

static void release_keys(struct shard_links *links) {
    slot_copy_clear(&links->export.copy);
    slot_census_clear(&links->measuring.census);
    for (size_t i = 0; i < COUNT_OF(links->at); i++)
        slot_validation_clear(&links->at[i].validation);
}

void shards_clear(struct replica *replica) {
    relay_destroy(replica);
    struct shard_links *links = replica->shard_links;
    if (links == NULL) return;
    for (struct shard_message *message; (message = replica_next_shard_message(replica)) != NULL;)
        shard_message_destroy(message);
    release_keys(links);
    buffer_clear(&links->meeting.answer);
    cuts_destroy(links->cuts);
    memory_release(links);
    replica->shard_links = NULL;
}

/* --- entries ---------------------------------------------------------------------------------- */

bool shards_are_led(const struct replica *replica) {
    return replica->leading && replica->applied_term == raft_term(replica->raft) &&
           replica->state == REPLICA_RUNNING && !replica->stopping && !replica->is_unloaded &&
           !replica_is_halted(replica) && !replica_is_handing_over(replica) &&
           replica_has_reached_floor(replica);
}

/* Other shards act on these entries, so even a single node with `raft-fsync no` must not lose
 * them. Otherwise a power failure would take whole slots, and not just the last writes. */
static bool needs_sync(const struct replica *replica, struct bytes entry) {
    return raft_members(replica->raft)->count == 1 && !relay_is_entry(replica->storages, entry);
}

/* The entries that end a step are small and few, so they may use the reserve of a full disk. */
static bool has_room(const struct replica *replica, struct bytes entry) {
    char kind = entry.data[0];
    bool ends_step =
        kind == SHARD_ENTRY_TAKE || kind == SHARD_ENTRY_DONE || kind == SHARD_ENTRY_ABORT ||
        (kind == SHARD_ENTRY_GIVE && storages_shards(replica->storages)->step.has_leftovers);
    return !journal_is_full(replica->journal) ||
           (ends_step && !journal_is_exhausted(replica->journal));
}

uint64_t shards_propose_buffer(struct replica *replica, struct buffer *entry) {
    uint64_t index = 0;
    /* An earlier proposal of the same call may have made this node step down. */
    if (replica->leading && has_room(replica, buffer_bytes(entry))) {
        if (needs_sync(replica, buffer_bytes(entry)))
            journal_write_synced(replica->journal, raft_last_index(replica->raft) + 1);
        index = replica_propose(replica, REPLICA_ENTRY_SHARD, buffer_bytes(entry));
    }
    buffer_clear(entry);
    return index;
}

void shards_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body) {
    if (relay_is_entry(replica->storages, body)) {
        storages_mix_digest(replica->storages, header->body_hash);
        relay_apply(replica, body);
        return;
    }
    struct shard_apply apply = {replica->storages, replica->config.registry, header->index};
    if (storages_level(replica->storages) < LEVEL_OF_SHARDS || !shard_entry_apply(&apply, body)) {
        replica_fail(replica, "entry %llu of the log contains a malformed command",
                     (unsigned long long)header->index);
        return;
    }
    storages_mix_digest(replica->storages, header->body_hash);
    uint8_t kind = (uint8_t)body.data[0];
    if (kind == SHARD_ENTRY_CUT) cuts_note_entry(replica);
    if (kind == SHARD_ENTRY_GIVE || kind == SHARD_ENTRY_TAKE)
        replica->statistics.commands_changing++; /* for the save points */
    /* Idle followers would otherwise hold their clients until the next heartbeat. */
    bool concerns_clients = kind != SHARD_ENTRY_PIECE && kind != SHARD_ENTRY_DONE;
    if (replica->leading && concerns_clients) replica->notify_nodes = UINT32_MAX;
}

/* --- the turn --------------------------------------------------------------------------------- */

void shards_note_term(struct replica *replica) {
    struct shard_links *links = shards_links(replica);
    uint64_t term = replica->leading ? raft_term(replica->raft) : 0;
    if (term == links->term) return;
    links->term = term;
    links->serial = links->news = links->inherit_index = links->meeting.found_index = 0;
    links->due_us = 0;
    release_keys(links);
    memset(links->at, 0, sizeof(links->at));
    memset(links->settling.nodes, 0, sizeof(links->settling.nodes));
    links->export = (struct shard_export){0};
    links->catalog = (struct catalog_leading){0};
    links->claiming = (struct shard_claiming){.seen_ticket = links->meeting.ticket};
    links->measuring = (struct shard_measuring){0};
    links->balancing = (struct shard_balancing){0};
}

void shards_wake_at(struct replica *replica, uint64_t at_us) {
    struct shard_links *links = shards_links(replica);
    if (at_us < links->due_us) links->due_us = at_us;
}

static const struct shard_state *state_to_tend(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (LIKELY(state == NULL) || replica->config.shards.list_members == NULL) return NULL;
    return state;
}

/* The other shards stop relaying their messages. New subscribers are refused (slot_checks.c). */
static void end_subscribers_if_forgotten(struct replica *replica, const struct shard_state *state) {
    struct shard_links *links = shards_links(replica);
    bool was_forgotten = links->was_forgotten;
    links->was_forgotten = shard_is_forgotten(&state->records[SHARD_SELF]);
    if (LIKELY(!links->was_forgotten) || was_forgotten) return;
    for (uint32_t i = 0; i < table_size(replica->sessions); i++)
        session_end_subscriber(replica, table_at(replica->sessions, i));
}

/* A shard that is given up may have messages that will never arrive. */
static void end_subscribers_if_lost(struct replica *replica, const struct shard_state *state) {
    uint32_t count = 0;
    for (const struct shard_record *record = state->records + SHARD_SELF + 1;
         record < state->records + state->record_count; record++)
        count += record->standing == STANDING_LOST ||
                 (shard_is_forgotten(record) && record->is_unreachable);
    if (count > replica->shard_links->lost_count) relay_end_subscribers(replica);
    replica->shard_links->lost_count = count;
}

static void adopt_listeners(struct replica *replica, const struct shard_state *state) {
    struct shard_links *links = replica->shard_links;
    bool had_gateways = links->had_gateways;
    links->had_gateways = state != NULL;
    if (links->had_gateways && !had_gateways) replica->callbacks->gateway->adopt_listeners(replica);
}

void shards_tend(struct replica *replica) {
    const struct shard_state *state = state_to_tend(replica);
    if (UNLIKELY(state != NULL || replica->shard_relay != NULL)) relay_tend(replica);
    if (LIKELY(state == NULL && replica->shard_links == NULL)) return;
    struct shard_links *links = shards_links(replica);
    adopt_listeners(replica, state);
    if (state == NULL) return;
    shards_note_term(replica);
    settling_tend(replica);
    end_subscribers_if_forgotten(replica, state);
    if (state->revision == links->revision && replica->now.now_us < links->due_us) return;
    links->revision = state->revision;
    links->due_us = replica->now.now_us + replica->config.shards.retry_us / 2;
    end_subscribers_if_lost(replica, state);
    if (!shards_are_led(replica)) return;
    joining_tend(replica);
    if (state->claims.is_joining) return;
    catalog_tend(replica);
    claiming_tend(replica);
    disputes_tend(replica);
    import_tend(replica);
    export_tend(replica);
    if (storages_restore_state(replica->storages)->phase == RESTORE_NONE) balancing_tend(replica);
    statuses_tend(replica);
    reports_tend(replica);
}

/* After a change, the next turn also lets the clients go on that waited for a slot. */
uint64_t shards_deadline_us(const struct replica *replica) {
    const struct shard_state *state = state_to_tend(replica);
    if (LIKELY(state == NULL)) return UINT64_MAX;
    const struct shard_links *links = replica->shard_links;
    if (links == NULL || state->revision != links->revision) return 0;
    if (links->settling.is_open && settling_is_complete(replica)) return 0;
    if (!replica->leading) return shard_state_open_job(state) != NULL ? links->due_us : UINT64_MAX;
    uint64_t relay_us = relay_deadline_us(replica);
    return relay_us < links->due_us ? relay_us : links->due_us;
}

const char *replica_migration_obstacle(const struct replica *replica) {
    const struct shard_links *links = replica->shard_links;
    const struct shard_state *state = storages_shards(replica->storages);
    if (links == NULL || state == NULL || !replica->leading) return "";
    bool is_stopped = shard_state_open_job(state) != NULL && journal_is_full(replica->journal);
    return is_stopped ? export_disk_full_text : links->export.obstacle;
}
