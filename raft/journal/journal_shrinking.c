/* journal_shrinking.c: limits on the log's files, and the release of space that spares hold.
 *
 * A spare is never removed, because marks record how many segments exist. It is replaced by a
 * smaller blank file of the same name and salt. CREATE is atomic, so recovery finds a valid spare
 * of either size. The writer may enter the spare meanwhile: it lays records out for the smaller
 * size, which fits both files, and its writes wait until the CREATE has completed. */
#include "raft/journal/journal_parts.h"

enum {
    OVERSIZE_FACTOR = 4, /* a spare so many times too large is replaced even if there is space */
    ATTEMPTS = 2,        /* without a pause: one at the wanted size, one at a single block */
};

uint64_t journal_file_bytes(const struct journal *journal) {
    uint64_t bytes = 0;
    for (uint32_t i = journal->first; i < journal->segment_count; i++) {
        const struct journal_segment *segment = &journal->segments[i];
        if (segment->exists && !segment->is_void) bytes += segment->file_size;
    }
    return bytes;
}

/* Segments that are planned but have neither a file nor records simply take the new size. */
static void resize_planned(struct journal *journal) {
    const struct journal_creation *creation = &journal->creation;
    for (uint32_t i = journal->writer.segment + 1; i < journal->segment_count; i++) {
        struct journal_segment *segment = &journal->segments[i];
        bool is_being_made = creation->request.is_open && creation->segment == i;
        if (segment->exists || is_being_made || segment->file_size <= journal->limits.segment_size)
            continue;
        journal_size_segment(segment, journal->limits.segment_size, segment->has_cells);
        creation_retry_now(journal);
    }
}

/* Finds the last spare that is too large or must be erased, and the size that it should have. */
static bool find_replaceable(const struct journal *journal, uint32_t *found, uint64_t *size) {
    bool is_over = journal_file_bytes(journal) > journal->limits.files_max;
    uint64_t spare_bytes = journal->limits.spare_bytes;
    is_over |= spare_bytes != 0 && journal_spare_bytes(journal) > spare_bytes + spare_bytes / 2;
    for (uint32_t i = journal_segments_made(journal); i-- > journal->writer.segment + 1;) {
        bool is_optional = i > journal->writer.segment + JOURNAL_SPARES;
        const struct journal_segment *spare = &journal->segments[i];
        bool is_erased = journal->erasing.is_on && !spare->is_blank;
        *size = (is_over || is_erased) && is_optional ? journal->config.segment_size_min
                                                      : journal->limits.segment_size;
        if (*size > spare->file_size) *size = spare->file_size;
        *found = i;
        if (is_erased || spare->file_size > *size * (is_over ? 1 : OVERSIZE_FACTOR)) return true;
    }
    return false;
}

void journal_set_limits(struct journal *journal, const struct journal_limits *limits) {
    CHECK(limits->segment_size >= journal->config.segment_size_min);
    journal->limits = *limits;
    if (journal->state != JOURNAL_READY) return;
    journal->limits.is_tight |= journal_file_bytes(journal) > limits->spares_up_to;
    resize_planned(journal);
    uint32_t segment;
    uint64_t size;
    if (!journal->shrinking.request.is_open)
        journal->shrinking.is_wanted = find_replaceable(journal, &segment, &size);
}

bool journal_is_releasing_space(const struct journal *journal) {
    const struct journal_shrinking *shrinking = &journal->shrinking;
    if (shrinking->is_wanted && shrinking->refusals < ATTEMPTS) return true;
    uint32_t segment;
    bool is_clearing = journal->clearing.request.is_open || clearing_offers(journal, &segment);
    return (is_clearing && !journal->clearing.retry.was_refused) ||
           creation_has_new_chance(journal);
}

const struct disk_request *shrinking_next_request(struct journal *journal) {
    struct journal_shrinking *shrinking = &journal->shrinking;
    if (LIKELY(!shrinking->is_wanted) || journal->state != JOURNAL_READY) return NULL;
    if (shrinking->request.is_open || shrinking->retry.is_due_later) return NULL;
    uint64_t size;
    shrinking->is_wanted = find_replaceable(journal, &shrinking->segment, &size);
    if (!shrinking->is_wanted) return NULL;

    /* The new file needs space before the old one is released. */
    if (shrinking->refusals > 0 && size > DISK_APPEND_BLOCK) size = DISK_APPEND_BLOCK;
    struct journal_segment *segment = &journal->segments[shrinking->segment];
    shrinking->old_size = segment->file_size;
    journal_size_segment(segment, size, segment->has_cells);
    shrinking->span = bytes_of(shrinking->header, SEGMENT_HEADER_SIZE);
    shrinking->request.call =
        journal_create_call(journal, segment, shrinking->header, &shrinking->span);
    char name[DISK_NAME_SIZE];
    segment_name(name, segment->sequence);
    journal_want(journal, &shrinking->request, JOURNAL_REQUEST_SHRINK, name);
    return journal_take(&shrinking->request);
}

void shrinking_completed(struct journal *journal, const struct disk_completion *completion) {
    struct journal_shrinking *shrinking = &journal->shrinking;
    shrinking->request.is_open = false;
    if (completion->error == ERROR_NONE) {
        shrinking->refusals = 0;
        journal->segments[shrinking->segment].is_blank = true;
        creation_retry_now(journal);
        journal->finished++;
        journal->figures.shrunk++;
        return;
    }
    struct journal_segment *segment = &journal->segments[shrinking->segment];
    journal_size_segment(segment, shrinking->old_size, segment->has_cells);
    shrinking->retry = (struct journal_retry){.is_due_later = ++shrinking->refusals >= ATTEMPTS};
}
