/* meeting.c: CLUSTER MEET, on both sides.
 *
 * The group that joins gives up all slots, so the other one must never do the same. It therefore
 * answers only after it has committed that it is a shard (FOUND), and JOIN is refused by a group
 * that has. Two groups that meet each other at the same time may both be refused. */
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/shard_commands.h"
#include "storages/shards/shard_report.h"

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

static const char *why_refused(const struct replica *replica, const struct shard_envelope *envelope,
                               bool may_join) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_id own = shards_own_id(replica);
    if (shard_id_equal(&envelope->from, &own))
        return "is this node's own: to add a node, start it with --join or use RAFT ADD";
    const char *obstacle = shards_obstacle(replica->storages);
    if (obstacle != NULL) return obstacle;
    if (state == NULL) return may_join ? NULL : "is not a shard";
    if (shard_is_forgotten(&state->records[SHARD_SELF])) return "has been forgotten by its cluster";
    uint8_t index = shard_state_find(state, &envelope->from);
    bool is_listed = index != SHARD_NOBODY && shard_state_is_listed(state, index);
    if (!is_listed && shard_state_count_listed(state) >= SHARDS_MAX)
        return "is in a cluster that has the maximum of 64 shards";
    return NULL;
}

bool meeting_receive_request(struct replica *replica, const struct shard_envelope *envelope) {
    if (envelope->body.size == 0) return false;
    const char *reason = why_refused(replica, envelope, envelope->body.data[0] != 0);
    if (reason != NULL)
        buffer_append_bytes(shards_answer(replica, envelope, MESSAGE_REFUSAL),
                            bytes_of_text(reason));
    else if (storages_shards(replica->storages) != NULL)
        reports_write(replica, shards_answer(replica, envelope, MESSAGE_WELCOME));
    else
        found(replica);
    return true;
}

/* --- the group that asks ---------------------------------------------------------------------- */

uint64_t replica_meet_begin(struct replica *replica, const struct shard_address *address) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    meeting->address = *address;
    meeting->leader.host[0] = '\0';
    meeting->sent_us = 0;
    meeting->progress = MEET_WAITING;
    meeting->answer.size = 0;
    return ++meeting->ticket;
}

/* A shard still asks, because the other node may belong to its own cluster. */
static void ask(struct replica *replica, struct shard_meeting *meeting) {
    meeting->answer.size = 0;
    bool may_join = shards_may_join(replica->storages, &meeting->answer);
    if (!may_join && storages_shards(replica->storages) == NULL) {
        meeting->progress = MEET_REFUSED;
        return;
    }
    const struct shard_address *to =
        meeting->leader.host[0] != '\0' ? &meeting->leader : &meeting->address;
    wire_put_u8(shards_send_to(replica, to, NULL, MESSAGE_MEET), may_join);
    meeting->leader.host[0] = '\0';
    meeting->sent_us = replica->now.now_us;
}

enum meet_progress replica_meet_poll(struct replica *replica, uint64_t ticket,
                                     struct bytes *answer) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    if (ticket != meeting->ticket) {
        *answer = BYTES("ERR another CLUSTER MEET was sent to this node");
        return MEET_REFUSED;
    }
    bool is_due = meeting->sent_us == 0 || meeting->leader.host[0] != '\0' ||
                  replica->now.now_us - meeting->sent_us >= replica->config.shards.retry_us;
    if (meeting->progress == MEET_WAITING && is_due) ask(replica, meeting);
    *answer = buffer_bytes(&meeting->answer);
    return (enum meet_progress)meeting->progress;
}

static bool receive_welcome(struct replica *replica, struct bytes body) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_meeting *meeting = &replica->shard_links->meeting;
    struct shard_report report;
    if (!shard_report_read(body, &report)) return false;
    struct shard_id own = shards_own_id(replica);
    bool is_member = state != NULL && shard_id_equal(&state->cluster, &report.cluster) &&
                     !shard_is_forgotten(&state->records[SHARD_SELF]) &&
                     shard_report_standing(&report, &own) % 2 == 0;
    /* JOIN also merges the report. That reconnects shards that have lost each other's addresses. */
    bool is_done = is_member && !shard_report_is_news(replica->storages, &report);
    meeting->progress = is_done ? MEET_JOINED : MEET_ANSWERED;
    meeting->answer.size = 0;
    buffer_append(&meeting->answer, &own, sizeof(own));
    buffer_append_bytes(&meeting->answer, body);
    return true;
}

/* If this group cannot join anyway, that is the better reason. */
static void receive_refusal(struct replica *replica, const struct shard_envelope *envelope) {
    struct shard_meeting *meeting = &replica->shard_links->meeting;
    struct shard_id own = shards_own_id(replica);
    meeting->progress = MEET_REFUSED;
    meeting->answer.size = 0;
    if (!shard_id_equal(&envelope->from, &own) &&
        !shards_may_join(replica->storages, &meeting->answer))
        return;
    char reason[SHARD_REASON_SIZE];
    shard_reason_copy(reason, envelope->body);
    buffer_append_format(&meeting->answer, "ERR that node's group %s", reason);
}

bool meeting_receive_answer(struct replica *replica, const struct shard_envelope *envelope) {
    struct shard_meeting *meeting = &shards_links(replica)->meeting;
    if (meeting->sent_us == 0 || meeting->progress != MEET_WAITING) return true;
    if (envelope->kind == MESSAGE_WELCOME) return receive_welcome(replica, envelope->body);
    if (envelope->kind == MESSAGE_REFUSAL) {
        receive_refusal(replica, envelope);
        return true;
    }
    struct wire wire = {.rest = envelope->body};
    struct shard_address leader;
    shard_address_take(&wire, &leader);
    if (!wire.is_malformed) meeting->leader = leader;
    return !wire.is_malformed;
}
