/* journal_fetch.c: entries that memory no longer has, for a peer that is far behind.
 *
 * Each fetch has its own reader: it starts at the nearest point before the entry that precedes the
 * first one asked for, walks the records up to what is written, skips what was cut, and ends when
 * enough is gathered. It assembles a large entry only if it returns that entry. */
#include <inttypes.h>
#include <stdio.h>

#include "base/memory.h"
#include "raft/journal/journal_parts.h"

struct journal_fetch {
    struct journal_fetch *next;
    struct raft_fetch asked;
    bool is_dropped; /* its READ is still open; the result is wanted no more */
    bool is_done, begins_again;
    uint64_t last_number; /* written when it began: later records may be missing in its READs */
    struct journal_reader reader;

    struct log_position previous;
    uint64_t next_index; /* of the entry that comes next: from - 1 at first */
    struct journal_pieces pieces;
    size_t demand_bytes; /* of the large entry before which the reader has stopped */
    bool is_granted;

    struct chunk *store;
    struct entry *entries;
    uint32_t entry_count, entry_capacity;
    size_t entry_bytes;
    enum error error;
};

static void fetch_clear_entries(struct journal_fetch *fetch) {
    for (uint32_t i = 0; i < fetch->entry_count; i++)
        chunk_release(fetch->entries[i].chunk);
    fetch->entry_count = 0;
    fetch->entry_bytes = 0;
}

static void fetch_destroy(struct journal_fetch *fetch) {
    if (fetch == NULL) return;
    fetch_clear_entries(fetch);
    chunk_release(fetch->store);
    memory_release(fetch->entries);
    pieces_clear(&fetch->pieces);
    reader_clear(&fetch->reader);
    memory_release(fetch);
}

static void fetch_finish(struct journal_fetch *fetch, enum error error) {
    fetch->is_done = true;
    fetch->error = error;
    if (error != ERROR_NONE) fetch_clear_entries(fetch);
}

static void fetch_add(struct journal_fetch *fetch, const char *image) {
    if (fetch->entry_count == fetch->entry_capacity) {
        fetch->entry_capacity = fetch->entry_capacity * 2 + 16;
        fetch->entries =
            memory_resize(fetch->entries, fetch->entry_capacity * sizeof(*fetch->entries));
    }
    fetch->entries[fetch->entry_count++] = journal_store(&fetch->store, &fetch->pieces, image);
    fetch->entry_bytes += entry_size(image);
}

static bool is_passed_over(const struct journal *journal, const struct journal_fetch *fetch,
                           const char *image, uint64_t number) {
    uint64_t index = entry_index(image);
    return index < fetch->next_index || log_shape_is_void(&journal->shape, number, index);
}

static bool is_too_much(const struct journal_fetch *fetch, const char *image) {
    return fetch->entry_count > 0 &&
           fetch->entry_bytes + entry_size(image) > fetch->asked.bytes_max;
}

/* The next entry, with the result of its validation. False: the fetch is finished. */
static bool fetch_image(struct journal_fetch *fetch, const char *image, enum error error) {
    uint64_t index = entry_index(image);
    if (error != ERROR_NONE || index != fetch->next_index) {
        fetch_finish(fetch, ERROR_DAMAGED);
        return false;
    }
    fetch->next_index++;
    if (index < fetch->asked.from) {
        fetch->previous =
            (struct log_position){.term = entry_term(image), .hash = entry_hash(image)};
        return true;
    }
    if (is_too_much(fetch, image)) {
        fetch_finish(fetch, ERROR_NONE);
        return false;
    }
    fetch_add(fetch, image);
    if (fetch->entry_bytes < fetch->asked.bytes_max) return true;
    fetch_finish(fetch, ERROR_NONE);
    return false;
}

/* False: the fetch is finished, or waits for memory. */
static bool fetch_first_piece(struct journal *journal, struct journal_fetch *fetch,
                              const struct record *record) {
    const char *header = record->payload.data;
    enum pieces_mode mode = PIECES_GROW;
    if (pieces_begin_large(journal, record)) {
        if (entry_index(header) < fetch->asked.from || fetch->asked.only_verifies) {
            mode = PIECES_SKIM;
        } else if (is_too_much(fetch, header)) {
            fetch_finish(fetch, ERROR_NONE);
            return false;
        } else if (fetch->is_granted) {
            fetch->is_granted = false;
            mode = PIECES_RESERVE; /* so that the next demand finds the memory taken */
        } else if (journal->config.asks_for_memory) {
            fetch->demand_bytes = entry_size(header);
            reader_step_back(&fetch->reader, record);
            return false;
        }
    }
    pieces_begin(&fetch->pieces, record->payload, (struct log_place){.number = record->number},
                 mode);
    return true;
}

/* False: likewise. */
static bool fetch_record(struct journal *journal, struct journal_fetch *fetch,
                         const struct record *record) {
    struct journal_pieces *pieces = &fetch->pieces;
    const char *payload = record->payload.data;
    switch (record->type) {
    case RECORD_MARK:
    case RECORD_PAD:
        return true;
    case RECORD_CUT:
        pieces_clear(pieces);
        return true;
    case RECORD_ENTRY:
        pieces_clear(pieces);
        return is_passed_over(journal, fetch, payload, record->number) ||
               fetch_image(fetch, payload, entry_validate(record->payload));
    case RECORD_FIRST:
        pieces_clear(pieces);
        if (is_passed_over(journal, fetch, payload, record->number)) return true;
        if (!fetch_first_piece(journal, fetch, record)) return false;
        break;
    default:
        break;
    }
    if (pieces->chunk == NULL)
        return true; /* The entry is passed over, or began before the walk. */
    if (!pieces_add(pieces, record->payload)) {
        fetch_finish(fetch, ERROR_DAMAGED);
        return false;
    }
    if (record->type != RECORD_LAST) return true;
    bool goes_on = fetch_image(fetch, pieces->chunk->data, pieces_end(pieces));
    pieces_clear(pieces);
    return goes_on;
}

static void fetch_damaged(struct journal *journal, struct journal_fetch *fetch) {
    const struct journal_reader *reader = &fetch->reader;
    char name[DISK_NAME_SIZE];
    segment_name(name, journal->segments[reader->segment].sequence);
    snprintf(journal->problem, sizeof(journal->problem),
             "%s is corrupt at offset %" PRIu64 ", before index %" PRIu64
             ": a record that was durable is no longer valid",
             name, segment_place(&journal->segments[reader->segment], reader_offset(reader)),
             fetch->next_index);
    fetch_finish(fetch, ERROR_DAMAGED);
}

/* Goes on until it has to wait or is finished. */
static void fetch_walk(struct journal *journal, struct journal_fetch *fetch) {
    struct journal_reader *reader = &fetch->reader;
    for (;;) {
        if (reader->number > fetch->last_number) {
            fetch_finish(fetch, fetch->entry_count > 0 ? ERROR_NONE : ERROR_NOT_FOUND);
            return;
        }
        struct record record;
        struct journal_reader_end end;
        switch (reader_next(journal, reader, &record, &end)) {
        case JOURNAL_READER_WAIT:
            return;
        case JOURNAL_READER_END:
            fetch_damaged(journal, fetch);
            return;
        case JOURNAL_READER_RECORD:
            break;
        }
        if (fetch_record(journal, fetch, &record)) continue;
        if (fetch->error == ERROR_DAMAGED) {
            reader_step_back(reader, &record);
            fetch_damaged(journal, fetch);
        }
        return;
    }
}

static void fetch_start(struct journal *journal, struct journal_fetch *fetch) {
    uint64_t before = fetch->asked.from - 1;
    struct log_point point;
    fetch_clear_entries(fetch);
    pieces_clear(&fetch->pieces);
    fetch->is_done = fetch->begins_again = fetch->is_granted = false;
    fetch->last_number = journal->writer.written_number;
    fetch->previous =
        (struct log_position){.term = journal->start.term, .hash = journal->start.hash};
    fetch->next_index = before > journal->start.index ? before : fetch->asked.from;
    if (fetch->asked.from > journal->shape.last_index || before < journal->start.index ||
        !log_shape_point(&journal->shape, fetch->next_index, &point)) {
        fetch_finish(fetch, ERROR_NOT_FOUND);
        return;
    }
    reader_start(&fetch->reader, point.place);
    fetch_walk(journal, fetch);
}

void journal_fetch(struct journal *journal, const struct raft_fetch *asked) {
    CHECK(journal->state == JOURNAL_READY || journal->state == JOURNAL_FAILED);
    CHECK(asked->from > 0);
    struct journal_fetch **last = &journal->fetches.open;
    for (; *last != NULL; last = &(*last)->next)
        if ((*last)->asked.node == asked->node) (*last)->is_dropped = true;

    struct journal_fetch *fetch = memory_allocate_zeroed(sizeof(*fetch));
    fetch->asked = *asked;
    *last = fetch;
    fetch_start(journal, fetch);
}

void fetches_cut(struct journal *journal) {
    for (struct journal_fetch *fetch = journal->fetches.open; fetch != NULL; fetch = fetch->next) {
        if (fetch->is_dropped) continue;
        if (!fetch->is_done) {
            fetch->begins_again = true; /* when its READ or its memory comes */
        } else if (fetch->error == ERROR_NONE) {
            fetch_start(journal, fetch);
        }
    }
}

void fetches_compacted(struct journal *journal) {
    for (struct journal_fetch *fetch = journal->fetches.open; fetch != NULL; fetch = fetch->next)
        if (!fetch->is_done && fetch->reader.segment < journal->first) fetch->begins_again = true;
}

const struct disk_request *fetches_next_request(struct journal *journal) {
    for (struct journal_fetch *fetch = journal->fetches.open; fetch != NULL; fetch = fetch->next) {
        if (fetch->is_dropped) continue;
        const struct disk_request *request = journal_take(&fetch->reader.request);
        if (request != NULL) return request;
    }
    return NULL;
}

void fetches_completed(struct journal *journal, const struct disk_completion *completion) {
    struct journal_fetch *fetch = journal->fetches.open;
    while (fetch != NULL && !(fetch->reader.request.is_open &&
                              fetch->reader.request.call.number == completion->number))
        fetch = fetch->next;
    CHECK(fetch != NULL);
    enum error error = reader_completed(&fetch->reader, completion);
    if (fetch->is_dropped) return;
    if (fetch->begins_again) { /* The file may be gone. */
        fetch_start(journal, fetch);
    } else if (error != ERROR_NONE) {
        snprintf(journal->problem, sizeof(journal->problem), "%s cannot be read: %s",
                 fetch->reader.request.call.name, error_text(error));
        /* A file that is gone, or too short, is as lost as what stood in it. */
        fetch_finish(fetch, error == ERROR_IO ? ERROR_IO : ERROR_DAMAGED);
    } else {
        fetch_walk(journal, fetch);
    }
}

static struct journal_fetch *demanding_fetch(const struct journal *journal) {
    struct journal_fetch *fetch = journal->fetches.open;
    while (fetch != NULL && (fetch->demand_bytes == 0 || fetch->is_dropped))
        fetch = fetch->next;
    return fetch;
}

struct journal_demand fetches_demand(const struct journal *journal) {
    const struct journal_fetch *fetch = demanding_fetch(journal);
    if (fetch == NULL) return (struct journal_demand){0};
    return (struct journal_demand){.bytes = fetch->demand_bytes, .node = fetch->asked.node};
}

void fetches_answer_demand(struct journal *journal, bool is_granted) {
    struct journal_fetch *fetch = demanding_fetch(journal);
    CHECK(fetch != NULL);
    fetch->demand_bytes = 0;
    fetch->is_granted = is_granted;
    if (fetch->begins_again)
        fetch_start(journal, fetch);
    else if (is_granted)
        fetch_walk(journal, fetch);
    else
        fetch_finish(fetch, ERROR_FULL);
}

static bool can_go(const struct journal_fetch *fetch) {
    if (fetch->reader.request.is_open) return false;
    return fetch->is_done || fetch->is_dropped;
}

bool journal_fetched(struct journal *journal, struct journal_fetched *fetched) {
    struct journal_fetches *fetches = &journal->fetches;
    fetch_destroy(fetches->lent);
    fetches->lent = NULL;
    for (struct journal_fetch **at = &fetches->open; *at != NULL;) {
        struct journal_fetch *fetch = *at;
        if (!can_go(fetch)) {
            at = &fetch->next;
            continue;
        }
        *at = fetch->next;
        if (fetch->is_dropped) {
            fetch_destroy(fetch);
            continue;
        }
        fetches->lent = fetch;
        *fetched = (struct journal_fetched){.node = fetch->asked.node,
                                            .from = fetch->asked.from,
                                            .error = fetch->error,
                                            .previous_term = fetch->previous.term,
                                            .previous_hash = fetch->previous.hash,
                                            .entries = fetch->entries,
                                            .entry_count = fetch->entry_count,
                                            .reached = fetch->next_index};
        return true;
    }
    return false;
}

void fetches_clear(struct journal *journal) {
    struct journal_fetches *fetches = &journal->fetches;
    fetch_destroy(fetches->lent);
    while (fetches->open != NULL) {
        struct journal_fetch *next = fetches->open->next;
        fetch_destroy(fetches->open);
        fetches->open = next;
    }
    *fetches = (struct journal_fetches){0};
}
