/* meeting.c: CLUSTER MEET, on both sides.
 *
 * The group that joins gives up all slots, so the other one must never do the same. It therefore
 * answers only after it has committed that it is a shard (FOUND), and JOIN is refused by a group
 * that has. Two groups that meet each other at the same time may both be refused.
 *
 * Messages and keys flow to a group from the moment that it joins, so it must not be more open to
 * clients without a password than the cluster is.
 *
 * MESSAGE_MEET has a flag that the sender may join (1), its summary, a nonce (8) and its feature
 * level (4), which only protocol 24 reads. The answer repeats the nonce, so a late answer to an
 * earlier MEET is ignored. */
#include "src/replica/shards/group_summary.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/structures/settings.h"
#include "storages/shards/catalog_copies.h"
#include "storages/shards/shard_commands.h"
#include "storages/shards/shard_report.h"

bool meeting_read_nonce(struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    if (envelope->kind == MESSAGE_MEET) {
        (void)wire_take(&wire, 1 + GROUP_SUMMARY_SIZE);
        envelope->nonce = wire_u64(&wire);
        return !wire.is_malformed && envelope->nonce != 0;
    }
    if (envelope->kind == MESSAGE_MEET_ANSWER) {
        envelope->nonce = wire_u64(&wire);
        envelope->kind = wire_u8(&wire);
        envelope->body = wire.rest;
        return !wire.is_malformed && envelope->nonce != 0 && envelope->kind >= MESSAGE_WELCOME &&
               envelope->kind <= MESSAGE_REDIRECT;
    }
    return true;
}

/* --- the group that is asked ------------------------------------------------------------------ */

/* A new id each time, so that shards which an earlier cluster has forgotten stay out. */
static void found(struct replica *replica) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    if (meeting->found_index > replica->applied_index) return;
    struct shard_id own = shards_own_id(replica);
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_FOUND);
    buffer_append_u64(&entry, random_next(&replica->random));
    buffer_append_u64(&entry, random_next(&replica->random));
    buffer_append(&entry, &own, sizeof(own));
    meeting->found_index = shards_propose_buffer(replica, &entry);
}

static const char *why_too_open(struct replica *replica, const struct group_summary *summary) {
    return summary->anonymous <= group_node_access(replica)
               ? NULL
               : "requires a password, but this group admits clients without one: give this "
                 "group a password first";
}

static const char *why_refused(struct replica *replica, const struct shard_envelope *envelope,
                               bool may_join, const struct group_summary *summary) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_id own = shards_own_id(replica);
    if (shard_id_equal(&envelope->from, &own))
        return "is this node's own: to add a node, start it with --join or use RAFT ADD";
    if (shard_state_is_joining(state)) return joining_refusal(replica, &envelope->from);
    const char *obstacle = shards_obstacle(replica->storages);
    if (obstacle != NULL) return obstacle;
    if (state == NULL) return may_join ? why_too_open(replica, summary) : "is not a shard";
    if (shard_is_forgotten(&state->records[SHARD_SELF])) return "has been forgotten by its cluster";
    uint8_t index = shard_state_find(state, &envelope->from);
    bool is_listed = index != SHARD_NOBODY && shard_state_is_listed(state, index);
    if (is_listed) return NULL;
    if (shard_state_count_listed(state) >= SHARDS_MAX)
        return "is in a cluster that has the maximum of 64 shards";
    return why_too_open(replica, summary);
}

/* The only shard of a cluster has nobody to agree with. True if the answer has to wait for that. */
static bool begin_catalog(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    bool is_alone =
        state == NULL || (shard_state_count_listed(state) == 1 && shard_state_is_home(state) &&
                          !shard_state_shares_catalog(state));
    if (!is_alone || !replica_may_share_catalog(replica)) return false;
    catalog_propose_sharing(replica, 0);
    return true;
}

static void append_catalog(struct replica *replica, struct buffer *out) {
    struct buffer copy = {0};
    if (shard_state_shares_catalog(storages_shards(replica->storages)) &&
        replica_may_share_catalog(replica))
        catalog_copy_write(replica->storages, replica->config.registry, (struct catalog_version){0},
                           &copy);
    wire_put_sized(out, buffer_bytes(&copy));
    buffer_clear(&copy);
}

static void welcome(struct replica *replica, const struct shard_envelope *envelope,
                    const struct group_summary *summary) {
    struct buffer *out = shards_answer(replica, envelope, MESSAGE_WELCOME);
    reports_write(replica, out);
    wire_put_u8(out, group_summary_compare(replica, summary));
    wire_put_u8(out, (uint8_t)storages_settings(replica->storages)->enabled_modules);
    append_catalog(replica, out);
    wire_put_u8(out, (uint8_t)storages_settings(replica->storages)->redis_version);
}

bool meeting_receive_request(struct replica *replica, const struct shard_envelope *envelope) {
    struct group_summary summary;
    if (!group_summary_read(bytes_slice(envelope->body, 1, SIZE_MAX), &summary)) return false;
    const char *reason = why_refused(replica, envelope, envelope->body.data[0] != 0, &summary);
    const struct shard_config *config = &replica->config.shards;
    bool is_shard = storages_shards(replica->storages) != NULL;
    char objection[SHARD_REASON_SIZE];
    if (reason == NULL && shard_state_is_whole(storages_shards(replica->storages)) &&
        config->objects_to_shards != NULL &&
        config->objects_to_shards(config->context, objection, sizeof(objection)))
        reason = objection;
    if (reason != NULL) {
        buffer_append_bytes(shards_answer(replica, envelope, MESSAGE_REFUSAL),
                            bytes_of_text(reason));
        return true;
    }
    if (!is_shard) found(replica);
    if (!begin_catalog(replica) && is_shard) welcome(replica, envelope, &summary);
    return true;
}

/* --- the group that asks ---------------------------------------------------------------------- */

uint64_t replica_meet_begin(struct replica *replica, const struct shard_address *address) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    meeting->nonce = random_next(&replica->random) | 1;
    meeting->address = *address;
    meeting->is_own_group = false;
    meeting->is_redirected = false;
    meeting->leader = (struct shard_address){0};
    meeting->sent_us = 0;
    meeting->progress = MEET_WAITING;
    meeting->answer.size = 0;
    return ++meeting->ticket;
}

/* A shard still asks, because the other node may belong to its own cluster. */
static void ask(struct replica *replica, struct shard_meeting *meeting) {
    meeting->answer.size = 0;
    bool may_join = shards_may_join(replica->storages, &meeting->answer);
    const struct shard_state *state = storages_shards(replica->storages);
    if (!may_join && (state == NULL || state->claims.is_joining)) {
        meeting->progress = MEET_REFUSED;
        return;
    }
    const struct shard_address *to = meeting->is_redirected ? &meeting->leader : &meeting->address;
    struct buffer *out = shards_send_to(replica, to, NULL, MESSAGE_MEET);
    wire_put_u8(out, may_join);
    group_summary_write(replica, out);
    buffer_append_u64(out, meeting->nonce);
    buffer_append_u32(out, storages_level(replica->storages));
    meeting->is_redirected = false;
    meeting->sent_us = replica->now.now_us;
}

enum meet_progress replica_meet_poll(struct replica *replica, uint64_t ticket,
                                     struct bytes *answer) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    if (ticket != meeting->ticket) {
        *answer = BYTES("ERR another CLUSTER MEET was sent to this node");
        return MEET_REFUSED;
    }
    bool is_due = meeting->sent_us == 0 || meeting->is_redirected ||
                  replica->now.now_us - meeting->sent_us >= replica->config.shards.retry_us;
    if (meeting->progress == MEET_WAITING && is_due && replica_has_reached_floor(replica))
        ask(replica, meeting);
    *answer = buffer_bytes(&meeting->answer);
    return (enum meet_progress)meeting->progress;
}

bool replica_meet_differences(const struct replica *replica, struct buffer *out) {
    group_summary_name_parts(replica->shard_links->meeting.differences, out);
    return replica->shard_links->meeting.brings_catalog;
}

/* If this group cannot join anyway, that is the better reason. */
static void refuse(struct replica *replica, const struct shard_envelope *envelope,
                   const char *reason) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_meeting *meeting = &replica->shard_links->meeting;
    struct shard_id own = shards_own_id(replica);
    meeting->progress = MEET_REFUSED;
    meeting->answer.size = 0;
    meeting->is_own_group = shard_id_equal(&envelope->from, &own);
    bool is_own_cluster = meeting->is_own_group ||
                          (state != NULL && shard_id_equal(&envelope->cluster, &state->cluster));
    if (is_own_cluster || shards_may_join(replica->storages, &meeting->answer))
        buffer_append_format(&meeting->answer, "ERR that node's group %s", reason);
}

static bool receive_welcome(struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_meeting *meeting = &replica->shard_links->meeting;
    struct shard_report report;
    if (!shard_report_read(envelope->body, &report) || report.rest.size == 0) return false;
    struct shard_id own = shards_own_id(replica);
    bool is_member = state != NULL && shard_id_equal(&state->cluster, &report.cluster) &&
                     !shard_is_forgotten(&state->records[SHARD_SELF]) &&
                     shard_report_standing(&report, &own) % 2 == 0;
    meeting->differences = (uint8_t)report.rest.data[0];
    struct wire rest = {.rest = report.rest};
    (void)wire_u16(&rest);
    meeting->brings_catalog = !is_member && wire_sized(&rest).size > 0;
    /* JOIN also merges the report. That reconnects shards that have lost each other's addresses. */
    bool is_done = is_member && !shard_report_is_news(replica->storages, &report);
    meeting->progress = is_done ? MEET_JOINED : MEET_ANSWERED;
    meeting->answer.size = 0;
    buffer_append(&meeting->answer, &own, sizeof(own));
    buffer_append_bytes(&meeting->answer, envelope->body);
    return true;
}

bool meeting_receive_answer(struct replica *replica, const struct shard_envelope *envelope) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    if (meeting->sent_us == 0 || meeting->progress != MEET_WAITING) return true;
    if (envelope->nonce != meeting->nonce) return true;
    if (envelope->kind == MESSAGE_WELCOME) return receive_welcome(replica, envelope);
    if (envelope->kind == MESSAGE_REFUSAL) {
        char reason[SHARD_REASON_SIZE];
        shard_reason_copy(reason, envelope->body);
        refuse(replica, envelope, reason);
        return true;
    }
    struct wire wire = {.rest = envelope->body};
    struct shard_address leader;
    shard_address_take(&wire, &leader);
    if (wire.is_malformed) return false;
    meeting->leader = leader;
    meeting->is_redirected = leader.host[0] != '\0';
    return true;
}
