/* cluster_flush.c: see cluster_flush.h.
 *
 * The version of the last flush is the text of a receipt whose key is not a shard's id. Releases of
 * LEVEL_OF_CATALOG store and copy such a receipt, so they can still join and become the home. */
#include "storages/shards/cluster_flush.h"

#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/slot_transfer.h"

/* --- the last flush --------------------------------------------------------------------------- */

#define FLUSH_KEY BYTES("flush")

static bool is_flush_receipt(const struct catalog_note *note, const void *context) {
    (void)context;
    return bytes_equal(note->key, FLUSH_KEY);
}

/* Zeroed if there was none. */
static struct catalog_version last_flush(const struct catalog_head *head) {
    struct bytes rest = buffer_bytes(&head->receipts);
    for (struct catalog_note note; catalog_note_next(&rest, &note);)
        if (is_flush_receipt(&note, NULL))
            return catalog_version_take(&(struct wire){.rest = note.text});
    return (struct catalog_version){0};
}

/* It counts as a change of the content, which gateways and steps wait for. */
static void publish_flush(struct storages *storages) {
    struct catalog_head *head = &storages->shards->catalog.head;
    shard_state_raise_catalog(storages->shards);
    head->content = head->version;
    struct buffer text = {0};
    catalog_version_put(head->version, &text);
    catalog_notes_remove(&head->receipts, is_flush_receipt, NULL);
    catalog_note_append(&head->receipts,
                        (struct catalog_note){.key = FLUSH_KEY, .text = buffer_bytes(&text)});
    buffer_clear(&text);
    storages_mix_digest(storages, head->version.counter);
}

static bool is_other_member(const struct shard_state *state, uint32_t index) {
    return index != SHARD_SELF && state->records[index].standing != STANDING_LOST &&
           shard_state_is_listed(state, (uint8_t)index);
}

static bool has_slots(const struct shard_state *state, uint32_t index) {
    return memchr(state->owners, (int)index, SLOT_COUNT) != NULL;
}

bool cluster_flush_is_applied(const struct shard_state *state, struct catalog_version flush) {
    return catalog_version_compare(last_flush(&state->catalog.head), flush) >= 0;
}

bool cluster_flush_is_lacked(const struct shard_state *state, const struct shard_status *status) {
    struct catalog_version flush = last_flush(&state->catalog.head);
    return catalog_version_is_set(flush) && catalog_is_lacked(&state->catalog.head, status, flush);
}

bool cluster_flush_is_in_progress(const struct shard_state *state) {
    for (uint32_t i = 0; i < state->record_count; i++)
        if (is_other_member(state, i) && has_slots(state, i) &&
            cluster_flush_is_lacked(state, &state->records[i].status))
            return true;
    return false;
}

/* --- deleting --------------------------------------------------------------------------------- */

/* Through the command, so that Redis replicas and `hamok-server --list` see it. */
static void flush_database(const struct command_call *outer, uint16_t id, uint8_t db) {
    struct command_call call = *outer;
    call.command = command_by_id(outer->registry, id);
    struct bytes name = bytes_of_text(call.command->name);
    call.args = &name;
    call.count = 1;
    call.db = db;
    call.key_hash = 0;
    call.reply = &(struct reply){.protocol = 2};
    storages_run(&call);
}

/* Keys that wait for their claim are not part of the database yet. */
static void flush_except_claimed(const struct command_call *call, uint16_t id) {
    struct storages *storages = call->storages;
    struct shard_state *state = storages->shards;
    bool deleted[SLOT_COUNT];
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        deleted[slot] = !state->claims.claimed[slot];
    struct slot_range range;
    for (uint32_t from = 0; slot_mask_next(deleted, &from, &range);)
        (void)slot_transfer_delete(storages, range, SLOT_ALL_KEYS);
    shard_state_void_copy(state);
    shard_state_note_flush(state, storages->now_ms);
    if (cut_is_holding(storages_cuts(storages))) storages->cuts->hold.is_spoiled = true;
    for (unsigned db = 1; id == COMMAND_ID_FLUSHALL && db < storages_database_count(storages); db++)
        if (storages_db_size(storages, (uint8_t)db) > 0)
            flush_database(call, COMMAND_ID_FLUSHDB, (uint8_t)db);
}

/* Like any flush, it marks the steps that are staged. It is not counted in `flushes`, because it
 * need not end the jobs that lead to this shard. */
static void flush_shard(const struct command_call *call, uint16_t id) {
    struct shard_state *state = call->storages->shards;
    uint64_t flushes = state->flushes;
    int64_t flushed_ms = state->flushed_ms;
    if (state->claims.claimed_count > 0)
        flush_except_claimed(call, id);
    else
        flush_database(call, id, 0);
    state->flushes = flushes;
    state->flushed_ms = flushed_ms;
    if (!INJECTED(call->storages->planted_shards, SHARD_PLANTED_STAGED_KEYS_SURVIVE)) return;
    for (uint32_t i = 0; i < state->record_count; i++)
        state->records[i].import.is_flushed = false;
}

/* A shard that was apart has no part in earlier flushes. A lost one keeps its keys for a rescue.
 * A restore deletes nothing before all shards have the home's last flush. */
void cluster_flush_follow(const struct command_call *call, struct catalog_version previous) {
    const struct shard_state *state = call->storages->shards;
    if (command_has_level(call, LEVEL_OF_CLUSTER_FLUSH) && catalog_version_is_set(previous) &&
        catalog_version_compare(last_flush(&state->catalog.head), previous) > 0 &&
        state->records[SHARD_SELF].standing != STANDING_LOST &&
        !storages_loads_file(call->storages))
        flush_shard(call, COMMAND_ID_FLUSHDB);
}

/* --- on the home ------------------------------------------------------------------------------ */

bool cluster_flush_is_command(const struct command *command, uint8_t db) {
    return command->id == COMMAND_ID_FLUSHALL || (command->id == COMMAND_ID_FLUSHDB && db == 0);
}

/* A shard that is unreachable may be serving clients. It would lose their writes on its return. */
static const char *obstacle_in(const struct shard_state *state, uint32_t index) {
    const struct shard_record *record = &state->records[index];
    if (record->is_unreachable || !record->status.is_known) {
        if (has_slots(state, index)) return "CLUSTERDOWN a shard is unreachable: not executed";
        if (!record->status.is_known) return NULL;
    }
    if (record->status.level < LEVEL_OF_CLUSTER_FLUSH)
        return "ERR a shard has a node that is older than 0.20: upgrade it, or flush each shard "
               "through the cluster port";
    if (!shard_state_shares_catalog(state) ||
        !catalog_version_is_set(record->status.catalog_content))
        return "ERR the shards do not share their users, functions and settings: run CLUSTER "
               "UNIFY, or flush each shard through the cluster port";
    return NULL;
}

static const char *refusal_of(const struct command_call *call) {
    const struct shard_state *state = call->storages->shards;
    bool has_mode =
        call->count == 2 && (command_option(call, 1, "sync") || command_option(call, 1, "async"));
    if (call->count > 1 && !has_mode) return REPLY_SYNTAX_ERROR;
    if (!shard_state_is_home(state)) return "TRYAGAIN slot 0 is being migrated: not executed";
    const char *obstacle = storages_read_only_error(call->storages);
    for (uint32_t i = 0; i < state->record_count && obstacle == NULL; i++)
        if (is_other_member(state, i)) obstacle = obstacle_in(state, i);
    return obstacle;
}

void cluster_flush_run(struct command_call *call) {
    const char *refusal = refusal_of(call);
    if (refusal != NULL) {
        reply_error(call->reply, refusal);
        return;
    }
    flush_shard(call, call->command->id);
    if (shard_state_shares_catalog(call->storages->shards)) publish_flush(call->storages);
    struct buffer version = {0};
    catalog_version_put(last_flush(&call->storages->shards->catalog.head), &version);
    reply_bulk(call->reply, buffer_bytes(&version));
    buffer_clear(&version);
}

bool cluster_flush_read_reply(struct bytes encoded, struct catalog_version *flush) {
    struct wire wire = {.rest = encoded};
    struct bytes head = BYTES("$12\r\n");
    wire_require(&wire, bytes_equal(wire_take(&wire, head.size), head));
    *flush = catalog_version_take(&wire);
    return !wire.is_malformed;
}
