/* journal_syncing.c: the sync modes, and the background sync of what was written without one.
 *
 * That sync runs in a queue of its own, so writes do not wait for it. It covers only the writes
 * that had completed when it began. Unsynced records are always in one segment, because the writer
 * syncs a segment before it begins the next. */
#include "raft/journal/journal_parts.h"

/* --- modes ---------------------------------------------------------------------------------- */

void journal_write_synced(struct journal *journal, uint64_t index) {
    journal->writer.sync_index = index;
}

uint64_t journal_synced_index(const struct journal *journal) {
    return journal->writer.synced_index;
}

void journal_request_sync(struct journal *journal, uint64_t index) {
    struct journal_syncing *syncing = &journal->syncing;
    const struct journal_writer *writer = &journal->writer;
    bool is_covered =
        index <= writer->synced_index || (syncing_is_busy(syncing) && index <= syncing->index);
    if (!is_covered && index <= writer->written_index)
        syncing->wanted_number = writer->written_number;
}

uint64_t journal_synced_number(const struct journal *journal) {
    return journal->writer.synced_number;
}

bool journal_is_synced(const struct journal *journal) {
    return journal->config.sync == JOURNAL_SYNC_ALWAYS;
}

/* --- the background sync -------------------------------------------------------------------- */

void syncing_note_write(struct journal *journal, const struct journal_write *write) {
    struct journal_syncing *syncing = &journal->syncing;
    syncing->segment = write->place.segment;
    syncing->bytes = write->sync ? 0 : syncing->bytes + write->size;
    /* Older segments can be removed only when the first record of this one is durable. */
    if (write->begins_segment || syncing->bytes >= JOURNAL_SYNC_BYTES)
        syncing->wanted_number = write->last_number;
}

static void lower(uint64_t *index, uint64_t limit) {
    if (*index > limit) *index = limit;
}

void syncing_note_truncation(struct journal *journal, uint64_t after) {
    struct journal_writer *writer = &journal->writer;
    for (struct journal_write *write = writer->first; write != NULL; write = write->next)
        lower(&write->last_index, after);
    lower(&writer->written_index, after);
    lower(&writer->synced_index, after);
    lower(&journal->syncing.index, after);
}

static bool is_urgent(const struct journal *journal) {
    const struct journal_writer *writer = &journal->writer;
    return journal->syncing.wanted_number > writer->synced_number ||
           writer->marked_damaged != journal->is_damaged;
}

uint64_t syncing_deadline_us(const struct journal *journal) {
    const struct journal_syncing *syncing = &journal->syncing;
    uint64_t next_us = syncing->began_us + JOURNAL_SYNC_US;
    if (syncing_is_busy(syncing)) return syncing->is_late ? UINT64_MAX : next_us;
    if (journal->writer.synced_number == journal->writer.written_number) return UINT64_MAX;
    return is_urgent(journal) ? journal->now_us : next_us;
}

void syncing_tick(struct journal *journal) {
    struct journal_syncing *syncing = &journal->syncing;
    if (journal->now_us < syncing_deadline_us(journal)) return;
    if (syncing_is_busy(syncing)) {
        syncing->is_late = true;
        return;
    }
    const struct journal_segment *segment = &journal->segments[syncing->segment];
    syncing->began_us = journal->now_us;
    syncing->number = journal->writer.written_number;
    syncing->index = journal->writer.written_index;
    syncing->bytes = 0;
    syncing->request.call =
        (struct disk_request){.call = DISK_APPEND,
                              .sync = true,
                              .queue = (uint8_t)((journal->writer.queue + 1) % DISK_LOG_QUEUES),
                              .sequence = segment_seal(segment)};
    char name[DISK_NAME_SIZE];
    segment_name(name, segment->sequence);
    journal_want(journal, &syncing->request, JOURNAL_REQUEST_SYNC, name);
}

void syncing_completed(struct journal *journal, const struct disk_completion *completion) {
    struct journal_syncing *syncing = &journal->syncing;
    struct journal_writer *writer = &journal->writer;
    syncing->request.is_open = syncing->is_late = false;
    if (journal->state == JOURNAL_FAILED) return;
    if (completion->error != ERROR_NONE) {
        journal_stop(journal, JOURNAL_FAILED, completion->error, "%s: syncing it failed: %s",
                     syncing->request.call.name, error_text(completion->error));
        return;
    }
    if (INJECTED(journal->config.planted, JOURNAL_PLANTED_SYNC_COVERS_LATER))
        syncing->number = writer->written_number;
    if (syncing->number > writer->synced_number) writer->synced_number = syncing->number;
    if (syncing->index > writer->synced_index) writer->synced_index = syncing->index;
    journal->finished++;
    writer_settle(journal);
}
