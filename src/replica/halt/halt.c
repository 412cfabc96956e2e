/* halt.c: when the apply stops before an entry, and when it resumes (SAFETY 31).
 *
 * A node halts at an entry boundary, so its state is always that of some index. It halts because it
 * crashed twice at one command of the next entry, because it promised to, or because its state
 * includes a command that the log has skipped. */
#include "base/hash.h"
#include "src/replica/halt/halt_internal.h"
#include "storages/core/effects/effects.h"
#include "storages/core/units/whole_unit.h"

enum {
    WRITE_RETRY_US = 1000 * 1000,
    APPLY_RETRY_US = 5 * 1000 * 1000, /* doubles with each retry */
    APPLY_RETRY_DOUBLINGS_MAX = 6,
    FILE_SIZE_MAX = 1 << 20,
    DECISIONS_KEPT = 16, /* also after the log has been compacted: for INFO, and to count skips */
    STOPS_KEPT = 256,    /* for peers that catch up, after a snapshot has covered them */
};

/* --- the file -------------------------------------------------------------------------------- */

void replica_halt_find_file(struct replica *replica, const struct disk_completion *listed) {
    struct halt *halt = &replica->halt;
    for (uint32_t i = 0; i < listed->file_count && !halt->is_loading; i++) {
        const struct disk_file *file = &listed->files[i];
        if (strcmp(file->name, SKIPS_NAME) != 0) continue;
        size_t size = file->size < FILE_SIZE_MAX ? file->size : FILE_SIZE_MAX;
        halt->file.size = 0;
        struct disk_request request = {.call = DISK_READ,
                                       .name = SKIPS_NAME,
                                       .size = size + 1,
                                       .into = buffer_reserve(&halt->file, size + 1)};
        halt->is_loading = true;
        replica_own_request(replica, SLOT_SKIPS, &request);
    }
}

static void write_file(struct replica *replica);

/* A former witness stays in this phase until its file no longer says that it applies nothing. */
static void revoke_unapplied(struct replica *replica) {
    struct halt *halt = &replica->halt;
    halt->unapplied_from = 0;
    halt->is_loading = true;
    write_file(replica);
}

static void finish_revoking(struct replica *replica, enum error error) {
    replica->halt.is_loading = replica->halt.is_writing = false;
    if (error == ERROR_NONE) return;
    replica->snapshots.could_not_read = true;
    replica_fail(replica, SKIPS_NAME " can't be written: %s", error_text(error));
}

static void finish_loading(struct replica *replica, const struct disk_completion *completion) {
    struct halt *halt = &replica->halt;
    halt->is_loading = false;
    if (completion->error != ERROR_NONE) {
        replica->snapshots.could_not_read = true;
        replica_fail(replica, SKIPS_NAME " can't be read: %s", error_text(completion->error));
        return;
    }
    struct skips stored = {0};
    enum error error =
        skips_read(bytes_of(halt->file.data, completion->size), replica_halt_key(replica), &stored);
    for (uint32_t i = 0; i < stored.count; i++) {
        if (stored.at[i].kind == SKIP_UNAPPLIED)
            halt->unapplied_from = stored.at[i].position.index;
        else
            (void)skips_add(&halt->skips, &stored.at[i]);
    }
    skips_clear(&stored);
    if (halt->unapplied_from != 0 && !replica->config.is_witness) revoke_unapplied(replica);
    if (error == ERROR_NONE) return;
    /* The decisions are found in the log again. A lost promise must not be given twice. */
    halt->was_corrupt = halt->is_dirty = true;
    halt->marker->is_exact = false;
}

/* Drops what no replay and no peer can need any more. */
static void prune(struct replica *replica) {
    struct skips *skips = &replica->halt.skips;
    uint64_t start = journal_start(replica->journal).index;
    for (uint32_t i = skips->count, stops = 0; i-- > 0;) {
        if (skips->at[i].kind != SKIP_STOPPED) continue;
        uint64_t covered = ++stops > STOPS_KEPT ? replica->snapshots.position.index : start;
        if (skips->at[i].position.index <= covered) skips_remove(skips, i);
    }
    for (uint32_t i = 0; i + DECISIONS_KEPT < skips->count;) {
        bool is_compacted = skips->at[i].kind < SKIP_PROMISE && skips->at[i].decided_index <= start;
        if (is_compacted)
            skips_remove(skips, i);
        else
            i++;
    }
}

static void write_file(struct replica *replica) {
    struct halt *halt = &replica->halt;
    if (halt->is_writing || replica->now.now_us < halt->write_after_us) return;
    if (!halt->is_loading) prune(replica);
    halt->file.size = 0;
    struct skip unapplied = {.position.index = halt->unapplied_from, .kind = SKIP_UNAPPLIED};
    if (halt->unapplied_from != 0) skip_write(&unapplied, &halt->file);
    for (uint32_t i = 0; i < halt->skips.count; i++)
        skip_write(&halt->skips.at[i], &halt->file);
    skips_seal(&halt->file, 0, replica_halt_key(replica));
    halt->span = buffer_bytes(&halt->file);
    halt->is_dirty = false;
    halt->is_writing = true;
    struct disk_request request = {.call = DISK_REPLACE,
                                   .name = SKIPS_NAME,
                                   .sync = true,
                                   .spans = &halt->span,
                                   .span_count = 1};
    replica_own_request(replica, SLOT_SKIPS, &request);
}

void replica_halt_completed(struct replica *replica, const struct disk_completion *completion) {
    struct halt *halt = &replica->halt;
    if (halt->is_loading && halt->is_writing) {
        finish_revoking(replica, completion->error);
        return;
    }
    if (halt->is_loading) {
        finish_loading(replica, completion);
        return;
    }
    halt->is_writing = false;
    halt->reported_us = 0;
    halt->write_failed = completion->error != ERROR_NONE;
    if (!halt->write_failed) return;
    halt->is_dirty = true;
    halt->write_after_us = replica->now.now_us + WRITE_RETRY_US;
}

static bool file_is_current(const struct halt *halt) {
    return !halt->is_dirty && !halt->is_writing;
}

/* --- life ------------------------------------------------------------------------------------ */

void replica_halt_open(struct replica *replica, struct apply_marker *marker) {
    struct halt *halt = &replica->halt;
    if (marker != NULL) halt->marker = marker;
    apply_marker_recover(halt->marker);
    if (replica->config.is_witness && !replica->config.has_log)
        halt_witness_note_unapplied(replica, 1); /* a new directory */
    halt->has_crashes = apply_marker_find(halt->marker, 0, HALT_AFTER_CRASHES) != NULL;
}

void replica_halt_clear(struct replica *replica) {
    skips_clear(&replica->halt.skips);
    buffer_clear(&replica->halt.file);
}

/* --- halting --------------------------------------------------------------------------------- */

static void resume(struct replica *replica) {
    struct halt *halt = &replica->halt;
    halt->kind = HALT_NONE;
    halt->is_blocked = false;
    halt->source = 0;
}

static void halt_at(struct replica *replica, enum halt_kind kind, struct apply_position position) {
    struct halt *halt = &replica->halt;
    halt->kind = kind;
    halt->is_blocked = true;
    halt->position = position;
    halt->since_us = replica->now.now_us;
    halt->needed_index = position.index;
    halt->command = RECORD_CANCELLED;
    halt->reported_us = 0;
}

static void note_command(struct halt *halt, const char *image) {
    struct command_record record;
    if (!batch_find_command(image, halt->position.record, &record)) return;
    halt->command = record.id;
    halt->user = record.user;
}

static bool is_between(const struct replica *replica, const struct skip *skip) {
    return skip_omits_command(skip) && skip->position.index <= replica->applied_index &&
           replica->applied_index < skip->decided_index;
}

bool replica_state_is_settled(const struct replica *replica) {
    const struct skips *skips = &replica->halt.skips;
    for (uint32_t i = 0; i < skips->count; i++)
        if (is_between(replica, &skips->at[i])) return false;
    return !replica_rolls_back(replica);
}

/* Between a command and its skip, a state is correct only if this process has omitted the command,
 * or the snapshot that it loaded says that its writer did. */
static void halt_if_diverged(struct replica *replica) {
    struct halt *halt = &replica->halt;
    if (INJECTED(replica->config.planted, REPLICA_PLANTED_KEEP_DIVERGED)) return;
    if (replica->config.is_witness) return; /* It has no state. */
    for (uint32_t i = 0; i < halt->skips.count; i++) {
        const struct skip *skip = &halt->skips.at[i];
        if (!is_between(replica, skip) || skip->is_done) continue;
        if (halt->kind != HALT_DIVERGED) halt_at(replica, HALT_DIVERGED, skip->position);
        /* What it completed from there on says nothing about the correct state. */
        if (halt->marker->completed_index >= skip->position.index)
            halt->marker->completed_index = skip->position.index - 1;
        halt->marker->is_exact = false;
        if (skip->decided_index > halt->needed_index) halt->needed_index = skip->decided_index;
    }
}

static enum halt_kind kind_after_crashes(const struct replica *replica, uint64_t index) {
    const struct apply_marker *marker = replica->halt.marker;
    if (marker->completed_index >= index) return HALT_COMPLETED;
    return marker->is_exact ? HALT_PENDING : HALT_UNSURE;
}

static void halt_if_crashed(struct replica *replica, const char *image) {
    struct halt *halt = &replica->halt;
    uint64_t index = entry_index(image);
    const struct skip *promise = skips_find_promise(&halt->skips, index);
    struct apply_crash *crash = apply_marker_find(halt->marker, index, HALT_AFTER_CRASHES);
    if (promise != NULL) {
        bool is_kept = halt->marker->completed_index < index; /* else a snapshot took it past */
        halt_at(replica, is_kept ? HALT_PROMISED : HALT_COMPLETED, promise->position);
    } else if (crash != NULL && crash->position.hash == entry_hash(image)) {
        halt_at(replica, kind_after_crashes(replica, index), crash->position);
        /* Without a promise the next start tries once more: it may have more memory. */
        if (halt->kind != HALT_PENDING) crash->count = HALT_AFTER_CRASHES - 1;
    } else {
        return;
    }
    note_command(halt, image);
}

static void note_done(struct halt *halt, const char *image) {
    for (uint32_t i = 0; i < halt->skips.count; i++) {
        struct skip *skip = &halt->skips.at[i];
        struct command_record record;
        if (!skip_omits_command(skip) || skip->position.hash != entry_hash(image)) continue;
        skip->is_done = true;
        if (!batch_find_command(image, skip->position.record, &record)) continue;
        skip->command = record.id;
        skip->user = record.user;
    }
}

/* Whether this entry is promised. A promise from the node's time as a data node becomes a
 * witness's, because the commit mark that follows the scan would void it. */
static bool keep_promise(struct replica *replica, uint64_t index) {
    struct halt *halt = &replica->halt;
    if (INJECTED(replica->config.planted_witness, WITNESS_PLANTED_VOID_PROMISE)) return false;
    for (uint32_t i = 0; i < halt->skips.count; i++) {
        struct skip *skip = &halt->skips.at[i];
        if (skip->kind != SKIP_PROMISE || skip->position.index != index) continue;
        halt->is_dirty |= !skip->is_of_witness;
        skip->is_of_witness = true;
        return true;
    }
    return false;
}

/* A later replay as a data node must find a promise or a decision in the file before it meets the
 * command. */
static bool may_scan(struct replica *replica, const char *image) {
    struct halt *halt = &replica->halt;
    bool needs_file =
        keep_promise(replica, entry_index(image)) || entry_is_of_kind(image, REPLICA_ENTRY_SKIP);
    halt->is_blocked = needs_file && !file_is_current(halt);
    return !halt->is_blocked;
}

bool replica_may_apply(struct replica *replica, const char *image) {
    struct halt *halt = &replica->halt;
    if (LIKELY(halt->skips.count == 0 && !halt->has_crashes)) return true;
    if (replica->config.is_witness) return may_scan(replica, image);
    if (replica_rolls_back(replica)) return false;
    halt_if_diverged(replica);
    if (halt->kind == HALT_NONE) halt_if_crashed(replica, image);
    bool is_decided = skips_last_decision(&halt->skips, entry_index(image)) != 0;
    halt->is_blocked = halt->kind != HALT_NONE || (is_decided && !file_is_current(halt));
    if (is_decided && !halt->is_blocked) note_done(halt, image);
    return !halt->is_blocked;
}

uint64_t replica_state_index(const struct replica *replica) {
    return replica->config.is_witness ? replica->snapshots.position.index : replica->applied_index;
}

/* Drops those that the state is past, and a data node's up to `marked_index`. */
static void drop_promises(struct replica *replica, uint64_t marked_index) {
    struct halt *halt = &replica->halt;
    for (uint32_t i = halt->skips.count; i-- > 0;) {
        const struct skip *skip = &halt->skips.at[i];
        bool is_void = skip->position.index <= replica_state_index(replica) ||
                       (skip->position.index <= marked_index && !skip->is_of_witness);
        if (skip->kind != SKIP_PROMISE || !is_void) continue;
        apply_marker_forget(halt->marker, skip->position.index);
        skips_remove(&halt->skips, i);
        halt->is_dirty = true;
    }
}

bool replica_may_replay(struct replica *replica, const char *image) {
    struct halt *halt = &replica->halt;
    struct skip decision;
    if (skip_of_entry(image, &decision)) replica_learn_decision(replica, &decision);
    drop_promises(replica, entry_index(image));
    if (replica->config.is_witness) return true;
    /* A data node records an index as committed only after it has applied it. If marker or promise
     * say otherwise, an older version has run, which knows neither, or this node was a witness. */
    if (entry_index(image) > halt->marker->completed_index) halt->marker->is_exact = false;
    halt->replay_stopped = halt->replay_stopped || !replica_may_apply(replica, image);
    return !halt->replay_stopped;
}

/* --- decisions ------------------------------------------------------------------------------- */

void replica_learn_decision(struct replica *replica, const struct skip *decision) {
    struct halt *halt = &replica->halt;
    uint64_t index = decision->position.index;
    if (decision->kind == SKIP_STOPPED) {
        halt->is_dirty |= skips_add(&halt->skips, decision);
        return;
    }
    if (decision->decided_index <= replica->applied_index) return;
    if (!skips_add(&halt->skips, decision)) return;
    halt->is_dirty = true;
    apply_marker_forget(halt->marker, index);
    bool is_awaited = halt->kind != HALT_DIVERGED && halt->position.index == index;
    if (is_awaited) resume(replica);
    halt_if_diverged(replica);
}

/* A halted node does not apply it, and would go on asking for a change that has been made. */
static void note_config(struct replica *replica, const char *image) {
    struct members members;
    enum error error = members_decode(entry_body(image), &members);
    CHECK(error == ERROR_NONE); /* Entries are validated before they enter the log. */
    replica_settle_changes(replica, &members);
}

void replica_look_ahead(struct replica *replica) {
    struct halt *halt = &replica->halt;
    uint64_t commit = raft_commit_index(replica->raft);
    if (halt->scanned_index < replica->applied_index) halt->scanned_index = replica->applied_index;
    while (halt->scanned_index < commit) {
        struct entry entry;
        struct skip decision;
        bool is_present = raft_entry_at(replica->raft, ++halt->scanned_index, &entry);
        CHECK(is_present); /* Entries stay in memory until they are applied. */
        if (UNLIKELY(skip_of_entry(entry.image, &decision)))
            replica_learn_decision(replica, &decision);
        else if (UNLIKELY(halt->kind != HALT_NONE) && entry_type(entry.image) == ENTRY_CONFIG)
            note_config(replica, entry.image);
    }
}

/* The decision took effect at the command. A snapshot takes the command out of future replays. */
void replica_apply_decision(struct replica *replica, const char *image) {
    struct skip decision;
    if (!skip_of_entry(image, &decision)) {
        replica_fail(replica, "entry %llu of the log is a malformed decision to skip a command",
                     (unsigned long long)entry_index(image));
        return;
    }
    if (decision.kind == SKIP_STOPPED)
        stopped_units_note_outage(
            storages_stopped_units(replica->storages), decision.position.index,
            load_u64(entry_body(image).data + SKIP_SIZE), storages_now_ms(replica->storages));
    if (skip_omits_command(&decision)) replica_snapshots_want(replica);
    /* A node that has applied the command may have sent its effects to a Redis replica. */
    if (decision.kind == SKIP_FORCED)
        effects_change_id(storages_effects(replica->storages), replica->applied_hash);
}

/* --- snapshots ------------------------------------------------------------------------------- */

void replica_list_open_skips(const struct replica *replica, struct skips *open) {
    const struct skips *skips = &replica->halt.skips;
    for (uint32_t i = 0; i < skips->count; i++)
        if (is_between(replica, &skips->at[i]) && skips->at[i].is_done)
            (void)skips_add(open, &skips->at[i]);
}

void replica_adopt_skips(struct replica *replica, const struct skips *open) {
    struct halt *halt = &replica->halt;
    for (uint32_t i = 0; i < open->count; i++)
        halt->is_dirty |= skips_add(&halt->skips, &open->at[i]);
    for (uint32_t i = 0; i < halt->skips.count; i++) {
        struct skip *skip = &halt->skips.at[i];
        skip->is_done = skip_omits_command(skip) && skips_find(open, skip->position) != NULL;
        skip->is_reported |= skip->is_done; /* by the snapshot's writer */
    }
}

void replica_halt_note_snapshot(struct replica *replica) {
    struct apply_marker *marker = replica->halt.marker;
    if (marker->completed_index < replica->applied_index)
        marker->completed_index = marker->written_index = replica->applied_index;
    resume(replica);
    halt_if_diverged(replica);
}

/* Memory may be short on a halted node, so it writes a snapshot only for a peer that needs one. */
bool replica_halt_allows_snapshot(const struct replica *replica) {
    enum halt_kind kind = replica->halt.kind;
    return kind == HALT_NONE || (kind != HALT_DIVERGED && replica_peer_needs_snapshot(replica));
}

/* --- each turn ------------------------------------------------------------------------------- */

bool replica_give_promise(struct replica *replica, struct apply_position position) {
    struct halt *halt = &replica->halt;
    if (!halt->marker->is_exact || halt->marker->completed_index >= position.index) return false;
    if (skips_find_promise(&halt->skips, position.index) != NULL) return true;
    struct skip promise = {.position = position,
                           .kind = SKIP_PROMISE,
                           .decided_index = skips_last_decision(&halt->skips, position.index)};
    halt->is_dirty |= skips_add(&halt->skips, &promise);
    return true;
}

struct skip replica_last_promise(const struct replica *replica) {
    const struct halt *halt = &replica->halt;
    struct skip last = {0};
    for (uint32_t i = 0; i < halt->skips.count && file_is_current(halt); i++) {
        const struct skip *skip = &halt->skips.at[i];
        if (skip->kind == SKIP_PROMISE && skip->position.index > last.position.index) last = *skip;
    }
    return last;
}

/* An entry that this node has completed before is never skipped, and the crashes may have been an
 * operator's or a probe's kills. So without a peer's snapshot it tries again, as a restart would.
 */
static void retry_if_completed(struct replica *replica) {
    struct halt *halt = &replica->halt;
    if (halt->kind != HALT_COMPLETED || halt->source != 0) return;
    if (skips_find_promise(&halt->skips, halt->position.index) != NULL) return;
    struct apply_crash *crash = apply_marker_find(halt->marker, halt->position.index, 1);
    uint32_t retries = crash == NULL ? 0 : crash->retries;
    if (retries > APPLY_RETRY_DOUBLINGS_MAX) retries = APPLY_RETRY_DOUBLINGS_MAX;
    if (replica->now.now_us - halt->since_us < (uint64_t)APPLY_RETRY_US << retries) return;
    if (crash != NULL) crash->retries = retries + 1;
    resume(replica);
}

void replica_tend_halt(struct replica *replica) {
    struct halt *halt = &replica->halt;
    /* A directory that lost entries may be an old copy, marker included. */
    if (UNLIKELY(replica->proposer.origin == 0) && raft_damaged(replica->raft)) {
        halt->marker->is_exact = false;
        halt->is_dirty |= halt->unapplied_from != 0;
        halt->unapplied_from = 0;
    }
    if (LIKELY(halt->kind == HALT_NONE && halt->skips.count == 0 && !halt->is_dirty)) return;
    if (replica->stopping) return;
    drop_promises(replica, 0); /* A snapshot has taken the node past them. */
    if (halt->kind == HALT_PENDING)
        halt->kind = replica_give_promise(replica, halt->position) ? HALT_PROMISED : HALT_UNSURE;
    if (halt->is_dirty) write_file(replica);
    if (halt->kind == HALT_NONE) return;
    /* The outcome of this node's batches in flight cannot be learned from the log any more. */
    if (replica->proposer.origin != 0) replica_renew_origin(replica);
    replica_tend_decision(replica);
    retry_if_completed(replica);
}

/* --- looking at it --------------------------------------------------------------------------- */

enum halt_kind replica_halt_kind(const struct replica *replica) {
    const struct halt *halt = &replica->halt;
    return halt->kind == HALT_PROMISED && !file_is_current(halt) ? HALT_PENDING : halt->kind;
}

bool replica_next_skip(struct replica *replica, struct skip *skip) {
    struct skips *skips = &replica->halt.skips;
    for (uint32_t i = 0; i < skips->count; i++) {
        if (!skips->at[i].is_done || skips->at[i].is_reported) continue;
        skips->at[i].is_reported = true;
        *skip = skips->at[i];
        return true;
    }
    return false;
}

const char *replica_command_name(const struct replica *replica, uint16_t id) {
    const struct command *command =
        command_by_id(replica->config.registry, id == RECORD_EXEC ? ID_EXEC : id);
    return command == NULL ? NULL : command->name;
}

const struct skips *replica_skips(const struct replica *replica) {
    return &replica->halt.skips;
}

bool replica_skips_were_corrupt(struct replica *replica) {
    bool was_corrupt = replica->halt.was_corrupt;
    replica->halt.was_corrupt = false;
    return was_corrupt;
}
