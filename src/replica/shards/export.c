/* export.c: the source's leader. It carries out the open job one step at a time: freeze, copy,
 * send, give, and have the target take. It has at most one entry in flight, and decides from the
 * applied state, so a new leader continues from whatever the log holds. */
#include <stdio.h>

#include "src/replica/consensus/fullest_member.h"
#include "src/replica/shards/shards_internal.h"
#include "storages/core/keyspace/loans.h"

enum {
    PIECES_IN_FLIGHT = 4,
    SLOW_BYTES_PER_US = 10, /* a large step gets more time, for the target's validation */
    FAILED_REST_FACTOR = 4, /* times as long as the failed step held its slots */
    NARROWINGS_MAX = 12,
    FULL_STEP_PACE = 60, /* percent: at a lower pace, steps are smaller in proportion */
    COPY_SHARE = 4,      /* of this node's free memory */
};

const char export_disk_full_text[] = "this shard's disk is full";

static struct shard_export *export_of(struct replica *replica) {
    return &replica->shard_links->export;
}

PRINTF_LIKE(2, 3) static void note_obstacle(struct replica *replica, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(export_of(replica)->obstacle, SHARD_REASON_SIZE, format, arguments);
    va_end(arguments);
}

/* An entry that has a step's or job's number, and then these bytes. */
static void propose(struct replica *replica, enum shard_entry_kind kind, uint64_t number,
                    struct bytes rest) {
    struct buffer entry = {0};
    wire_put_u8(&entry, (uint8_t)kind);
    buffer_append_u64(&entry, number);
    buffer_append_bytes(&entry, rest);
    export_of(replica)->entry_index = shards_propose_buffer(replica, &entry);
}

static void propose_with_obstacle(struct replica *replica, enum shard_entry_kind kind,
                                  uint64_t number) {
    propose(replica, kind, number, bytes_of_text(export_of(replica)->obstacle));
}

static void propose_give(struct replica *replica, uint64_t number) {
    struct buffer rest = {0};
    buffer_append_u64(&rest, export_of(replica)->changes);
    buffer_append_u32(&rest, replica->config.shards.portion_bytes);
    propose(replica, SHARD_ENTRY_GIVE, number, buffer_bytes(&rest));
    buffer_clear(&rest);
}

static void begin_step(struct replica *replica, uint64_t number) {
    struct shard_export *export = export_of(replica);
    slot_copy_clear(&export->copy);
    uint64_t share = fullest_member_own_free(replica) / COPY_SHARE;
    uint64_t least = PIECES_IN_FLIGHT * (uint64_t)replica->config.shards.piece_bytes;
    export->copy.memory_bytes = share > least ? share : least;
    export->step = number;
    export->began_us = export->progress_us = replica->now.now_us;
    export->sent_us = export->sent_bytes = export->staged_bytes = 0;
    export->verdict = IMPORT_GO_ON;
    export->is_taken = false;
}

/* Whether a message that has no answer should be sent now. If so, picks the node for it. */
static bool is_due(struct replica *replica, uint8_t target) {
    struct shard_export *export = export_of(replica);
    struct shard_link *link = shards_link(replica, target);
    uint64_t due_us = export->sent_us + replica->config.shards.retry_us;
    bool is_overdue = export->sent_us != 0 && replica->now.now_us >= due_us;
    if (export->sent_us != 0 && !is_overdue && !link->is_redirected) return false;
    if (is_overdue) {
        shards_try_next_node(replica, target);
        if (export->verdict == IMPORT_GO_ON) note_obstacle(replica, "the target does not answer");
    }
    link->is_redirected = false;
    export->sent_us = replica->now.now_us;
    return true;
}

/* --- a step that is given --------------------------------------------------------------------- */

static void tend_given(struct replica *replica, const struct shard_step *step) {
    struct shard_export *export = export_of(replica);
    if (export->step != step->number) {
        begin_step(replica, step->number);
        if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_ABORT_AFTER_GIVE)) {
            propose(replica, SHARD_ENTRY_ABORT, step->number, BYTES(""));
            return;
        }
    }
    if (export->copy.is_complete) export->sent_us = 0;
    slot_copy_clear(&export->copy);
    if (export->verdict != IMPORT_LATER) export->verdict = IMPORT_GO_ON;
    /* TAKE waits for this, so that no key is in two shards and the slots cannot return before. */
    if (step->has_leftovers) {
        propose_give(replica, step->number);
        return;
    }
    if (!export->is_taken && is_due(replica, step->target)) {
        struct shard_take take = {.step = step->number,
                                  .range = step->range,
                                  .epoch = step->epoch,
                                  .given = {step->given_log_ms, step->given_wall_ms}};
        /* The target does not answer this TAKE if the old group went on to later steps. Its answer
         * to a probe shows that it has closed this one. */
        if (step->giver != SHARD_SELF)
            shard_piece_write(&(struct shard_piece){0},
                              shards_send(replica, step->target, MESSAGE_PIECE));
        struct buffer *message = shards_send(replica, step->target, MESSAGE_TAKE);
        shard_take_write(&take, message);
        cut_id_put(storages_cuts(replica->storages)->mark.id, message);
        export->is_taken = INJECTED(replica->config.shards.planted, SHARD_PLANTED_DONE_EARLY);
    }
    if (export->is_taken) propose(replica, SHARD_ENTRY_DONE, step->number, BYTES(""));
}

enum { LOAN_POLL_US = 1000 };

/* --- a step that is frozen -------------------------------------------------------------------- */

static bool have_nodes_settled(struct replica *replica, uint64_t index, uint64_t since_us) {
    if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_GIVE_UNSETTLED)) return true;
    uint32_t node = settling_awaited_node(replica, index);
    if (node != 0 && replica->now.now_us - since_us >= 2 * replica->config.shards.retry_us)
        note_obstacle(replica, "node %u has not caught up", node);
    return node == 0;
}

static void note_oversized(struct replica *replica, uint16_t slot) {
    note_obstacle(replica,
                  "slot %u is larger than cluster-migration-max-slot-size (%lld bytes), and writes "
                  "to it would wait while it is copied",
                  slot,
                  (long long)storages_settings(replica->storages)->cluster_migration_max_slot_size);
}

static bool target_has_level(struct replica *replica, const struct shard_step *step,
                             uint32_t level) {
    return storages_shards(replica->storages)->records[step->target].status.level >= level ||
           shards_link(replica, step->target)->status.level >= level;
}

/* Copies one portion. False if more follow, or if the step has been ended. */
static bool make_copy(struct replica *replica, const struct shard_step *step) {
    struct shard_export *export = export_of(replica);
    if (export->copy.size == 0)
        export->copy.has_stamps = target_has_level(replica, step, LEVEL_OF_TABLE_STAMPS);
    if (!claiming_make_copy(replica, step, &export->copy))
        slot_transfer_encode(replica->storages, step->range, &export->copy,
                             replica->config.shards.portion_bytes);
    export->changes = step->changes;
    export->progress_us = 0; /* The clock has not moved during the copy. */
    export->obstacle[0] = '\0';
    if (!export->copy.is_complete) shards_wake_at(replica, 0);
    if (export->copy.size <= SHARD_STEP_BYTES_MAX) return export->copy.is_complete;
    note_obstacle(replica, "slot %u is too large to be moved", step->range.first);
    propose_with_obstacle(replica, SHARD_ENTRY_FAIL, step->job);
    return false;
}

/* A window of the copy is kept until the target has staged it. False if the step has been ended. */
static bool advance_copy(struct replica *replica, const struct shard_step *step) {
    struct shard_export *export = export_of(replica);
    struct slot_copy *copy = &export->copy;
    uint64_t end = copy->offset + copy->keys.size;
    if (export->staged_bytes < end || end == copy->size) return true;
    export->progress_us = 0;
    if (slot_transfer_advance(replica->storages, step->range, copy,
                              replica->config.shards.portion_bytes))
        return true;
    note_obstacle(replica,
                  "keys of slot %u expired while they were sent, and the leader has too little "
                  "memory to copy them at once: delete keys, or give it more memory",
                  step->range.first);
    propose_with_obstacle(replica, SHARD_ENTRY_ABORT, step->number);
    return false;
}

static enum shard_message_kind piece_kind(struct replica *replica, const struct shard_step *step) {
    struct shard_state *state = storages_shards(replica->storages);
    const struct shard_job *job = shards_find_job(state, step->job);
    return job != NULL && !job->may_evict ? MESSAGE_SPARE_PIECE : MESSAGE_PIECE;
}

static void send_pieces(struct replica *replica, const struct shard_step *step) {
    struct shard_export *export = export_of(replica);
    const struct slot_copy *copy = &export->copy;
    if (!advance_copy(replica, step)) return;
    uint64_t piece_bytes = replica->config.shards.piece_bytes;
    if (is_due(replica, step->target)) export->sent_bytes = export->staged_bytes;
    while (export->sent_bytes < copy->offset + copy->keys.size &&
           export->sent_bytes < export->staged_bytes + PIECES_IN_FLIGHT * piece_bytes) {
        struct shard_piece piece = {.step = step->number,
                                    .range = step->range,
                                    .size = copy->size,
                                    .offset = export->sent_bytes,
                                    .memory = copy->load.bytes,
                                    .keys = bytes_slice(buffer_bytes(&copy->keys),
                                                        export->sent_bytes - copy->offset,
                                                        piece_bytes)};
        shard_piece_write(&piece, shards_send(replica, step->target, piece_kind(replica, step)));
        export->sent_bytes += piece.keys.size;
    }
}

static bool has_catalog(struct replica *replica, uint8_t target, uint16_t first_slot) {
    if (catalog_allows_step(replica, target, first_slot)) return true;
    note_obstacle(replica, "the target does not have the newest users, functions and settings yet");
    return false;
}

/* A flush of all shards drops the keys that the target has staged, so they must not be newer. */
static bool may_copy(struct replica *replica, const struct shard_step *step) {
    /* A frozen slot gets no pushes, so its loans end soon. */
    if (loans_touch_frozen(replica->storages) &&
        !INJECTED(replica->config.shards.planted, SHARD_PLANTED_GIVE_UNSETTLED)) {
        shards_wake_at(replica, replica->now.now_us + LOAN_POLL_US);
        return false;
    }
    if (!catalog_flush_is_lacked(replica, step->target))
        return have_nodes_settled(replica, step->number, export_of(replica)->began_us);
    note_obstacle(replica, "the target has not applied the last FLUSHALL yet");
    return false;
}

static void tend_frozen(struct replica *replica, const struct shard_step *step) {
    struct shard_export *export = export_of(replica);
    if (export->step != step->number) {
        propose(replica, SHARD_ENTRY_ABORT, step->number, BYTES("the leader has changed"));
        return;
    }
    if (export->progress_us == 0) export->progress_us = replica->now.now_us;
    uint64_t limit_us =
        replica->config.shards.step_timeout_us + export->copy.size / SLOW_BYTES_PER_US;
    bool has_copy = export->copy.size > 0;
    if (journal_is_full(replica->journal)) { /* Only ABORT can be logged. */
        note_obstacle(replica, "%s", export_disk_full_text);
        propose_with_obstacle(replica, SHARD_ENTRY_ABORT, step->number);
    } else if (export->verdict == IMPORT_READY &&
               has_catalog(replica, step->target, step->range.first)) {
        propose_give(replica, step->number);
    } else if (export->verdict == IMPORT_REFUSED) {
        propose_with_obstacle(replica, SHARD_ENTRY_FAIL, step->job);
    } else if (export->verdict == IMPORT_LATER ||
               replica->now.now_us - export->progress_us >= limit_us) {
        propose_with_obstacle(replica, SHARD_ENTRY_ABORT, step->number);
    } else if (has_copy && export->changes != step->changes) {
        propose(replica, SHARD_ENTRY_ABORT, step->number,
                BYTES("keys changed while they were copied"));
    } else if (has_copy || may_copy(replica, step)) {
        if (export->copy.is_complete || make_copy(replica, step)) send_pieces(replica, step);
    }
}

/* --- between steps ---------------------------------------------------------------------------- */

static void cool_down(struct replica *replica) {
    struct shard_export *export = export_of(replica);
    export->is_warm = export->is_target_willing = false;
    export->cold_index = replica->applied_index;
    export->began_us = replica->now.now_us;
    export->sent_us = 0;
    export->verdict = IMPORT_GO_ON;
}

static uint64_t pace_percent(const struct replica *replica) {
    uint32_t fixed = replica->config.shards.pace_percent;
    return fixed != 0 ? fixed
                      : (uint64_t)storages_settings(replica->storages)->cluster_migration_pace;
}

/* A step delays all clients a little, so the leader rests in proportion to the time it took. */
static void end_step(struct replica *replica) {
    struct shard_export *export = export_of(replica);
    uint64_t now_us = replica->now.now_us, took_us = now_us - export->began_us;
    uint64_t rest_max_us = replica->config.shards.step_timeout_us;
    uint64_t rest_us = took_us * (100 - pace_percent(replica)) / pace_percent(replica);
    if (!export->is_taken && rest_us < took_us * FAILED_REST_FACTOR)
        rest_us = took_us * FAILED_REST_FACTOR;
    export->rest_until_us = now_us + (rest_us < rest_max_us ? rest_us : rest_max_us);
    export->step = 0;
    slot_copy_clear(&export->copy);
    if (export->is_taken) {
        export->job_progress_us = now_us;
        export->failures /= 2;
        export->obstacle[0] = '\0';
        export->verdict = IMPORT_GO_ON;
        return;
    }
    if (export->failures < NARROWINGS_MAX) export->failures++;
    cool_down(replica);
}

static void send_probe(struct replica *replica, const struct shard_job *job, uint8_t target) {
    struct deadline now = {.at_ms = (int64_t)replica_present_ms(replica)};
    int64_t wall_ms = storages_wall_ms(replica->storages, now);
    struct shard_piece probe = {0};
    if (wall_ms > job->created_ms) probe.job_age_ms = (uint64_t)wall_ms - (uint64_t)job->created_ms;
    shard_piece_write(&probe, shards_send(replica, target, MESSAGE_PIECE));
}

/* Slots are frozen only if the step is likely to succeed. */
static bool warm_up(struct replica *replica, const struct shard_job *job, uint8_t target) {
    struct shard_export *export = export_of(replica);
    if (export->is_warm) return true;
    if (!export->is_target_willing && is_due(replica, target)) send_probe(replica, job, target);
    export->is_warm = export->is_target_willing &&
                      have_nodes_settled(replica, export->cold_index, export->began_us);
    return export->is_warm;
}

/* After a failure the steps are smaller, so that fewer writes can void them. */
static void freeze(struct replica *replica, const struct shard_job *job, struct slot_range next) {
    const struct shard_config *config = &replica->config.shards;
    struct shard_export *export = export_of(replica);
    uint64_t slot_bytes_max =
        (uint64_t)storages_settings(replica->storages)->cluster_migration_max_slot_size;
    uint64_t pace = pace_percent(replica) < FULL_STEP_PACE ? pace_percent(replica) : FULL_STEP_PACE;
    struct slot_load limit = {config->step_keys * pace / FULL_STEP_PACE >> export->failures,
                              config->step_bytes * pace / FULL_STEP_PACE >> export->failures};
    struct slot_selection selection =
        slot_transfer_select(replica->storages, next, limit, slot_bytes_max);
    if (selection.load.bytes > slot_bytes_max) {
        note_oversized(replica, next.first);
        propose_with_obstacle(replica, SHARD_ENTRY_FAIL, job->number);
        return;
    }
    export->obstacle[0] = '\0';
    propose(replica, SHARD_ENTRY_FREEZE, job->number,
            bytes_of(&selection.range, sizeof(selection.range)));
    begin_step(replica, export->entry_index);
    if (export->entry_index == 0) note_obstacle(replica, "%s", export_disk_full_text);
}

static void tend_job(struct replica *replica, const struct shard_job *job) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_export *export = export_of(replica);
    uint64_t now_us = replica->now.now_us;
    if (export->job != job->number) {
        export->job = job->number;
        export->job_progress_us = now_us;
        export->failures = 0;
        export->obstacle[0] = '\0';
        cool_down(replica);
    }
    uint64_t counted_us = export->job_tended_us > export->job_progress_us ? export->job_tended_us
                                                                          : export->job_progress_us;
    export->job_tended_us = now_us;
    uint8_t target = shard_state_find(state, &job->target);
    struct slot_range next;
    if (target == SHARD_NOBODY || target == SHARD_SELF || !shard_job_next_range(job, &next)) {
        propose(replica, SHARD_ENTRY_FAIL, job->number, BYTES("the target is not known any more"));
    } else if (export->verdict == IMPORT_REFUSED) {
        propose_with_obstacle(replica, SHARD_ENTRY_FAIL, job->number);
    } else if (storages_pause(replica->storages)->mode != PAUSE_NONE) {
        note_obstacle(replica, "clients are paused");
        /* A pause stops the job's clock. Frequent backups must not keep resetting it. */
        export->job_progress_us += now_us - counted_us;
    } else if (now_us - export->job_progress_us >= replica->config.shards.job_timeout_us) {
        if (export->obstacle[0] == '\0') note_obstacle(replica, "%s", job->reason);
        propose_with_obstacle(replica, SHARD_ENTRY_FAIL, job->number);
    } else if (now_us < export->rest_until_us) {
        shards_wake_at(replica, export->rest_until_us);
    } else if (warm_up(replica, job, target) && has_catalog(replica, target, next.first) &&
               !storages_build_slot_index(replica->storages, 0)) {
        freeze(replica, job, next);
    }
}

void export_tend(struct replica *replica) {
    const struct shard_state *state = storages_shards(replica->storages);
    struct shard_export *export = export_of(replica);
    if (export->entry_index > replica->applied_index) return;
    if (state->step.phase == STEP_GIVEN) {
        tend_given(replica, &state->step);
    } else if (state->step.phase == STEP_FROZEN) {
        tend_frozen(replica, &state->step);
    } else {
        if (export->step != 0) end_step(replica);
        const struct shard_job *job = shard_state_open_job(state);
        if (job != NULL) {
            tend_job(replica, job);
        } else {
            export->job = 0; /* In another cluster of shards, the numbers begin again. */
            export->obstacle[0] = '\0';
        }
    }
}

/* --- the target's answers --------------------------------------------------------------------- */

struct progress {
    uint64_t step, closed_step, staged_bytes;
    uint8_t verdict;
    struct bytes reason;
};

static void note_verdict(struct replica *replica, const struct progress *progress) {
    struct shard_export *export = export_of(replica);
    export->verdict = progress->verdict;
    if (progress->verdict >= IMPORT_LATER) shard_reason_copy(export->obstacle, progress->reason);
}

static void note_staged(struct replica *replica, const struct progress *progress) {
    struct shard_export *export = export_of(replica);
    if (!export->copy.is_complete || export->verdict != IMPORT_GO_ON) return;
    if (progress->staged_bytes > export->staged_bytes &&
        progress->staged_bytes <= export->copy.offset + export->copy.keys.size) {
        export->staged_bytes = progress->staged_bytes;
        export->progress_us = export->sent_us = replica->now.now_us;
        export->obstacle[0] = '\0';
    }
    note_verdict(replica, progress);
}

bool export_receive_progress(struct replica *replica, const struct shard_envelope *envelope) {
    const struct shard_state *state = storages_shards(replica->storages);
    const struct shard_step *step = &state->step;
    struct shard_export *export = export_of(replica);
    struct wire wire = {.rest = envelope->body};
    struct progress progress;
    progress.step = wire_u64(&wire);
    progress.closed_step = wire_u64(&wire);
    progress.staged_bytes = wire_u64(&wire);
    progress.verdict = wire_u8(&wire);
    progress.reason = wire.rest;
    if (wire.is_malformed || progress.verdict > IMPORT_REFUSED) return false;
    const struct shard_job *job = shard_state_open_job(state);
    if (export->step == 0) {
        if (progress.step != 0 || export->is_warm || job == NULL || job->number != export->job ||
            !shard_id_equal(&job->target, &envelope->from))
            return true;
        export->is_target_willing = progress.verdict == IMPORT_GO_ON;
        note_verdict(replica, &progress);
    } else if (export->step == step->number && envelope->sender == step->target) {
        bool is_current = progress.step == step->number;
        if (INJECTED(replica->config.shards.planted, SHARD_PLANTED_ANY_READY))
            is_current |= progress.verdict == IMPORT_READY;
        if (step->phase == STEP_FROZEN && is_current) note_staged(replica, &progress);
        if (step->phase == STEP_GIVEN && is_current && progress.verdict != IMPORT_REFUSED) {
            export->obstacle[0] = '\0';
            note_verdict(replica, &progress);
        }
        if (step->phase == STEP_GIVEN && progress.closed_step >= step->number)
            export->is_taken = true;
    }
    return true;
}
