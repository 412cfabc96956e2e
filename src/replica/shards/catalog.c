/* catalog.c: the leader sends its shard's requests to the home, and fetches newer catalogs. See
 * docs/internals/shards.md#the-catalog.
 *
 * MESSAGE_CHANGE has the argument of RAFT SHARDS CHANGE (catalog_changes.h) without the id.
 * MESSAGE_FETCH has the version of the sender's content, and its hash (8) if it is apart.
 * MESSAGE_CATALOG is the answer: that hash, and a copy (catalog_copies.h). */
#include "base/hash.h"
#include "src/replica/shards/group_summary.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/settings_table.h"
#include "storages/core/scripts/libraries.h"
#include "storages/shards/catalog_content.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/catalog_invitations.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/shard_commands.h"

enum {
    REQUESTS_IN_FLIGHT = 32,
    COPY_BYTES_MAX = 512 << 20, /* a log entry has to hold it */
};

static struct shard_catalog *catalog_of(const struct replica *replica) {
    return &storages_shards(replica->storages)->catalog;
}

/* The messages may be large, so each repeat waits twice as long. */
static bool retry_is_due(struct replica *replica, struct catalog_retry *retry) {
    const struct shard_config *config = &replica->config.shards;
    if (replica->now.now_us < retry->due_us) return false;
    retry->pause_us = retry->pause_us == 0 ? config->retry_us : 2 * retry->pause_us;
    if (retry->pause_us > config->report_us) retry->pause_us = config->report_us;
    retry->due_us = replica->now.now_us + retry->pause_us;
    return true;
}

/* As a command in a batch, so that it can be skipped if it crashes the apply. False if the log
 * takes none now. */
static bool log_action(struct replica *replica, struct bytes action, const struct shard_id *sender,
                       struct bytes body) {
    if (replica_obstacle(replica) != OBSTACLE_NONE || replica_is_full(replica)) return false;
    struct buffer argument = {0};
    buffer_append(&argument, sender, sizeof(*sender));
    buffer_append_bytes(&argument, body);
    const struct bytes args[] = {BYTES("shards"), action, buffer_bytes(&argument)};
    struct command_record fields = {.id = COMMAND_ID_RAFT_SHARDS,
                                    .flags = 2,
                                    .user = RECORD_OF_NOBODY,
                                    .count = COUNT_OF(args)};
    batch_append(replica_open_batch(replica), &fields, args, NULL);
    buffer_clear(&argument);
    return true;
}

/* --- beginning to share ----------------------------------------------------------------------- */

bool replica_may_share_catalog(struct replica *replica) {
    return group_node_access(replica) == group_anonymous_access(replica, false);
}

/* Parsing all users is too slow for each report. */
uint64_t catalog_own_hash(struct replica *replica) {
    struct catalog_leading *leading = &replica->shard_links->catalog;
    struct storages *storages = replica->storages;
    uint64_t changes =
        hash_chain(storages_users(storages)->changes, storages_libraries(storages)->changes);
    changes = settings_digest(storages_settings(storages), changes);
    if (changes != leading->hashed_changes) {
        leading->hashed_changes = changes;
        leading->hash = replica_may_share_catalog(replica)
                            ? catalog_content_hash(storages, replica->config.registry)
                            : 0;
    }
    return leading->hash;
}

void catalog_propose_sharing(struct replica *replica, uint64_t hash) {
    struct catalog_leading *leading = &shards_links(replica)->catalog;
    if (leading->share_index > replica->applied_index) return;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_SHARE);
    buffer_append_u64(&entry, hash);
    leading->share_index = shards_propose_buffer(replica, &entry);
}

/* All or none: if only some shards were equal, a change would reach more shards than it used to. */
static void share_if_all_are_equal(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    uint64_t hash = catalog_own_hash(replica);
    if (hash == 0 || shard_state_count_listed(state) < 2) return;
    for (uint32_t i = 1; i < state->record_count; i++)
        if (shards_link(replica, (uint8_t)i)->status.catalog_hash != hash &&
            shard_state_is_listed(state, (uint8_t)i))
            return;
    catalog_propose_sharing(replica, hash);
}

/* Whether a shard with this status loses nothing by adopting the catalog, or has to adopt it. */
static bool may_adopt(struct replica *replica, const struct shard_status *status) {
    return !catalog_is_apart(&catalog_of(replica)->head, status) ||
           (status->catalog_hash != 0 && status->catalog_hash == catalog_own_hash(replica));
}

/* An invitation is withdrawn when the shard's content changes, and stays once it is accepted. */
static void tend_invitations(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct catalog_leading *leading = &replica->shard_links->catalog;
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_status *status = &shards_link(replica, (uint8_t)i)->status;
        if (leading->share_index > replica->applied_index || !status->is_known ||
            catalog_version_is_set(status->catalog) || state->records[i].standing == STANDING_LOST)
            continue;
        uint64_t invitation = catalog_invitation(state, (uint8_t)i);
        if (invitation == catalog_invitation_for(status)) continue;
        bool is_welcome = may_adopt(replica, status);
        if (!is_welcome && invitation == 0) continue;
        struct buffer entry = {0};
        wire_put_u8(&entry, SHARD_ENTRY_INVITE);
        buffer_append(&entry, &state->records[i].id, sizeof(struct shard_id));
        buffer_append_u64(&entry, is_welcome ? catalog_invitation_for(status) : 0);
        leading->share_index = shards_propose_buffer(replica, &entry);
    }
}

/* --- requests --------------------------------------------------------------------------------- */

/* Each change voids a copy of slot 0, so the home accepts none while that is frozen. */
static void log_request(struct replica *replica, const struct shard_id *sender, struct bytes body) {
    const struct shard_state *state = storages_shards(replica->storages);
    bool is_frozen = state->step.phase == STEP_FROZEN && state->step.range.first == 0;
    if (shard_state_is_home(state) && !is_frozen) /* also if slot 0 is vacant */
        (void)log_action(replica, BYTES("change"), sender, body);
}

static void send_request(struct replica *replica, uint64_t oldest_wanted,
                         const struct catalog_request *request) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct buffer own = {0};
    struct buffer *out =
        shard_state_is_home(state) ? &own : shards_send(replica, state->owners[0], MESSAGE_CHANGE);
    buffer_append_u64(out, oldest_wanted);
    buffer_append_u64(out, request->serial);
    buffer_append_bytes(out, buffer_bytes(&request->bytes));
    if (own.size > 0) log_request(replica, &state->records[SHARD_SELF].id, buffer_bytes(&own));
    buffer_clear(&own);
}

/* Once its client has got -UNKNOWN, a request must not take effect much later. */
static bool is_wanted(struct replica *replica, const struct catalog_request *request) {
    int64_t age_ms = (int64_t)replica_present_ms(replica) - request->queued_ms;
    return !request->is_answered && age_ms < (int64_t)(replica->config.shards.hold_us / 1000);
}

static void send_requests(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_catalog *catalog = &state->catalog;
    struct catalog_leading *leading = &replica->shard_links->catalog;
    uint32_t first = 0;
    while (first < catalog->request_count && !is_wanted(replica, &catalog->requests[first]))
        first++;
    if (first == catalog->request_count || state->owners[0] == SHARD_NOBODY) return;
    uint64_t oldest = catalog->requests[first].serial;
    bool has_progressed = oldest != leading->oldest_serial;
    if (has_progressed) leading->request_retry = (struct catalog_retry){0};
    if (oldest < leading->oldest_serial) leading->sent_serial = 0; /* in another cluster */
    leading->oldest_serial = oldest;
    if (retry_is_due(replica, &leading->request_retry) && !has_progressed) {
        leading->sent_serial = 0;
        if (!shard_state_is_home(state)) shards_try_next_node(replica, state->owners[0]);
    }
    /* The next repeat would go to another node than the leader that a redirection has named. */
    uint64_t redirected_us = shards_link(replica, state->owners[0])->redirected_us;
    if (redirected_us != leading->redirected_us) leading->sent_serial = 0;
    leading->redirected_us = redirected_us;
    for (uint32_t i = first; i < catalog->request_count && i < first + REQUESTS_IN_FLIGHT; i++) {
        const struct catalog_request *request = &catalog->requests[i];
        if (request->is_answered || request->serial <= leading->sent_serial) continue;
        send_request(replica, oldest, request);
        leading->sent_serial = request->serial;
    }
}

static bool receive_request(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    (void)wire_u64(&wire);
    uint64_t serial = wire_u64(&wire);
    struct bytes sender = bytes_of(&envelope->from, sizeof(envelope->from));
    if (!wire.is_malformed &&
        (serial > catalog_last_receipt(&catalog_of(replica)->head, sender) ||
         INJECTED(replica->config.shards.planted, SHARD_PLANTED_CHANGE_TWICE)))
        log_request(replica, &envelope->from, envelope->body);
    return !wire.is_malformed;
}

/* --- copies ----------------------------------------------------------------------------------- */

/* The reachable member with the newest catalog, if that is newer than the own; else SHARD_SELF. A
 * shard that is apart gives up its own content only for the home's. */
static uint8_t find_newest(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct catalog_version newest = state->catalog.head.version;
    uint8_t found = SHARD_SELF;
    bool takes_any = shard_state_shares_catalog(state) || shard_state_is_home(state);
    for (uint32_t i = 1; i < state->record_count; i++) {
        const struct shard_record *record = &state->records[i];
        struct catalog_version version = shards_link(replica, (uint8_t)i)->status.catalog;
        if (record->standing == STANDING_LOST || record->is_unreachable ||
            !shard_state_is_listed(state, (uint8_t)i) || (!takes_any && i != state->owners[0]) ||
            catalog_version_compare(version, newest) <= 0)
            continue;
        newest = version;
        found = (uint8_t)i;
    }
    return found;
}

static bool is_copy_in_flight(const struct replica *replica) {
    const struct catalog_leading *leading = &replica->shard_links->catalog;
    return catalog_version_compare(leading->logged, catalog_of(replica)->head.version) > 0 &&
           replica->now.now_us - leading->logged_us < replica->config.shards.step_timeout_us;
}

static void fetch(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct catalog_leading *leading = &replica->shard_links->catalog;
    uint8_t newest = find_newest(replica);
    if (newest == SHARD_SELF || is_copy_in_flight(replica)) return;
    struct catalog_version wanted = shards_link(replica, newest)->status.catalog;
    if (catalog_version_compare(wanted, leading->fetched) != 0)
        leading->fetch_retry = (struct catalog_retry){0};
    leading->fetched = wanted;
    if (!retry_is_due(replica, &leading->fetch_retry)) return;
    uint64_t hash = shard_state_shares_catalog(state) ? 0 : catalog_own_hash(replica);
    struct buffer *out = shards_send(replica, newest, MESSAGE_FETCH);
    catalog_version_put(state->catalog.head.content, out);
    buffer_append_u64(out, hash);
}

/* A home that is apart cannot be invited. */
static bool may_have_copy(struct replica *replica, uint8_t shard,
                          const struct shard_status *status) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (catalog_version_is_set(status->catalog_content) ||
        catalog_invitation(state, shard) == catalog_invitation_for(status))
        return true;
    return shard == state->owners[0] && may_adopt(replica, status);
}

static bool receive_fetch(struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct wire wire = {.rest = envelope->body};
    struct shard_status asker = {.is_known = true, .level = LEVEL_FLOOR};
    asker.catalog_content = catalog_version_take(&wire);
    asker.catalog_hash = wire_u64(&wire);
    if (wire.is_malformed || !shard_state_shares_catalog(state)) return !wire.is_malformed;
    if (!may_have_copy(replica, envelope->sender, &asker)) return true;
    struct buffer *out = shards_answer(replica, envelope, MESSAGE_CATALOG);
    buffer_append_u64(out, asker.catalog_hash);
    catalog_copy_write(replica->storages, replica->config.registry, asker.catalog_content, out);
    return true;
}

static bool receive_copy(struct replica *replica, const struct shard_envelope *envelope) {
    struct catalog_leading *leading = &replica->shard_links->catalog;
    struct wire wire = {.rest = envelope->body};
    (void)wire_u64(&wire);
    struct catalog_version version = catalog_version_take(&wire); /* A copy begins with it. */
    if (!catalog_version_is_set(version) || envelope->body.size > COPY_BYTES_MAX) return false;
    if (catalog_version_compare(version, catalog_of(replica)->head.version) <= 0 ||
        is_copy_in_flight(replica) ||
        !log_action(replica, BYTES("catalog"), &envelope->from, envelope->body))
        return true;
    leading->logged = version;
    leading->logged_us = replica->now.now_us;
    leading->fetch_retry = (struct catalog_retry){0};
    return true;
}

/* --- for the other parts ---------------------------------------------------------------------- */

static bool is_active(const struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    return !shard_state_uses_former_id(state) && shard_state_is_listed(state, SHARD_SELF);
}

void catalog_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (!is_active(replica)) return;
    if (shard_state_is_home(state) && !shard_state_shares_catalog(state))
        share_if_all_are_equal(replica);
    else if (shard_state_is_home(state))
        tend_invitations(replica);
    fetch(replica);
    send_requests(replica);
}

bool catalog_receive(struct replica *replica, const struct shard_envelope *envelope) {
    if (!is_active(replica)) return true;
    if (envelope->kind == MESSAGE_CHANGE) return receive_request(replica, envelope);
    return envelope->kind == MESSAGE_FETCH ? receive_fetch(replica, envelope)
                                           : receive_copy(replica, envelope);
}

bool catalog_allows_step(struct replica *replica, uint8_t target, uint16_t first_slot) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct catalog_head *head = &state->catalog.head;
    const struct shard_status *status = &shards_link(replica, target)->status;
    if (!shard_state_shares_catalog(state) || catalog_is_apart(head, status)) return true;
    if (INJECTED(replica->config.shards.planted,
                 first_slot == 0 ? SHARD_PLANTED_OLD_CATALOG : SHARD_PLANTED_STEP_WITHOUT_CATALOG))
        return true;
    bool is_behind = first_slot == 0 ? catalog_version_compare(status->catalog, head->version) < 0
                                     : catalog_is_lacked(head, status, head->content);
    return !is_behind;
}

bool catalog_flush_is_lacked(struct replica *replica, uint8_t shard) {
    const struct shard_state *state = storages_shards(replica->storages);
    return cluster_flush_is_lacked(state, &shards_link(replica, shard)->status) &&
           cluster_flush_is_lacked(state, &state->records[shard].status);
}

bool catalog_is_newer_in(struct replica *replica, uint8_t shard) {
    const struct shard_state *state = storages_shards(replica->storages);
    return is_active(replica) && shard_state_shares_catalog(state) &&
           catalog_version_compare(shards_link(replica, shard)->status.catalog,
                                   state->catalog.head.version) > 0;
}
