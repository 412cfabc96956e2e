/* journal_parts.h: the insides of a journal, shared by its own files only:
 *
 *   journal_requests.c  life, requests and completions, vote file
 *   journal_creation.c  segments made ahead of the log, and the reserve
 *   journal_shrinking.c limits on the log's files; oversized spares are replaced
 *   journal_writer.c    persist requests to records, records to APPENDs, marks
 *   journal_syncing.c   the sync modes, and the background sync
 *   journal_reader.c    records out of segments, through a window that READs fill
 *   journal_pieces.c    an entry out of its pieces, whole or as a stub
 *   journal_recovery.c  the start: replay, torn tail or damage
 *   journal_fetch.c     old entries for slow peers
 *   journal_erasing.c   an erasure: no file keeps an old entry
 *   journal_clearing.c  compaction; segments that are void leave the directory */
#pragma once

#include "base/random.h"
#include "raft/journal/journal.h"
#include "raft/journal/log_shape.h"
#include "raft/journal/overlap.h"
#include "raft/journal/record.h"
#include "raft/journal/sector_stamps.h"
#include "raft/journal/segment.h"

enum {
    JOURNAL_READ_SIZE = CHUNK_SIZE,
    JOURNAL_SPARES = 3,                        /* the next segment and two in reserve (SAFETY 15) */
    JOURNAL_SPARES_MAX = 8,                    /* made at rest, for the next burst of writes */
    JOURNAL_SPARES_KEPT = 64,                  /* of files that the log has used already */
    JOURNAL_PIECE_MIN = 2 * ENTRY_HEADER_SIZE, /* of a large entry: the first holds its header */
    JOURNAL_MARK_US = 10 * 1000,
    JOURNAL_SYNC_US = 500 * 1000, /* between two syncs, and again for one to complete */
    JOURNAL_SYNC_BYTES = 2 << 20, /* keeps the sync short that a new segment must wait for */
    JOURNAL_PADDED_WRITES = 64,   /* after one had to wait for another */
    JOURNAL_RETRY_US = 1000 * 1000,
};

/* The low bits of a request's number say whose completion it is. */
enum journal_request_kind {
    JOURNAL_REQUEST_RECOVERY,
    JOURNAL_REQUEST_VOTE,
    JOURNAL_REQUEST_CREATE,
    JOURNAL_REQUEST_WRITE,
    JOURNAL_REQUEST_FETCH,
    JOURNAL_REQUEST_CLEAR,
    JOURNAL_REQUEST_SHRINK,
    JOURNAL_REQUEST_SYNC,
    JOURNAL_REQUEST_KINDS,
};

struct journal_request {
    struct disk_request call;
    bool is_wanted, is_open;
};

struct journal_segment {
    uint64_t sequence, salt;
    uint64_t file_size, size; /* size: of the log that fits, with the header */
    bool has_cells;
    uint64_t first_number; /* of its first record; 0: unused */
    bool exists;           /* false: planned or being made */
    /* In use: the log it continues, as far as no cut behind it goes deeper; and whether the log may
     * begin here: not in the middle of an entry. */
    struct raft_position before;
    bool can_start;
    bool is_void, is_set_aside; /* no part of the log any more: on its way out, or gone */
    bool is_gone;               /* and it will not be made again */
    bool is_unfit;              /* its file was to be used again, and that failed */
    bool is_blank;              /* this process has made its file of zeros */
    /* Found in its header by the recovery. */
    uint8_t flags; /* of its first mark */
    enum error head_error;
    uint64_t told_size;
};

void journal_size_segment(struct journal_segment *segment, uint64_t file_size, bool has_cells);

/* For APPENDs. */
static inline uint64_t segment_seal(const struct journal_segment *segment) {
    return segment->has_cells ? segment->sequence : 0;
}

/* Where in the file that byte of the log stands: for texts. */
static inline uint64_t segment_place(const struct journal_segment *segment, uint64_t offset) {
    return segment->has_cells ? sector_stamps_place(offset) : offset;
}

/* --- reader --------------------------------------------------------------------------------- */

struct journal_reader {
    uint32_t segment;
    uint64_t number; /* of the record that comes next */
    uint64_t offset; /* in the file, of window.data[0] */
    size_t at;       /* in the window: where that record begins */
    struct buffer window;
    struct journal_request request;
    uint64_t seal;  /* what is being read: segment_seal() */
    size_t skipped; /* bytes of its first cell that are not wanted */
};

enum journal_reader_status {
    JOURNAL_READER_RECORD, /* lent until the next call; the reader stands behind it */
    JOURNAL_READER_WAIT,   /* a READ is wanted or open */
    JOURNAL_READER_END,    /* no valid record with this number here */
};

/* How the last record failed, and whether it may have been torn. */
struct journal_reader_end {
    enum record_status status;
    bool has_blank_sector;
};

void reader_start(struct journal_reader *reader, struct log_place place);
void reader_clear(struct journal_reader *reader);
/* Where the next record begins. */
static inline uint64_t reader_offset(const struct journal_reader *reader) {
    return reader->offset + reader->at;
}
enum journal_reader_status reader_next(struct journal *journal, struct journal_reader *reader,
                                       struct record *record, struct journal_reader_end *end);
/* Steps back over the record just given: its payload proved bad. */
void reader_step_back(struct journal_reader *reader, const struct record *record);
/* Wants a READ of at least `size` bytes from the reader's place on; false at the file's end. */
bool reader_want(struct journal *journal, struct journal_reader *reader, size_t size);
/* Whether a record that this segment has there may have been torn. */
bool reader_finds_blank_sector(const struct journal_segment *segment, struct bytes record,
                               uint64_t offset);
/* Takes what the READ brought; an error if it failed or came short. */
enum error reader_completed(struct journal_reader *reader,
                            const struct disk_completion *completion);

/* --- pieces --------------------------------------------------------------------------------- */

/* An entry that is being read in pieces; zeroed: none. It is assembled in the chunk in which it
 * stays, so that it is in memory only once. Or it is skimmed: verified, and kept as a stub. */
struct journal_pieces {
    struct chunk *chunk;
    struct hash_stream *skimmed; /* of the body; NULL: it is assembled */
    size_t size;                 /* so far */
    struct log_place place;      /* of the first piece */
};

enum pieces_mode {
    PIECES_GROW,    /* its size is not verified, so the chunk grows towards it in steps */
    PIECES_RESERVE, /* the whole chunk is allocated at once */
    PIECES_SKIM,
};

/* Whether this record begins a large entry (journal.h). */
bool pieces_begin_large(const struct journal *journal, const struct record *record);
/* `first` is the payload of a FIRST record. pieces_add() has to get it too. */
void pieces_begin(struct journal_pieces *pieces, struct bytes first, struct log_place place,
                  enum pieces_mode mode);
/* False: the pieces exceed the entry's size. */
bool pieces_add(struct journal_pieces *pieces, struct bytes piece) MUST_USE;
/* After the last piece: validates the entry. */
enum error pieces_end(struct journal_pieces *pieces) MUST_USE;
void pieces_clear(struct journal_pieces *pieces);
/* Copies an image to *store or to a new chunk put there. One in `pieces` stays where it is. */
struct entry journal_store(struct chunk **store, const struct journal_pieces *pieces,
                           const char *image);

/* --- writer --------------------------------------------------------------------------------- */

/* One APPEND: MARK, records. Queued, then in flight, then recycled. */
struct journal_write {
    struct journal_write *next;
    uint64_t ordinal; /* 1, 2, 3, … */
    struct log_place place;
    uint64_t size, last_number; /* last_number: of it or of what was before, if it is empty */
    uint64_t last_index;        /* the last entry that is complete with it, and not truncated */
    uint64_t vote_version;      /* has to be durable before it starts */
    struct record_mark mark;
    char mark_record[RECORD_HEADER_SIZE + RECORD_MARK_SIZE];
    bool begins_segment, sync, is_empty, is_mark_only;
    bool is_concurrent;  /* it started while a write was in flight in another queue */
    struct buffer heads; /* headers and cuts, in order; spans without data point here in the end */
    struct bytes *spans;
    uint32_t span_count, span_capacity;
    struct chunk **chunks;
    uint32_t chunk_count, chunk_capacity;
    struct journal_request request;
};

struct journal_persist_mark {
    uint64_t number, vote_version, write_ordinal;
};

struct journal_writer {
    uint32_t segment; /* where the next record goes */
    uint64_t offset, number;
    uint64_t content_number;  /* of the last record that is no mark */
    uint64_t cut_number;      /* of the last CUT since the start */
    bool is_within_entry;     /* between its pieces */
    uint32_t segments_filled; /* since the start */

    struct journal_write *first, *last; /* in flight, then queued */
    struct journal_write *waiting;      /* the first that is not in flight */
    struct journal_write *recycled;
    uint32_t in_flight; /* a write that has completed counts until all before it have */
    uint8_t queue;      /* of the write that started last */
    uint32_t pads_left;
    uint64_t padding_bytes; /* since journal_take_padding() */
    struct overlap overlap;
    uint64_t ordinal, ordinal_done;
    uint64_t written_number, synced_number;
    uint64_t written_index, synced_index; /* the last_index of those writes */
    uint64_t sync_index; /* entries up to this one are synced in any mode; 0: none */
    uint64_t queued_bytes;

    uint64_t marked_number, marked_commit; /* what the last durable mark says */
    bool marked_damaged;
    uint64_t sealed_commit; /* in the mark written last */
    uint64_t rest_us;       /* since when nothing happened; UINT64_MAX: not yet */
    bool is_closing;

    /* Persist requests not yet durable: a ring as long as there are. */
    struct journal_persist_mark *persists;
    uint32_t persist_head, persist_count, persist_capacity;
    uint64_t persist_last, persisted;
};

/* The recovery found the log's end there. */
void writer_start(struct journal *journal, struct log_place place, uint64_t content_number,
                  const struct record_mark *mark);
void writer_clear(struct journal_writer *writer);
/* The log goes on in a new segment, whose mark has these flags: RESTART (behind the position) or
 * SALVAGE (behind its end). */
void writer_restart(struct journal *journal, const struct raft_position *position, uint8_t flags);
/* The log continues in the next segment, although this one is not full. */
void writer_leave_segment(struct journal *journal);
const struct disk_request *writer_next_request(struct journal *journal);
void writer_completed(struct journal *journal, const struct disk_completion *completion);
void writer_tick(struct journal *journal);
/* All is written and marked: nothing is under way, and nothing will be without a new request. */
bool writer_is_at_rest(const struct journal *journal);
uint64_t writer_deadline_us(const struct journal *journal);
/* After a write or a vote: which persist requests are durable now? */
void writer_settle(struct journal *journal);

/* --- syncing -------------------------------------------------------------------------------- */

struct journal_syncing {
    uint32_t segment;       /* of the write that completed last */
    uint64_t bytes;         /* written since the last sync began */
    uint64_t wanted_number; /* records up to this one are synced at once */
    uint64_t number, index; /* the last record and entry that the sync in flight covers */
    uint64_t began_us;
    bool is_late; /* writes wait for it, so that a power failure loses at most a second */
    struct journal_request request;
};

static inline bool syncing_is_busy(const struct journal_syncing *syncing) {
    return syncing->request.is_wanted || syncing->request.is_open;
}

/* This write and all before it have completed. */
void syncing_note_write(struct journal *journal, const struct journal_write *write);
/* The entries above this index are void, wherever they are written. */
void syncing_note_truncation(struct journal *journal, uint64_t after);
void syncing_tick(struct journal *journal);
uint64_t syncing_deadline_us(const struct journal *journal);
void syncing_completed(struct journal *journal, const struct disk_completion *completion);

/* A call that the full disk refused, to be tried again. */
struct journal_retry {
    bool was_refused; /* until it succeeds or is no longer wanted; also during a retry */
    bool is_due_later;
    uint64_t at_us; /* set by the first tick after the failure; 0: not yet */
};

/* --- recovery ------------------------------------------------------------------------------- */

enum journal_phase {
    JOURNAL_PHASE_LIST,
    JOURNAL_PHASE_VOTE,
    JOURNAL_PHASE_HEADS,
    JOURNAL_PHASE_REPLAY,
    JOURNAL_PHASE_TAIL,
    JOURNAL_PHASE_RENEW,
    JOURNAL_PHASE_SYNC,
    JOURNAL_PHASE_VOTE_AGAIN,
    JOURNAL_PHASE_FOUND_VOTE,
    JOURNAL_PHASE_FOUND_SEGMENT,
    JOURNAL_PHASE_DONE,
    JOURNAL_PHASE_DAMAGED, /* until what is held has been pulled; then it is the state */
};

enum { JOURNAL_VOTES = 2 }; /* equal copies of the vote file, of which one may be damaged */

struct journal_vote_read {
    bool exists;
    enum error error;
    struct vote vote;
};

/* How to go on from DAMAGED. */
struct journal_way {
    uint8_t flags; /* of the mark: RESTART, SALVAGE; 0: not damaged */
    struct raft_position position;
};

struct held_entry {
    struct entry entry;
    struct log_place place; /* of its first record */
    bool needs_body;        /* it is a stub, and is read again before it is returned */
};

struct journal_recovery {
    enum journal_phase phase;
    struct journal_request request;
    char head[1024];
    struct bytes span;          /* RENEW: of the head */
    struct journal_retry retry; /* RENEW: there was no room */
    uint32_t segment;           /* HEADS, SYNC: which one */
    uint32_t bad_segment;       /* the first whose head is; UINT32_MAX: none */
    uint32_t vote;              /* VOTE: which copy */
    struct journal_vote_read votes[JOURNAL_VOTES];
    bool has_prefix; /* DAMAGED: the entries given out continue the snapshot, or are the first */
    struct journal_way way;

    struct journal_reader reader;
    struct journal_pieces pieces;
    struct chunk *store;

    /* For the body of the first held entry. */
    struct journal_reader body_reader;
    struct journal_pieces body;

    /* Entries read and not yet pulled: a ring; the first `sure` of them are never cut. */
    struct held_entry *held;
    uint32_t held_head, held_count, held_capacity, sure_count;
    uint64_t sure_bytes;
    struct entry lent;

    struct record_mark mark; /* the last one met */
    uint64_t commit_index;
    uint64_t content_number;
    bool is_closed;

    struct log_place failed;
    struct journal_reader_end end;
    uint64_t nonzero_offset; /* behind the last byte in that segment that is not zero */
    bool spare_is_dirty;
    uint64_t torn_bytes;
    struct journal_progress progress;
};

const struct disk_request *recovery_next_request(struct journal *journal);
void recovery_start(struct journal *journal);
void recovery_clear(struct journal_recovery *recovery);
void recovery_completed(struct journal *journal, const struct disk_completion *completion);
void recovery_vote_completed(struct journal *journal);
void recovery_segment_completed(struct journal *journal, enum error error);
void recovery_tick(struct journal *journal);
size_t recovery_demand(const struct journal *journal);
void recovery_answer_demand(struct journal *journal, bool is_granted);

/* --- fetch ---------------------------------------------------------------------------------- */

struct journal_fetch;

struct journal_fetches {
    struct journal_fetch *open;
    struct journal_fetch *lent;
};

void fetches_clear(struct journal *journal);
struct journal_demand fetches_demand(const struct journal *journal);
void fetches_answer_demand(struct journal *journal, bool is_granted);
const struct disk_request *fetches_next_request(struct journal *journal);
void fetches_completed(struct journal *journal, const struct disk_completion *completion);
/* Entries above `after` are void from now on: begin again. */
void fetches_cut(struct journal *journal);
/* Segments were given up: who reads there begins again. What is finished stays. */
void fetches_compacted(struct journal *journal);

/* --- clearing ------------------------------------------------------------------------------- */

/* Void segments leave the directory, oldest first, once all records up to `number` are synced. */
struct journal_clearing {
    uint64_t number;
    uint32_t segment, pending; /* the one being cleared; how many are void and still there */
    uint32_t oldest;           /* all segments before this one are gone */
    uint32_t freed;            /* by the last compaction: so many will be needed until the next */
    struct journal_retry retry;
    struct journal_request request;
};

/* This segment is void. */
void journal_void_segment(struct journal *journal, uint32_t segment, bool is_set_aside);
/* The first segment behind this one that is not void, or their count. */
uint32_t journal_next_segment(const struct journal *journal, uint32_t segment);
/* The log was cut: where later segments begin to be of use. */
void journal_note_cut(struct journal *journal, const struct raft_position *after);
/* The void segment that is to be removed next; false: none. */
bool clearing_offers(const struct journal *journal, uint32_t *segment);
/* Its file is another one's now. */
void clearing_reused(struct journal *journal, uint32_t segment);
const struct disk_request *clearing_next_request(struct journal *journal);
void clearing_completed(struct journal *journal, const struct disk_completion *completion);

/* --- the whole ------------------------------------------------------------------------------ */

struct journal_vote {
    struct raft_hard_state state;
    bool is_lost;     /* the state is a lower bound */
    uint32_t writing; /* which copy: the second one once the first is durable */
    uint64_t version, version_open, version_durable; /* versions count up */
    char file[VOTE_SIZE];
    struct bytes span;
    struct journal_retry retry;
    struct journal_request request;
};

struct journal_creation {
    char header[SEGMENT_HEADER_SIZE];
    struct bytes span;
    uint32_t segment;
    bool reuses;
    uint32_t old;        /* the void segment whose file it takes, if it does */
    bool has_new_chance; /* it was refused, and since then space was released or less is needed */
    struct journal_retry retry;
    struct journal_request request;
};

struct journal_shrinking {
    bool is_wanted;
    uint32_t segment;
    uint64_t old_size; /* of its file */
    uint32_t refusals; /* in a row */
    char header[SEGMENT_HEADER_SIZE];
    struct bytes span;
    struct journal_retry retry;
    struct journal_request request;
};

struct journal_erasing {
    bool is_on;
    uint32_t segment; /* the log is to begin there; 0: the spares are not blank yet */
};

struct journal {
    struct journal_config config;
    struct segment_owner owner;
    struct random salts;
    enum journal_state state;
    enum error error;
    char problem[320], notice[200];
    uint64_t request_count;
    uint64_t now_us;
    uint64_t commit_index;

    struct journal_segment *segments; /* ascending by sequence, without a gap; void ones stay */
    uint64_t origin;                  /* the sequence of segments[0] */
    uint32_t segment_count, segment_capacity;
    uint32_t first; /* that is not void */
    struct raft_position start;
    bool is_damaged;
    bool append_waits; /* for room */
    bool uses_cells;   /* in segments planned from now on */
    bool may_pad;
    struct log_shape shape;

    struct journal_vote vote;
    struct journal_limits limits; /* is_tight is also set if the files exceed spares_up_to */
    struct journal_creation creation;
    struct journal_shrinking shrinking;
    struct journal_writer writer;
    struct journal_syncing syncing;
    struct journal_recovery recovery;
    struct journal_fetches fetches;
    struct journal_clearing clearing;
    struct journal_erasing erasing;
    struct journal_figures figures;
    uint64_t finished; /* writes, vote files and segments */
};

const struct disk_request *creation_next_request(struct journal *journal);
void creation_completed(struct journal *journal, const struct disk_completion *completion);

/* Space was released, or less is needed: a refused segment is tried again at once. */
void creation_retry_now(struct journal *journal);
/* Such an attempt is pending. */
bool creation_has_new_chance(const struct journal *journal);
/* The CREATE of a segment's file. Writes `header`, which `span` must cover. */
struct disk_request journal_create_call(const struct journal *journal,
                                        const struct journal_segment *segment, char *header,
                                        const struct bytes *span);

void erasing_continue(struct journal *journal);

const struct disk_request *shrinking_next_request(struct journal *journal);
void shrinking_completed(struct journal *journal, const struct disk_completion *completion);
/* The size of the log's files, spares included. */
uint64_t journal_file_bytes(const struct journal *journal);
/* The size of the spares alone. */
uint64_t journal_spare_bytes(const struct journal *journal);

/* Fills number and name and marks the request as wanted. */
void journal_want(struct journal *journal, struct journal_request *request,
                  enum journal_request_kind kind, const char *name);
/* The request if it is wanted: it is open from then on. */
const struct disk_request *journal_take(struct journal_request *request);

/* Ends in REFUSED or FAILED, with a line that says why. */
PRINTF_LIKE(4, 5)
void journal_stop(struct journal *journal, enum journal_state state, enum error error,
                  const char *format, ...);

/* "vote", "vote.copy". */
const char *journal_vote_name(uint32_t copy);
/* The recovery has met something that it could mend: only the first of it is told. */
PRINTF_LIKE(2, 3)
void journal_note(struct journal *journal, const char *format, ...);

/* True once: it is time to try again. */
bool journal_retry_tick(const struct journal *journal, struct journal_retry *retry);
/* A call was refused and waits a second: the text says why. */
void journal_note_refusal(struct journal *journal, struct journal_retry *retry, const char *name,
                          enum error error);
/* The file of the void segment that is to be removed next is used again instead. */
bool journal_awaits_reuse(const struct journal *journal);
/* The place behind the last segment that is made. */
uint32_t journal_segments_made(const struct journal *journal);
/* Writes the vote file anew with the present state. */
void journal_write_vote(struct journal *journal);
/* Adds a segment behind the others; it is made when its turn comes. */
struct journal_segment *journal_plan_segment(struct journal *journal);
/* Adds one that is there. */
struct journal_segment *journal_add_segment(struct journal *journal);
