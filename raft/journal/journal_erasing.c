/* journal_erasing.c: removes every copy of the entries so far from the log's files.
 *
 * Old records are in the segments of the log, and in the unwritten part of each reused file. So no
 * file is reused meanwhile, and each spare that may have been used is replaced by a blank one
 * (journal_shrinking.c). The log then continues in a blank segment, and an ordinary compaction
 * removes all before it. Recovery knows each of these steps from a log that is not erased. */
#include "raft/journal/journal_parts.h"

void journal_erase(struct journal *journal) {
    journal->erasing = (struct journal_erasing){.is_on = true};
}

bool journal_is_erasing(const struct journal *journal) {
    return journal->erasing.is_on;
}

uint64_t journal_erased_index(const struct journal *journal) {
    uint32_t segment = journal->erasing.segment;
    if (segment == 0 || journal->writer.segment < segment) return UINT64_MAX;
    if (journal->first >= segment) return journal->start.index;
    return journal->segments[segment].can_start ? journal->segments[segment].before.index
                                                : UINT64_MAX;
}

static bool has_only_blank_spares(const struct journal *journal) {
    for (uint32_t i = journal_segments_made(journal); i-- > journal->writer.segment + 1;)
        if (!journal->segments[i].is_blank) return false;
    return !journal->shrinking.request.is_open &&
           !(journal->creation.request.is_open && journal->creation.reuses);
}

void erasing_continue(struct journal *journal) {
    struct journal_erasing *erasing = &journal->erasing;
    const struct journal_writer *writer = &journal->writer;
    if (journal->state != JOURNAL_READY || writer->is_closing) return;
    if (erasing->segment == 0) {
        if (!has_only_blank_spares(journal)) {
            journal->shrinking.is_wanted = true;
            return;
        }
        erasing->segment = writer->segment + 1;
    }
    if (journal->first >= erasing->segment) {
        erasing->is_on = journal->clearing.pending > 0;
        return;
    }
    /* A busy log gets there by itself, perhaps between the pieces of an entry. */
    while (erasing->segment <= writer->segment && !journal->segments[erasing->segment].can_start)
        erasing->segment++;
    bool has_reserve = journal_segments_made(journal) > writer->segment + JOURNAL_SPARES;
    if (erasing->segment > writer->segment && has_reserve) writer_leave_segment(journal);
}
