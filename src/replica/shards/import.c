/* import.c: the target's leader. It logs the pieces of a step and its TAKE, and answers from what
 * it has applied, so whatever it confirms is committed.
 *
 * MESSAGE_PIECE is a struct shard_piece. One of step 0 asks whether the target would take a step.
 * MESSAGE_TAKE is a struct shard_take. */
#include "src/replica/shards/shards_internal.h"
#include "storages/keyspace/allowance.h"

struct finding {
    enum import_verdict verdict;
    const char *reason;
};

static const struct finding go_on = {IMPORT_GO_ON, ""};

static void answer(struct replica *replica, uint8_t shard, struct finding finding) {
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    const struct shard_link *link = shards_link(replica, shard);
    bool is_staged = source->import.step == link->asked_step;
    struct buffer *out = shards_send_to(replica, &link->answer_to, &source->id, MESSAGE_PROGRESS);
    buffer_append_u64(out, link->asked_step);
    buffer_append_u64(out, source->closed_step);
    buffer_append_u64(out, is_staged ? source->import.keys.size : 0);
    wire_put_u8(out, (uint8_t)finding.verdict);
    buffer_append_bytes(out, bytes_of_text(finding.reason));
}

/* TAKE must not fail, so the keys are decoded once before READY. A decoder's bug then also stops
 * only this node, and not every node that applies the log. */
static struct finding examine_staged(struct replica *replica, uint8_t shard) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    struct shard_link *link = shards_link(replica, shard);
    if (import->step != link->asked_step || !shard_import_is_complete(import)) return go_on;
    if (link->validated_step != import->step) {
        link->validated_step = import->step;
        link->staged_us = replica->now.now_us;
        link->is_valid =
            slot_transfer_validate(replica->storages, import->range, buffer_bytes(&import->keys));
    }
    return link->is_valid ? (struct finding){IMPORT_READY, ""}
                          : (struct finding){IMPORT_REFUSED, "the target cannot read the keys"};
}

static struct finding examine_offer(const struct replica *replica,
                                    const struct shard_piece *piece) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct deferral *memory = &replica->deferral;
    if (shard_is_forgotten(&state->records[SHARD_SELF]))
        return (struct finding){IMPORT_REFUSED, "the target shard has been forgotten"};
    if (storages_pause(replica->storages)->mode != PAUSE_NONE)
        return (struct finding){IMPORT_LATER, "the target's clients are paused"};
    if (journal_is_full(replica->journal))
        return (struct finding){IMPORT_LATER, "the target's disk is full"};
    int64_t room = memory->ceiling - storages_meter(replica->storages)->growth;
    bool fits = room >= 0 && piece->memory <= (uint64_t)room &&
                piece->size <= (uint64_t)room - piece->memory;
    if (piece->step == 0 || !memory->is_limited || fits) return go_on;
    if (memory->evicts || storages_garbage(replica->storages) > 0)
        return (struct finding){IMPORT_LATER, "the target is above its maxmemory"};
    return (struct finding){IMPORT_REFUSED, "the target has no room below its maxmemory"};
}

static void note_question(struct shard_link *link, const struct shard_envelope *envelope,
                          uint64_t step) {
    link->answer_to = envelope->reply_to;
    link->asked_step = step;
}

static void propose(struct replica *replica, const struct shard_envelope *envelope,
                    enum shard_entry_kind kind) {
    struct shard_link *link = shards_link(replica, envelope->sender);
    struct buffer entry = {0};
    wire_put_u8(&entry, (uint8_t)kind);
    buffer_append(&entry, &envelope->from, sizeof(envelope->from));
    buffer_append_bytes(&entry, envelope->body);
    disk_space_sealed(replica, entry.size);
    link->import_index = shards_propose_buffer(replica, &entry);
    link->owes_answer = true;
}

static bool is_closed(const struct replica *replica, const struct shard_record *source,
                      uint64_t step) {
    return step <= source->closed_step && !shards_are_planted(replica, SHARD_PLANTED_FORGET_CLOSED);
}

bool import_receive_piece(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    struct shard_piece piece;
    if (!shard_piece_read(&wire, &piece)) return false;
    uint8_t shard = envelope->sender;
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    if (link->import_index <= replica->applied_index) {
        link->proposed_step = source->import.step;
        link->proposed_offset = source->import.keys.size;
    }
    if (piece.step != 0 &&
        (is_closed(replica, source, piece.step) || piece.step < link->proposed_step))
        return true;
    note_question(link, envelope, piece.step);
    bool begins = piece.step > link->proposed_step && piece.offset == 0;
    bool follows = piece.step == link->proposed_step && piece.offset == link->proposed_offset;
    struct finding finding = begins || piece.step == 0 ? examine_offer(replica, &piece) : go_on;
    if (piece.step == 0 || finding.verdict != IMPORT_GO_ON) {
        answer(replica, shard, finding);
    } else if ((begins || follows) && replica->now.now_us >= disk_space_seal_us(replica)) {
        link->proposed_step = piece.step;
        link->proposed_offset = piece.offset + piece.keys.size;
        propose(replica, envelope, SHARD_ENTRY_PIECE);
    } else {
        answer(replica, shard, examine_staged(replica, shard));
    }
    return true;
}

bool import_receive_take(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    struct shard_take take;
    if (!shard_take_read(&wire, &take)) return false;
    uint8_t shard = envelope->sender;
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    if (take.step < link->proposed_step) return true;
    note_question(link, envelope, take.step);
    if (is_closed(replica, source, take.step) || link->take_index > replica->applied_index) {
        answer(replica, shard, go_on);
        return true;
    }
    propose(replica, envelope, SHARD_ENTRY_TAKE);
    link->take_index = link->import_index;
    return true;
}

static void time_out_wrongly(struct replica *replica, uint8_t shard) {
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    if (source->import.step == 0 || link->import_index > replica->applied_index) return;
    if (link->staged_us == 0) link->staged_us = replica->now.now_us;
    if (replica->now.now_us - link->staged_us < replica->config.shards.retry_us) return;
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_DROP);
    buffer_append(&entry, &source->id, sizeof(source->id));
    link->import_index = shards_propose_buffer(replica, &entry);
    link->staged_us = 0;
}

void import_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    for (uint32_t i = 1; i < state->record_count; i++) {
        uint8_t shard = (uint8_t)i;
        struct shard_link *link = shards_link(replica, shard);
        if (shards_are_planted(replica, SHARD_PLANTED_TARGET_TIMES_OUT))
            time_out_wrongly(replica, shard);
        if (!link->owes_answer) continue;
        size_t staged = state->records[i].import.keys.size;
        link->owes_answer = link->import_index > replica->applied_index;
        if (link->owes_answer && staged == link->answered_bytes) continue;
        link->answered_bytes = staged;
        answer(replica, shard, examine_staged(replica, shard));
    }
}
