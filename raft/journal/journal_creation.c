/* journal_creation.c: new segments, planned, then made ahead of the log.
 *
 * Each is a file of zeros, or, where all members know cells (sector_stamps.h), the file of a
 * segment that the log needs no more: zeros on their way hold the log's writes up, and are half of
 * all that a busy node writes. */
#include "base/memory.h"
#include "raft/journal/journal_parts.h"

/* --- planning ------------------------------------------------------------------------------- */

struct journal_segment *journal_add_segment(struct journal *journal) {
    if (journal->segment_count == journal->segment_capacity) {
        journal->segment_capacity = journal->segment_capacity * 2 + 8;
        journal->segments = memory_resize(journal->segments,
                                          journal->segment_capacity * sizeof(*journal->segments));
    }
    struct journal_segment *segment = &journal->segments[journal->segment_count];
    *segment = (struct journal_segment){.sequence = journal->origin + journal->segment_count++};
    return segment;
}

void journal_size_segment(struct journal_segment *segment, uint64_t file_size, bool has_cells) {
    segment->file_size = file_size;
    segment->has_cells = has_cells;
    segment->size = has_cells ? sector_stamps_capacity(file_size) : file_size;
}

void journal_use_cells(struct journal *journal) {
    journal->uses_cells = true;
}

/* Twice the one before, up to the limit; a log that begins anew after damage begins small. */
static uint64_t next_segment_size(const struct journal *journal) {
    uint64_t least = journal->config.segment_size_min, most = journal->limits.segment_size;
    if (journal->segment_count == 0) return least;
    const struct journal_segment *before = &journal->segments[journal->segment_count - 1];
    uint64_t size = before->is_void ? least : 2 * before->file_size;
    return size < least ? least : size > most ? most : size;
}

struct journal_segment *journal_plan_segment(struct journal *journal) {
    uint64_t size = next_segment_size(journal);
    struct journal_segment *segment = journal_add_segment(journal);
    segment->salt = random_next(&journal->salts);
    journal_size_segment(segment, size, journal->uses_cells);
    return segment;
}

/* They are made in order, one at a time, so that a crash never leaves a gap. */
uint32_t journal_segments_made(const struct journal *journal) {
    uint32_t at = journal->segment_count;
    while (at > 0 && !journal->segments[at - 1].exists)
        at--;
    return at;
}

/* The one whose turn it is; it may not be planned yet. */
static uint32_t first_to_make(const struct journal *journal) {
    uint32_t at = journal_segments_made(journal);
    while (at < journal->segment_count && journal->segments[at].is_gone)
        at++;
    return at;
}

static uint32_t count_spares(const struct journal *journal) {
    uint32_t made = journal_segments_made(journal);
    return made > journal->writer.segment ? made - journal->writer.segment - 1 : 0;
}

uint64_t journal_spare_bytes(const struct journal *journal) {
    uint64_t bytes = 0;
    for (uint32_t i = journal_segments_made(journal); i-- > journal->writer.segment + 1;)
        bytes += journal->segments[i].file_size;
    return bytes;
}

static bool has_space_for_extra_spare(const struct journal *journal) {
    const struct journal_limits *limits = &journal->limits;
    if (limits->spare_bytes != 0 &&
        journal_spare_bytes(journal) + limits->segment_size > limits->spare_bytes)
        return false;
    return journal_file_bytes(journal) + limits->segment_size <= limits->spares_up_to;
}

/* Spares that have been shrunk may be too small to last through the start of a burst. */
static bool has_small_spares(const struct journal *journal) {
    uint64_t size = 4 * (uint64_t)journal->config.segment_size_min;
    if (size > journal->limits.segment_size) size = journal->limits.segment_size;
    return journal_spare_bytes(journal) < 2 * size;
}

/* --- used again ----------------------------------------------------------------------------- */

/* As many as the last compaction has freed will be needed until the next one. So the files of a
 * steady load go round, and the directory is never larger than it was before that compaction. But
 * where the disk is full others may need the room more. */
static uint32_t spares_kept(const struct journal *journal) {
    if (journal->creation.retry.was_refused) return JOURNAL_SPARES;
    uint32_t freed = journal->clearing.freed;
    return JOURNAL_SPARES + (freed < JOURNAL_SPARES_KEPT ? freed : JOURNAL_SPARES_KEPT);
}

/* The void segment whose file the next one can have; false: there is none. */
static bool find_reusable(const struct journal *journal, uint32_t *old) {
    if (journal->erasing.is_on) return false;
    if (!clearing_offers(journal, old) || count_spares(journal) >= spares_kept(journal))
        return false;
    if (count_spares(journal) >= JOURNAL_SPARES && !has_space_for_extra_spare(journal))
        return false;
    const struct journal_segment *segment = &journal->segments[*old];
    uint32_t next = first_to_make(journal);
    bool is_planned = next < journal->segment_count;
    uint64_t size = is_planned ? journal->segments[next].file_size : next_segment_size(journal);
    bool has_cells = is_planned ? journal->segments[next].has_cells : journal->uses_cells;
    return has_cells && segment->has_cells && !segment->is_unfit && segment->file_size == size;
}

bool journal_awaits_reuse(const struct journal *journal) {
    const struct journal_creation *creation = &journal->creation;
    uint32_t old;
    return (creation->request.is_open && creation->reuses) || find_reusable(journal, &old);
}

/* --- making --------------------------------------------------------------------------------- */

struct disk_request journal_create_call(const struct journal *journal,
                                        const struct journal_segment *segment, char *header,
                                        const struct bytes *span) {
    segment_header_write(header, &journal->owner,
                         &(struct segment_header){.sequence = segment->sequence,
                                                  .salt = segment->salt,
                                                  .size = segment->file_size,
                                                  .has_cells = segment->has_cells});
    return (struct disk_request){.call = DISK_CREATE,
                                 .sync = true,
                                 .size = segment->file_size,
                                 .spans = span,
                                 .span_count = 1};
}

static void want_creation(struct journal *journal, uint32_t at) {
    struct journal_creation *creation = &journal->creation;
    const struct journal_segment *segment = &journal->segments[at];
    creation->segment = at;
    creation->span = bytes_of(creation->header, SEGMENT_HEADER_SIZE);
    struct disk_request *call = &creation->request.call;
    *call = journal_create_call(journal, segment, creation->header, &creation->span);
    if (creation->reuses) segment_name(call->old, journal->segments[creation->old].sequence);
    char name[DISK_NAME_SIZE];
    segment_name(name, segment->sequence);
    journal_want(journal, &creation->request, JOURNAL_REQUEST_CREATE, name);
}

/* Zeros on their way hold the log's writes up. So a node that has filled segments makes as many
 * more ahead while it rests, and under load none until the reserve is touched. */
static uint32_t spares_wanted(const struct journal *journal) {
    if (!writer_is_at_rest(journal)) return JOURNAL_SPARES;
    uint32_t most = JOURNAL_SPARES_MAX - JOURNAL_SPARES, filled = journal->writer.segments_filled;
    return JOURNAL_SPARES + (filled < most ? filled : most);
}

const struct disk_request *creation_next_request(struct journal *journal) {
    struct journal_creation *creation = &journal->creation;
    bool founding = journal->state == JOURNAL_RECOVERING &&
                    journal->recovery.phase == JOURNAL_PHASE_FOUND_SEGMENT;
    if (journal->state != JOURNAL_READY && !founding) return NULL;
    if (creation->request.is_open || creation->retry.is_due_later) return NULL;

    uint32_t wanted = founding ? 1 : journal->writer.segment + 1 + spares_wanted(journal);
    while (journal->segment_count < wanted)
        journal_plan_segment(journal);
    uint32_t at = first_to_make(journal);
    creation->reuses = find_reusable(journal, &creation->old);
    bool is_extra = at > journal->writer.segment + JOURNAL_SPARES;
    bool is_wanted = (at < wanted || (!founding && has_small_spares(journal))) &&
                     (!is_extra || has_space_for_extra_spare(journal));
    if (!is_wanted && !creation->reuses) {
        /* Without a retry, nothing would show that the disk has space again. */
        creation->retry.was_refused = creation->has_new_chance = false;
        return NULL;
    }
    if (at == journal->segment_count) journal_plan_segment(journal);
    want_creation(journal, at);
    return journal_take(&creation->request);
}

void creation_completed(struct journal *journal, const struct disk_completion *completion) {
    struct journal_creation *creation = &journal->creation;
    creation->request.is_open = creation->has_new_chance = false;
    if (completion->error == ERROR_NONE) {
        journal->finished++;
        journal->segments[creation->segment].exists = true;
        journal->segments[creation->segment].is_blank = !creation->reuses;
        journal->clearing.pending += journal->segments[creation->segment].is_void;
        creation->retry.was_refused = false;
        if (creation->reuses) clearing_reused(journal, creation->old);
    } else if (creation->reuses) {
        journal->segments[creation->old].is_unfit = true;
    }
    if (journal->state == JOURNAL_RECOVERING) {
        recovery_segment_completed(journal, completion->error);
        return;
    }
    if (completion->error != ERROR_NONE)
        journal_note_refusal(journal, &creation->retry, creation->request.call.name,
                             completion->error);
}

/* --- the reserve ---------------------------------------------------------------------------- */

void creation_retry_now(struct journal *journal) {
    struct journal_creation *creation = &journal->creation;
    creation->retry.is_due_later = false;
    creation->has_new_chance = creation->retry.was_refused;
}

bool creation_has_new_chance(const struct journal *journal) {
    return journal->creation.has_new_chance && count_spares(journal) < JOURNAL_SPARES;
}

void journal_note_room(struct journal *journal, bool append_waits) {
    journal->append_waits = append_waits;
}

bool journal_is_refilling(const struct journal *journal) {
    return !journal->creation.retry.was_refused && count_spares(journal) < JOURNAL_SPARES;
}

bool journal_awaits_segment(const struct journal *journal) {
    const struct journal_shrinking *shrinking = &journal->shrinking;
    if (LIKELY(!journal->creation.request.is_open && !shrinking->request.is_open))
        return journal->state != JOURNAL_READY;
    if (journal->state != JOURNAL_READY || journal->writer.is_closing) return true;
    if (journal->limits.is_tight || journal->creation.retry.was_refused) return true;
    if (shrinking->request.is_open && shrinking->segment <= journal->writer.segment) return true;
    return count_spares(journal) < JOURNAL_SPARES - 1 || has_small_spares(journal);
}

bool journal_is_exhausted(const struct journal *journal) {
    if (journal->vote.retry.was_refused || journal->append_waits) return true;
    return journal->creation.retry.was_refused && count_spares(journal) == 0;
}

bool journal_is_full(const struct journal *journal) {
    if (journal->vote.retry.was_refused || journal->recovery.retry.was_refused) return true;
    if (journal->append_waits) return true;
    if (!journal->creation.retry.was_refused) return false;
    const struct journal_writer *writer = &journal->writer;
    uint32_t spares = count_spares(journal);
    if (spares >= JOURNAL_SPARES) return false;
    bool has_next = spares == JOURNAL_SPARES - 1 &&
                    writer->offset <= journal->segments[writer->segment].size / 2;
    return !has_next;
}
