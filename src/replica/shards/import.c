/* import.c: the target's leader. It logs the pieces of a step and its TAKE, and answers from what
 * it has applied, so whatever it confirms is committed.
 *
 * MESSAGE_PIECE is a struct shard_piece. One of step 0 is a probe: it asks whether the target would
 * take a step. MESSAGE_SPARE_PIECE is the same, but its step is refused if keys would be evicted.
 * MESSAGE_TAKE is a struct shard_take and the source's last mark. */
#include "src/replica/shards/shards_internal.h"

static const struct import_finding go_on = {IMPORT_GO_ON, ""};

static void answer(struct replica *replica, uint8_t shard, struct import_finding finding) {
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    const struct shard_link *link = shards_link(replica, shard);
    bool is_asked = source->import.step == link->asked_step;
    struct buffer *out = shards_send_to(replica, &link->answer_to, &source->id, MESSAGE_PROGRESS);
    buffer_append_u64(out, link->asked_step);
    buffer_append_u64(out, source->closed_step);
    buffer_append_u64(out, is_asked ? source->import.keys.size : 0);
    wire_put_u8(out, (uint8_t)finding.verdict);
    buffer_append_bytes(out, bytes_of_text(finding.reason));
}

/* TAKE must not fail, so the keys are decoded once before READY. A decoder's bug then also stops
 * only this node, and not every node that applies the log. Each call checks one portion of a
 * complete import. False if more follow. */
static bool validate(struct replica *replica, uint8_t shard) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    struct shard_link *link = shards_link(replica, shard);
    if (link->validation.is_complete) return true;
    if (link->validated_step == 0) {
        link->validated_step = import->step;
        link->validated_data = import->keys.data;
        link->staged_us = replica->now.now_us;
    }
    if (import->size == CLAIM_STEP_SIZE) {
        link->validation.is_complete = link->validation.is_valid = true;
        return true;
    }
    slot_transfer_validate(replica->storages, import->range, buffer_bytes(&import->keys),
                           &link->validation, replica->config.shards.portion_bytes);
    if (!link->validation.is_complete) shards_wake_at(replica, 0);
    return link->validation.is_complete;
}

static void forget_old_validation(struct shard_link *link, const struct shard_import *import) {
    if (link->validated_step == import->step && link->validated_data == import->keys.data) return;
    slot_validation_clear(&link->validation);
    link->validated_step = 0;
    link->validated_data = NULL;
}

static bool is_staged(struct replica *replica, uint8_t shard, uint64_t step) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    return import->step == step && shard_import_is_complete(import);
}

/* False if it is not known yet. The memory is checked twice, because the validation needs some,
 * and then gives the exact size of the keys. */
static bool examine_staged(struct replica *replica, uint8_t shard, struct import_finding *finding) {
    const struct shard_link *link = shards_link(replica, shard);
    *finding = admission_of_staged(replica, shard);
    if (finding->verdict != IMPORT_GO_ON) return true;
    if (!validate(replica, shard)) return false;
    *finding = link->validation.is_valid
                   ? admission_of_staged(replica, shard)
                   : (struct import_finding){IMPORT_REFUSED, "the target cannot read the keys"};
    if (finding->verdict == IMPORT_GO_ON) finding->verdict = IMPORT_READY;
    return true;
}

static void note_question(struct shard_link *link, const struct shard_envelope *envelope,
                          uint64_t step) {
    link->answer_to = envelope->reply_to;
    link->asked_step = step;
}

static struct buffer begin_entry(enum shard_entry_kind kind, const struct shard_link *link) {
    struct buffer entry = {0};
    wire_put_u8(&entry, (uint8_t)kind);
    buffer_append(&entry, &link->id, sizeof(link->id));
    return entry;
}

static void propose(struct replica *replica, struct shard_link *link, struct buffer *entry) {
    disk_space_sealed(replica, entry->size);
    link->import_index = shards_propose_buffer(replica, entry);
    link->owes_answer = true;
}

static bool is_closed(const struct replica *replica, const struct shard_record *source,
                      uint64_t step) {
    return step <= source->closed_step &&
           !INJECTED(replica->config.shards.planted, SHARD_PLANTED_FORGET_CLOSED);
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
    struct import_finding finding =
        begins || piece.step == 0
            ? admission_of_offer(replica, shard, &piece, envelope->kind == MESSAGE_PIECE)
            : admission_of_piece(replica, shard, &piece);
    if (piece.step != 0 && finding.verdict == IMPORT_GO_ON)
        link->offer =
            (struct shard_piece){.step = piece.step, .size = piece.size, .memory = piece.memory};
    if (piece.step == 0 || finding.verdict != IMPORT_GO_ON) {
        answer(replica, shard, finding);
    } else if ((begins || follows) && replica->now.now_us >= disk_space_seal_us(replica)) {
        link->proposed_step = piece.step;
        link->proposed_offset = piece.offset + piece.keys.size;
        struct buffer entry = begin_entry(SHARD_ENTRY_PIECE, link);
        buffer_append_bytes(&entry, envelope->body);
        propose(replica, link, &entry);
    } else {
        link->owes_answer = true;
        link->answered_bytes = UINT64_MAX; /* also while an entry is in flight */
    }
    return true;
}

bool import_receive_take(struct replica *replica, const struct shard_envelope *envelope) {
    struct wire wire = {.rest = envelope->body};
    struct shard_take take;
    if (!shard_take_read(&wire, &take)) return false;
    struct cut_id mark = cuts_read_mark(&wire);
    if (!wire_is_complete(&wire)) return false;
    uint8_t shard = envelope->sender;
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    if (take.step < link->proposed_step) return true;
    note_question(link, envelope, take.step);
    if (is_closed(replica, source, take.step) || link->take_index > replica->applied_index) {
        answer(replica, shard, go_on);
        return true;
    }
    /* A recovered shard gets slots only after the others have confirmed its new id. */
    if (shard_state_uses_former_id(storages_shards(replica->storages))) return true;
    link->take = take;
    link->take_mark = mark;
    link->wants_take = true;
    struct import_finding finding = admission_of_take(replica, shard);
    if (finding.verdict != IMPORT_GO_ON) answer(replica, shard, finding);
    return true;
}

/* A new leader validates the keys too, to learn their size. */
static bool may_take(struct replica *replica, uint8_t shard) {
    if (!is_staged(replica, shard, shards_link(replica, shard)->take.step)) return true;
    return admission_of_take(replica, shard).verdict == IMPORT_GO_ON && validate(replica, shard) &&
           admission_of_take(replica, shard).verdict == IMPORT_GO_ON;
}

/* After a TAKE that has inserted only a portion, the next one follows without a message. */
static void tend_take(struct replica *replica, uint8_t shard) {
    const struct shard_import *import = &storages_shards(replica->storages)->records[shard].import;
    struct shard_link *link = shards_link(replica, shard);
    if (link->take_index > replica->applied_index) return;
    bool continues = link->take.step == import->step && import->taken_size > link->taken_size;
    if (!(link->wants_take || continues) || !may_take(replica, shard)) return;
    if (!cuts_allow_take(replica, link->take_mark)) return;
    link->wants_take = false;
    link->taken_size = import->taken_size;
    struct buffer entry = begin_entry(SHARD_ENTRY_TAKE, link);
    shard_take_write(&link->take, &entry);
    buffer_append_u32(&entry, replica->config.shards.portion_bytes);
    uint64_t intake_max;
    if (admission_limit_take(replica, shard, &intake_max)) buffer_append_u64(&entry, intake_max);
    propose(replica, link, &entry);
    link->take_index = link->import_index;
}

static void time_out_wrongly(struct replica *replica, uint8_t shard) {
    const struct shard_record *source = &storages_shards(replica->storages)->records[shard];
    struct shard_link *link = shards_link(replica, shard);
    if (source->import.step == 0 || link->import_index > replica->applied_index) return;
    if (link->staged_us == 0) link->staged_us = replica->now.now_us;
    if (replica->now.now_us - link->staged_us < replica->config.shards.retry_us) return;
    struct buffer entry = begin_entry(SHARD_ENTRY_DROP, link);
    link->import_index = shards_propose_buffer(replica, &entry);
    link->staged_us = 0;
}

/* A source that learns that all bytes are staged sends no more, so that answer has the verdict. */
static void tend_answer(struct replica *replica, uint8_t shard) {
    struct shard_link *link = shards_link(replica, shard);
    size_t staged = storages_shards(replica->storages)->records[shard].import.keys.size;
    bool is_in_flight = link->import_index > replica->applied_index;
    if (!link->owes_answer || (is_in_flight && staged == link->answered_bytes)) return;
    struct import_finding finding = go_on;
    bool needs_verdict =
        is_staged(replica, shard, link->asked_step) && link->take.step != link->asked_step;
    if (needs_verdict && !examine_staged(replica, shard, &finding)) return;
    link->owes_answer = is_in_flight;
    link->answered_bytes = staged;
    answer(replica, shard, finding);
}

void import_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    for (uint32_t i = 1; i < state->record_count; i++) {
        uint8_t shard = (uint8_t)i;
        if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_TARGET_TIMES_OUT))
            time_out_wrongly(replica, shard);
        forget_old_validation(shards_link(replica, shard), &state->records[i].import);
        tend_take(replica, shard);
        tend_answer(replica, shard);
    }
}
