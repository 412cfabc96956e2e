/* disputes.c: the leader's part in storages/shards/shard_disputes.h.
 *
 * Lost shards get no reports, so two that have removed each other would never notice it. A shard
 * that has taken over therefore keeps sending a challenge to the last known nodes of each lost one.
 * It contains a report, which the receiver only compares with its own state and never merges. */
#include "src/replica/shards/shards_internal.h"
#include "storages/shards/shard_disputes.h"

enum { REPORTS_PER_CHALLENGE = 5 };

static void propose(struct replica *replica, enum shard_entry_kind kind, struct bytes rest) {
    struct shard_link *own = shards_link(replica, SHARD_SELF);
    if (own->dispute_index > replica->applied_index) return;
    struct buffer entry = {0};
    wire_put_u8(&entry, (uint8_t)kind);
    buffer_append_bytes(&entry, rest);
    own->dispute_index = shards_propose_buffer(replica, &entry);
}

static void write_challenge(struct replica *replica, enum challenge_kind kind, struct buffer *out) {
    wire_put_u8(out, (uint8_t)kind);
    reports_write(replica, out);
}

static void challenge(struct replica *replica, const struct shard_record *lost) {
    struct shard_members members;
    if (!shard_members_decode(buffer_bytes(&lost->members), &members)) return;
    for (uint32_t i = 0; i < members.count; i++) {
        write_challenge(
            replica, CHALLENGE_REQUEST,
            shards_send_to(replica, &members.at[i].address, &lost->id, MESSAGE_CHALLENGE));
        replica->shard_links->last->expects_failure = true;
    }
}

void disputes_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    if (shard_state_uses_former_id(state)) return;
    if (shards_may_adopt(state)) propose(replica, SHARD_ENTRY_ADOPT, BYTES(""));
    struct shard_link *own = shards_link(replica, SHARD_SELF);
    if (replica->now.now_us < own->challenge_due_us || !shards_have_taken_over(state)) return;
    for (uint32_t i = 1; i < state->record_count; i++) {
        if (state->records[i].standing != STANDING_LOST) continue;
        challenge(replica, &state->records[i]);
        own->challenge_due_us =
            replica->now.now_us + REPORTS_PER_CHALLENGE * replica->config.shards.report_us;
    }
}

/* The winner answers, because it may not know the sender: that one may have joined later. */
bool disputes_receive(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    bool asks = wire_u8(&wire) != CHALLENGE_ANSWER;
    struct shard_report rival;
    if (wire.is_malformed || !shard_report_read(wire.rest, &rival) ||
        !shard_id_equal(&rival.sender, &envelope->from))
        return false;
    enum dispute_verdict verdict = shard_dispute_judge(storages_shards(replica->storages), &rival);
    if (verdict == DISPUTE_LOST) propose(replica, SHARD_ENTRY_YIELD, wire.rest);
    if (verdict == DISPUTE_WON && asks)
        write_challenge(replica, CHALLENGE_ANSWER,
                        shards_answer(replica, envelope, MESSAGE_CHALLENGE));
    return true;
}
