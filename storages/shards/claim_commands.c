/* claim_commands.c: see claim_commands.h. */
#include "storages/shards/claim_commands.h"

#include "base/hash.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/generic/cluster_mode.h"
#include "storages/shards/claim_steps.h"
#include "storages/shards/shard_entries.h"

static const struct shard_id no_id;

static struct shard_state *create_joining(const struct shard_id *self) {
    struct shard_state *state = shard_state_create(&no_id, self);
    state->claims.is_joining = true;
    return state;
}

static void replace_state(struct storages *storages, struct shard_state *state) {
    shard_state_destroy(storages->shards);
    storages->shards = state;
}

void claims_adopt_backup(struct storages *storages, struct bytes cut) {
    const struct shard_state *old = storages->shards;
    struct shard_state *state = create_joining(&no_id);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        state->claims.claimed[slot] = shard_state_stores(old, (uint16_t)slot);
    uint64_t cluster = hash_bytes(bytes_of(&old->cluster, sizeof(old->cluster)), 0);
    state->claims.backup =
        old->claims.is_joining ? old->claims.backup : hash_bytes(cut, cluster) | 1;
    shard_state_update_statuses(state);
    replace_state(storages, state);
}

/* --- JOIN ------------------------------------------------------------------------------------- */

static bool may_be_shard(const struct storages *storages, struct buffer *error) {
    const char *obstacle = shards_obstacle(storages);
    if (obstacle != NULL) buffer_append_format(error, "ERR this group %s", obstacle);
    return obstacle == NULL;
}

static bool may_claim(const struct storages *storages, const bool slots[static SLOT_COUNT],
                      struct buffer *error) {
    if (!may_be_shard(storages, error)) return false;
    if (!slots[WHOLE_DATABASES_SLOT] && whole_databases_have_keys(storages)) {
        buffer_append_format(
            error, "ERR this group has keys in a database above 0, which belong to slot 0: claim "
                   "that slot with CLUSTER CLAIMSLOTS, or add DISCARD to delete them");
        return false;
    }
    uint32_t slot = slot_transfer_find_outside(storages, slots);
    if (slot < SLOT_COUNT)
        buffer_append_format(error,
                             "ERR this group has keys in slot %u, outside of its claim: widen the "
                             "claim with CLUSTER CLAIMSLOTS, or add DISCARD to delete them",
                             slot);
    return slot == SLOT_COUNT;
}

bool claims_may_join(const struct storages *storages, struct buffer *error) {
    if (storages->shards->claims.is_discarding) {
        buffer_append_format(error,
                             "ERR this group is still deleting the keys outside of its claim");
        return false;
    }
    return may_claim(storages, storages->shards->claims.claimed, error);
}

/* Only the slots that have been vacant from the beginning wait for the files of one backup. */
static bool fits_backup(const struct shard_claims *claims, const struct shard_report *report,
                        const struct slot_run *run, struct buffer *error) {
    if (run->epoch != EPOCH_FIRST || report->backup == claims->backup || claims->accepts_any_backup)
        return true;
    /* Its slots would be empty, and its users would replace those of the backup. */
    if (report->backup == 0) {
        buffer_append_format(error, "ERR this group was restored from a backup, but the first "
                                    "shard was not: wipe that shard and start it with its file, or "
                                    "send this group CLUSTER CLAIMSLOTS FORCE");
        return false;
    }
    buffer_append_format(error,
                         "ERR the first shard was restored from a backup, but this group %s: start "
                         "it with the right file, or accept its data with CLUSTER CLAIMSLOTS FORCE",
                         claims->backup == 0 ? "has no file of that backup"
                                             : "has a file of another cut or cluster");
    return false;
}

bool claims_fit_report(const struct storages *storages, const struct shard_report *report,
                       struct buffer *error) {
    if (!shard_state_is_joining(storages->shards)) return true;
    const struct shard_claims *claims = &storages->shards->claims;
    struct wire wire = {.rest = report->runs};
    struct slot_run run;
    for (uint32_t from = 0; slot_run_take(&wire, report->record_count, &from, &run);) {
        uint32_t slot = run.range.first;
        struct slot_range claimed;
        if (!slot_mask_has_any(claims->claimed, run.range)) continue;
        if (shard_report_is_vacant(report, &run)) {
            if (!fits_backup(claims, report, &run, error)) return false;
        } else if (!INJECTED(storages->planted_shards, SHARD_PLANTED_CLAIM_SERVED) &&
                   slot_mask_next(claims->claimed, &slot, &claimed)) {
            buffer_append_format(error, "ERR " CLAIM_NOT_VACANT_FORMAT, claimed.first);
            return false;
        }
    }
    return true;
}

void claims_enter_cluster(struct storages *storages, const struct shard_report *report,
                          const struct shard_id *self) {
    struct shard_state *state = shard_state_create(&report->cluster, self);
    if (storages->shards != NULL)
        memcpy(state->claims.claimed, storages->shards->claims.claimed, SLOT_COUNT);
    if (storages->level >= LEVEL_OF_CLAIMS) state->claims.backup = report->backup;
    replace_state(storages, state);
}

/* --- CLAIM ------------------------------------------------------------------------------------ */

void claim_request_write(const struct claim_request *request, struct buffer *out) {
    wire_put_u8(out, request->flags);
    buffer_append(out, &request->self, sizeof(request->self));
    buffer_append(out, &request->cluster, sizeof(request->cluster));
    slot_mask_put(request->slots, out);
}

static bool read_request(struct bytes bytes, struct claim_request *request) {
    struct wire wire = {.rest = bytes};
    *request = (struct claim_request){.flags = wire_u8(&wire)};
    wire_copy(&wire, &request->self, sizeof(request->self));
    wire_copy(&wire, &request->cluster, sizeof(request->cluster));
    slot_mask_take(&wire, request->slots);
    return wire_is_complete(&wire);
}

/* The bootstrap's first settings include the timing, which is never 0. */
static bool claim_at_bootstrap(struct storages *storages, const struct claim_request *request,
                               struct buffer *error) {
    char room[CLUSTER_OBSTACLE_SIZE];
    struct storages_settings *settings = &storages->settings;
    if (shard_state_is_joining(storages->shards) && settings->cluster_enabled != 0) return true;
    const char *obstacle =
        settings->cluster_enabled != 0 || settings->raft_heartbeat_interval != 0
            ? "the bootstrap is over"
            : cluster_mode_obstacle(storages, storages_has_whole_databases(storages), room);
    if (obstacle != NULL) {
        buffer_append_format(error, "ERR %s", obstacle);
        return false;
    }
    if (storages->shards == NULL) {
        storages->shards = create_joining(&no_id);
        memcpy(storages->shards->claims.claimed, request->slots, SLOT_COUNT);
    }
    storages->shards->records[SHARD_SELF].id = request->self;
    settings->cluster_enabled = 1;
    storages_follow_settings(storages);
    return true;
}

/* A shard's claim can only shrink, so that no ordinary step that it has admitted overlaps it. */
static bool shrink_claim(struct storages *storages, const struct claim_request *request,
                         struct buffer *error) {
    struct shard_state *state = storages->shards;
    bool is_subset = request->flags == 0 && state->claims.claimed_count > 0;
    bool may_have_keys[SLOT_COUNT];
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++) {
        is_subset &= state->claims.claimed[slot] || !request->slots[slot];
        may_have_keys[slot] = request->slots[slot] || !state->claims.claimed[slot];
    }
    if (!is_subset) {
        buffer_append_format(error, "ERR this group is a shard already, and can only give up "
                                    "slots that it has claimed");
        return false;
    }
    if (!may_claim(storages, may_have_keys, error)) return false;
    memcpy(state->claims.claimed, request->slots, SLOT_COUNT);
    return true;
}

/* DISCARD NONE on a shard deletes what RESTORE has put into the vacant slots that it holds. */
static bool clears_vacancy(const struct storages *storages, const struct claim_request *request) {
    const struct shard_state *state = storages->shards;
    return storages->level >= LEVEL_OF_VACANT_KEYS && state != NULL && !state->claims.is_joining &&
           state->claims.vacant_count > 0 && state->claims.claimed_count == 0 &&
           request->flags == CLAIM_DISCARD && memchr(request->slots, true, SLOT_COUNT) == NULL;
}

static void form_cluster(struct storages *storages, const struct claim_request *request) {
    struct shard_state *state = shard_state_create(&request->cluster, &request->self);
    shards_assign(state, (struct slot_range){0, SLOT_COUNT - 1}, SHARD_SELF, EPOCH_FIRST);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        state->claims.vacant[slot] = !request->slots[slot];
    if (storages->shards != NULL) state->claims.backup = storages->shards->claims.backup;
    replace_state(storages, state);
    shards_adopt_defaults(storages);
}

static void await_cluster(struct storages *storages, const struct claim_request *request) {
    if (storages->shards == NULL) storages->shards = create_joining(&request->self);
    struct shard_claims *claims = &storages->shards->claims;
    memcpy(claims->claimed, request->slots, SLOT_COUNT);
    claims->accepts_any_backup |= (request->flags & CLAIM_ANY_BACKUP) != 0;
    claims->is_discarding = (request->flags & CLAIM_DISCARD) != 0;
    claims->problem[0] = '\0';
}

static bool claim(struct storages *storages, struct claim_request *request, struct buffer *error) {
    const struct shard_state *state = storages->shards;
    if (request->flags & CLAIM_INITIAL) return claim_at_bootstrap(storages, request, error);
    if (clears_vacancy(storages, request)) return storages->shards->claims.is_discarding = true;
    if (state != NULL && !state->claims.is_joining) return shrink_claim(storages, request, error);
    if (request->flags & CLAIM_SAME_SLOTS) {
        if (state == NULL) {
            buffer_append_format(error, "ERR this group has no claim yet: name its slots, or NONE");
            return false;
        }
        memcpy(request->slots, state->claims.claimed, SLOT_COUNT);
    }
    bool discards = (request->flags & (CLAIM_DISCARD | CLAIM_FIRST)) == CLAIM_DISCARD;
    if (discards ? !may_be_shard(storages, error) : !may_claim(storages, request->slots, error))
        return false;
    if (request->flags & CLAIM_FIRST)
        form_cluster(storages, request);
    else
        await_cluster(storages, request);
    return true;
}

bool claims_run_claim(struct command_call *call) {
    struct shard_apply apply = {.storages = call->storages, .registry = call->registry};
    struct claim_request request;
    if (!read_request(call->args[3], &request)) {
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
        return false;
    }
    struct buffer error = {0};
    bool served_all = call->storages->shards == NULL;
    bool is_done = claim(call->storages, &request, &error);
    if (!is_done) reply_error_format(call->reply, "%.*s", (int)error.size, error.data);
    buffer_clear(&error);
    if (is_done && served_all) release_any_slots(&apply);
    if (is_done) storages_mix_digest(call->storages, hash_bytes(call->args[3], 0));
    return is_done;
}

/* --- OPEN ------------------------------------------------------------------------------------- */

static bool may_open(struct command_call *call, uint32_t slot, bool is_moving) {
    const struct shard_state *state = call->storages->shards;
    struct shard_member node;
    if (state == NULL || !state->claims.vacant[slot])
        reply_error_format(call->reply, "ERR Slot %u is already busy", slot);
    else if (is_moving)
        reply_error_format(call->reply, "ERR Slot %u is being claimed by another shard", slot);
    else if (state->claims.is_discarding)
        reply_error(call->reply, REPLY_STILL_DISCARDING);
    else if (state->owners[slot] == SHARD_SELF)
        return true;
    else if (state->owners[slot] != SHARD_NOBODY &&
             shard_members_first(buffer_bytes(&state->records[state->owners[slot]].members), &node))
        reply_error_format(call->reply,
                           "ERR Slot %u is held by another shard: send the command to %s:%u", slot,
                           node.host, node.port != 0 ? node.port : node.tls_port);
    else
        reply_error_format(call->reply, "ERR Slot %u is held by another shard", slot);
    return false;
}

bool claims_run_open(struct command_call *call) {
    struct shard_state *state = call->storages->shards;
    struct wire wire = {.rest = call->args[3]};
    bool slots[SLOT_COUNT] = {false}, moving[SLOT_COUNT] = {false};
    slot_mask_take(&wire, slots);
    if (!wire_is_complete(&wire) || call->args[3].size == 0) {
        reply_error(call->reply, "ERR Invalid or out of range slot");
        return false;
    }
    if (state != NULL) claims_find_moving(state, moving);
    for (uint32_t slot = 0; slot < SLOT_COUNT; slot++)
        if (slots[slot] && !may_open(call, slot, moving[slot])) return false;
    for (uint32_t slot = 0; state != NULL && slot < SLOT_COUNT; slot++) {
        if (!slots[slot]) continue;
        state->claims.vacant[slot] = false;
        state->epochs[slot] += EPOCHS_PER_MOVE;
    }
    storages_mix_digest(call->storages, hash_bytes(call->args[3], 0));
    return true;
}
