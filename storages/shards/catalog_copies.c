/* catalog_copies.c: see catalog_copies.h. */
#include "storages/shards/catalog_copies.h"

#include "storages/core/acl/users.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/catalog_content.h"
#include "storages/shards/catalog_invitations.h"
#include "storages/shards/cluster_flush.h"

void catalog_copy_write(struct storages *storages, const struct command_registry *registry,
                        struct catalog_version known, struct buffer *out) {
    const struct catalog_head *head = &storages_shards(storages)->catalog.head;
    struct buffer content = {0};
    if (catalog_version_compare(known, head->content) != 0)
        catalog_content_write(storages, registry, &content);
    catalog_head_put(head, out);
    wire_put_sized(out, buffer_bytes(&content));
    buffer_clear(&content);
}

/* --- adopting --------------------------------------------------------------------------------- */

/* A user that was made after this shard's version is not the one of that name here. */
static void delete_namesakes(struct storages *storages, const struct catalog_head *head,
                             uint64_t own_counter) {
    struct bytes rest = buffer_bytes(&head->births);
    for (struct catalog_note birth; catalog_note_next(&rest, &birth);)
        if (birth.number > own_counter) (void)storages_delete_user(storages, birth.key);
}

/* Takes over what `head` owns. */
static void adopt(const struct command_call *call, struct catalog_head *head,
                  struct bytes content) {
    struct shard_state *state = storages_shards(call->storages);
    struct catalog_head *own = &state->catalog.head;
    bool is_first = catalog_version_compare(own->version, head->first) < 0;
    if (content.size > 0) {
        if (!is_first) delete_namesakes(call->storages, head, own->version.counter);
        catalog_content_adopt(call, content,
                              is_first || head->modules_counter > own->version.counter);
    }
    catalog_head_clear(own);
    *own = *head;
    *head = (struct catalog_head){0};
    const struct shard_id *id = &state->records[SHARD_SELF].id;
    shard_catalog_collect_replies(&state->catalog, bytes_of(id, sizeof(*id)));
    state->revision++;
    storages_mix_digest(call->storages, own->version.counter);
}

/* `hash` is NULL if this shard gives up its own content in any case. */
static void adopt_if_newer(const struct command_call *call, struct bytes copy,
                           const uint64_t *hash) {
    const struct shard_state *state = storages_shards(call->storages);
    const struct catalog_head *own = &state->catalog.head;
    struct wire wire = {.rest = copy};
    struct catalog_head head = {0};
    catalog_head_take(&wire, &head);
    struct bytes content = wire_sized(&wire);
    bool is_newer = wire_is_complete(&wire) && catalog_version_is_set(head.version) &&
                    catalog_version_is_set(head.content) &&
                    catalog_version_compare(head.version, own->version) > 0;
    bool is_whole = content.size == 0 ? catalog_version_compare(head.content, own->content) == 0
                                      : catalog_content_is_valid(content);
    if (is_newer && is_whole &&
        (hash == NULL || shard_state_shares_catalog(state) || head.is_unified ||
         *hash == catalog_content_hash(call->storages, call->registry)))
        adopt(call, &head, content);
    catalog_head_clear(&head);
}

void catalog_adopt(const struct command_call *call, struct bytes copy) {
    adopt_if_newer(call, copy, NULL);
}

/* A lost home may have versions that its heir will never see. */
void catalog_run_copy(const struct command_call *call, struct bytes argument) {
    const struct shard_state *state = storages_shards(call->storages);
    struct wire wire = {.rest = argument};
    struct shard_id id;
    wire_copy(&wire, &id, sizeof(id));
    uint64_t hash = wire_u64(&wire);
    uint8_t sender = shard_state_find(state, &id);
    if (wire.is_malformed || sender == SHARD_NOBODY ||
        state->records[sender].standing == STANDING_LOST)
        return;
    struct catalog_version previous = state->catalog.head.version;
    /* A restore refuses only the writes of clients. */
    call->storages->runs_source = call->storages->restore.phase != RESTORE_NONE;
    adopt_if_newer(call, wire.rest, &hash);
    if (catalog_version_compare(state->catalog.head.version, previous) > 0)
        cluster_flush_follow(call, previous);
    call->storages->runs_source = false;
}

/* --- the first version ------------------------------------------------------------------------ */

/* It has to outrank what other shards have from an earlier home. */
static void make_first_version(struct storages *storages) {
    struct shard_state *state = storages_shards(storages);
    struct catalog_head *head = &state->catalog.head;
    for (uint32_t i = 1; i < state->record_count; i++) {
        uint64_t counter = state->records[i].status.catalog.counter;
        if (counter > head->version.counter && counter < UINT64_MAX / 2)
            head->version.counter = counter;
    }
    shard_state_raise_catalog(state);
    head->first = head->content = head->version;
    buffer_clear(&head->births);
    buffer_clear(&head->repeats);
    if (storages_level(storages) >= LEVEL_OF_INVITED_HOME && shard_state_count_listed(state) > 1)
        catalog_invite_first_home(state);
}

void catalog_begin_sharing(struct storages *storages, const struct command_registry *registry,
                           uint64_t hash) {
    struct shard_state *state = storages_shards(storages);
    if (!shard_state_is_home(state) || shard_state_shares_catalog(state)) return;
    if (hash != 0 && hash != catalog_content_hash(storages, registry)) return;
    make_first_version(storages);
    state->catalog.head.first_hash = hash;
}

bool catalog_unifies(const struct command_call *call) {
    return strcmp(call->command->name, "raft|shards") == 0 && call->count == 4 &&
           command_option(call, 2, "unify");
}

bool catalog_may_unify(const struct command_call *call) {
    const struct shard_state *state = storages_shards(call->storages);
    const char *refusal = NULL;
    bool has_older = storages_level(call->storages) < LEVEL_OF_CATALOG;
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        if (!shard_state_is_listed(state, (uint8_t)i) || record->standing == STANDING_LOST)
            continue;
        if (record->is_unreachable || !record->status.is_known)
            refusal = "CLUSTERDOWN a shard is unreachable: not executed";
        else
            has_older |= record->status.level < LEVEL_OF_CATALOG;
    }
    if (has_older) refusal = "ERR a shard has a node that is older than 0.19: upgrade it first";
    if (!catalog_content_is_valid(call->args[3])) refusal = REPLY_SYNTAX_ERROR;
    if (refusal != NULL) reply_error(call->reply, refusal);
    return refusal == NULL;
}

void catalog_run_unify(const struct command_call *call, struct bytes content) {
    struct shard_state *state = storages_shards(call->storages);
    if (!shard_state_is_home(state) || !catalog_content_is_valid(content)) {
        reply_error(call->reply, "ERR this shard is not part of a cluster of shards");
        return;
    }
    catalog_content_adopt(call, content, true);
    make_first_version(call->storages);
    state->catalog.head.is_unified = true;
    reply_ok(call->reply);
}
