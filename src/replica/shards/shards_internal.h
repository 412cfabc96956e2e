/* shards_internal.h: what the files of src/replica/shards share. */
#pragma once

#include "src/replica/cluster/cluster_internal.h"
#include "src/replica/shards/shards.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/cluster/shard_planted.h"
#include "storages/shards/shard_entries.h"
#include "storages/shards/slot_census.h"

/* The numbers are on the wire. */
enum shard_message_kind {
    MESSAGE_MEET = 1,    /* 1 if the group is free to join, else 0; group_summary.h; a nonce (8) */
    MESSAGE_WELCOME,     /* the answer: a report, and the parts of the summary that differ (1) */
    MESSAGE_REFUSAL,     /* or a text */
    MESSAGE_REDIRECT,    /* the address of the sender's leader */
    MESSAGE_REPORT,      /* 1 if it asks for one in return; shard_report.h; shard_status.h */
    MESSAGE_PIECE,       /* see import.c */
    MESSAGE_TAKE,        /* likewise */
    MESSAGE_PROGRESS,    /* the answer to both */
    MESSAGE_SPARE_PIECE, /* a PIECE for which the target must not evict */
    MESSAGE_RELAY = 16,  /* messages of PUBLISH */
    MESSAGE_RELAYED,     /* the answer */
    MESSAGE_CHANGE = 20, /* see catalog.c */
    MESSAGE_FETCH,
    MESSAGE_CATALOG,

    MESSAGE_CLAIM = 30, /* ranges of vacant slots that the receiver holds */

    /* To a MEET: its nonce (8), and the kind and body of a WELCOME, REFUSAL or REDIRECT. */
    MESSAGE_MEET_ANSWER = 60,
    MESSAGE_CHALLENGE, /* to a lost shard: enum challenge_kind (1); shard_report.h */
    MESSAGE_CUT = 40,  /* cuts_internal.h */
    MESSAGE_CUT_ANSWER,
    MESSAGE_REMOTE = 70, /* remote/protocol.h */
};

static inline bool shard_message_is_piece(int kind) {
    return kind == MESSAGE_PIECE || kind == MESSAGE_SPARE_PIECE;
}

/* What the target says of a step in MESSAGE_PROGRESS, whose fields are: the step (8), the closed
 * step (8), the staged bytes (8), this verdict (1), and a reason as text. */
enum import_verdict {
    IMPORT_GO_ON,
    IMPORT_READY,   /* all bytes are committed, and valid */
    IMPORT_LATER,   /* the source should abort the step, and try again */
    IMPORT_REFUSED, /* the job fails */
};

struct import_finding {
    enum import_verdict verdict;
    const char *reason;
};

/* --- node-local state ------------------------------------------------------------------------- */

/* What the leader knows of one other shard. It is reset when the term begins. */
struct shard_link {
    struct shard_id id; /* of the record, whose place may pass to another shard */
    uint64_t known_us;  /* since when */

    /* messages.c */
    struct shard_address contact; /* an empty host: not chosen yet */
    uint32_t next_node;
    uint64_t heard_us;   /* any message of its leader */
    uint64_t changed_us; /* when `contact` became another one */
    uint64_t redirected_us;
    bool is_redirected; /* what awaits an answer should be sent again at once */

    /* reports.c */
    uint64_t reported_us, told_us; /* when its last report came, and when the last one went */
    bool is_told;                  /* of the present news */
    bool awaits_report;
    uint64_t report_index, health_index; /* of the last such entries */
    uint64_t confirmed_losses;           /* which lost shards it has confirmed; 0: none */

    /* disputes.c, only in this shard's own link */
    uint64_t challenge_due_us, dispute_index;

    /* statuses.c */
    struct shard_status status;          /* the newest that this leader has heard */
    uint64_t status_term, status_serial; /* of the report that it came with */
    uint64_t status_index, status_us;    /* of the last entry about it */

    /* import.c */
    struct shard_address answer_to;
    uint64_t asked_step;                     /* that answers are about */
    uint64_t proposed_step, proposed_offset; /* what the log will have staged */
    uint64_t import_index, take_index;       /* of the last entry, and of the last TAKE */
    bool owes_answer;
    uint64_t answered_bytes;
    struct shard_piece offer; /* a piece of the newest step, without its keys */
    uint64_t validated_step, staged_us;
    const char *validated_data; /* where its bytes were, because a reload moves them */
    struct slot_validation validation;
    struct shard_take take;  /* the last one that the source has sent */
    struct cut_id take_mark; /* the source's last mark, which came with it */
    bool wants_take;         /* it has to be logged */
    uint64_t taken_size;     /* of the import, when the last TAKE was proposed */

    /* claiming.c */
    uint64_t grant_index; /* of the last entry with its claim */

    /* admission.c */
    bool was_probed;
    uint64_t probed_flushes; /* shard_state.flushes, when a probe was last accepted */
};

/* export.c: the leader's side of the open job. */
struct shard_export {
    uint64_t entry_index; /* of the last entry that it proposed */
    uint64_t job, job_progress_us, job_tended_us;
    /* Before the first step and after a failed one, the target and the nodes have to answer. */
    bool is_warm, is_target_willing;
    uint64_t cold_index;
    uint64_t rest_until_us;
    uint32_t failures; /* in a row */

    uint64_t step; /* that this leader has frozen, or whose TAKE it sends; 0: none */
    uint64_t began_us, progress_us, sent_us;
    struct slot_copy copy;
    uint64_t changes;
    uint64_t sent_bytes, staged_bytes;
    uint8_t verdict; /* enum import_verdict */
    bool is_taken;
    char obstacle[SHARD_REASON_SIZE];
};

/* measuring.c */
struct shard_measuring {
    struct slot_census census;
    struct catalog_version round;            /* that asked for this pass; zeroed: none */
    uint64_t slots_moved, changes, began_us; /* when the pass began */
    uint64_t next_us;
    bool is_running, has_result;
    uint64_t whole_bytes;     /* of the last complete pass */
    struct shard_data result; /* of the last complete pass */
};

/* balancing.c */
struct shard_balancing {
    uint64_t entry_index;            /* of the last entry that it proposed */
    struct catalog_version measured; /* the last round for which a pass was completed */
    uint64_t slots_moved;            /* at that time */
};

/* settling.c */
struct shard_settling {
    bool is_open;                   /* this node waits for its batches */
    uint64_t index, origin, number; /* applied when it began; its last batch of that time */
    uint64_t changes;               /* the step's, at that index */
    uint64_t told_us;
    struct shard_settled {
        uint64_t index, changes;
    } nodes[RAFT_NODES_MAX + 1]; /* leader: what each has reported */
};

/* meeting.c */
struct shard_meeting {
    uint64_t ticket, nonce, sent_us;
    bool is_redirected;                   /* the next request goes to `leader` */
    struct shard_address address, leader; /* the second has an empty host until it is known */
    uint8_t progress;                     /* enum meet_progress */
    uint8_t differences;                  /* from the WELCOME */
    bool brings_catalog;                  /* likewise */
    bool is_own_group;                    /* that has refused */
    struct buffer answer;
    uint64_t found_index; /* leader: of the last FOUND */
};

/* catalog.c */
struct catalog_retry {
    uint64_t due_us, pause_us;
};

struct catalog_leading {
    uint64_t hash, hashed_changes; /* of the content */
    uint64_t share_index;
    uint64_t oldest_serial, sent_serial; /* of this shard's requests */
    uint64_t redirected_us;              /* of the home's link, when they were last sent */
    struct catalog_retry request_retry, fetch_retry;
    struct catalog_version fetched, logged; /* the last that was asked for, and put into a batch */
    uint64_t logged_us;
};

/* claiming.c and joining.c. It is reset when the term begins. */
struct shard_claiming {
    uint64_t asked_us;                     /* when the holders were asked last */
    uint64_t problem_index, discard_index; /* of the last such entries */
    /* A round asks each address of `cluster-meet` once. */
    uint64_t addresses_sum; /* their checksum, at the last look */
    uint32_t next_address;
    uint64_t ticket, began_us; /* of the meeting with that address; 0: none */
    uint64_t seen_ticket;      /* the meeting's newest, at the last look */
    uint64_t rest_until_us;
    uint8_t finding;                 /* the most important one of this round */
    char problem[SHARD_REASON_SIZE]; /* its text */
};

struct shard_links {
    struct shard_message *first, *last; /* to be sent */
    struct shard_address own_address;
    uint64_t own_address_us; /* when it was read; 0: never */

    uint64_t revision, due_us; /* of the state at the last look, and the time of the next look */
    uint64_t term;             /* in which this node leads; 0: it does not */
    uint64_t serial, news;     /* of the last report; a hash of what others should hear at once */
    uint64_t inherit_index;
    bool was_forgotten;  /* this shard, at the last look */
    bool had_gateways;   /* likewise: standalone clients could reach other shards */
    uint32_t lost_count; /* likewise: other shards that were given up */
    struct shard_link at[SHARD_RECORDS_MAX];
    struct shard_export export;
    struct shard_measuring measuring;
    struct shard_balancing balancing;
    struct shard_settling settling;
    struct catalog_leading catalog;
    struct shard_meeting meeting;
    struct cuts *cuts; /* cuts_internal.h; NULL until they are needed */
    struct shard_claiming claiming;
    struct shard_expectation expectation; /* messages.c; port 0: none */
};

/* --- messages.c ------------------------------------------------------------------------------- */

enum challenge_kind { CHALLENGE_ANSWER, CHALLENGE_REQUEST, CHALLENGE_FORWARDED };

/* A message that has arrived. */
struct shard_envelope {
    uint8_t kind; /* enum shard_message_kind */
    struct shard_id cluster, from, to;
    struct shard_address reply_to;
    struct bytes body;
    uint8_t sender; /* the index of its record, or SHARD_NOBODY */
    uint64_t nonce; /* of a MEET or its answer; otherwise 0 */
};

/* Each of these queues a message and returns its body, to which the caller appends at once. */
/* To the node of that shard that is believed to lead it. */
struct buffer *shards_send(struct replica *replica, uint8_t shard, enum shard_message_kind kind);
struct buffer *shards_answer(struct replica *replica, const struct shard_envelope *envelope,
                             enum shard_message_kind kind);

/* That node has not answered: the next message to this shard goes to another one. */
void shards_try_next_node(struct replica *replica, uint8_t shard);

/* The same for a message to a group that need not be a known shard. */
struct buffer *shards_send_to(struct replica *replica, const struct shard_address *address,
                              const struct shard_id *shard, enum shard_message_kind kind);
/* This node's group: the id under which it sends messages, or the one that it would get. */
struct shard_id shards_own_id(const struct replica *replica);

/* --- leading.c -------------------------------------------------------------------------------- */

/* This node leads, and has applied all entries of earlier terms and the floor of the feature level.
 * Its disk may be full. */
bool shards_are_led(const struct replica *replica);
/* Requires that. `entry` begins with an enum shard_entry_kind, and is cleared. Returns its index,
 * or 0 if it cannot be appended now. */
uint64_t shards_propose_buffer(struct replica *replica, struct buffer *entry);

/* Forgets what belongs to an earlier time as leader. */
void shards_note_term(struct replica *replica);
/* Creates them if necessary. */
struct shard_links *shards_links(struct replica *replica);
struct shard_link *shards_link(struct replica *replica, uint8_t shard);
/* The next look at the state comes no later than this. */
void shards_wake_at(struct replica *replica, uint64_t at_us);

/* For the top-level files. */
void shards_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body);
void shards_tend(struct replica *replica); /* at the end of each turn */
uint64_t shards_deadline_us(const struct replica *replica);
void shards_clear(struct replica *replica);

/* --- the parts. Their functions require a shard state and shards_are_led(), except where
 * noted. Those that receive a message return false if it is malformed.
 * ------------------------------- */

/* reports.c */
void reports_tend(struct replica *replica);
void reports_write(struct replica *replica, struct buffer *out);
bool reports_receive(struct replica *replica, const struct shard_envelope *envelope);

/* statuses.c */
void statuses_tend(struct replica *replica);
/* This shard's own, except for what depends on the receiver. */
struct shard_status statuses_own(struct replica *replica);

/* measuring.c. At each look, call one of the first two. */
void measuring_tend(struct replica *replica);
/* The bytes of each slot, from a pass that began in this round and after the last move of a slot.
 * NULL until that pass is complete. */
const uint64_t *measuring_for_round(struct replica *replica, struct catalog_version round);
struct shard_data measuring_data(struct replica *replica, const struct shard_condition *condition);
static inline uint64_t measuring_slots_moved(const struct shard_state *state) {
    return state->counters.slots_exported + state->counters.slots_imported;
}

/* balancing.c */
void balancing_tend(struct replica *replica);
struct shard_round balancing_round(const struct replica *replica);
uint64_t balancing_news(const struct replica *replica); /* a hash of what the home waits for */

/* catalog.c */
void catalog_tend(struct replica *replica);
bool catalog_receive(struct replica *replica, const struct shard_envelope *envelope);
/* The content's hash; 0 if it may not be shared. */
uint64_t catalog_own_hash(struct replica *replica);
void catalog_propose_sharing(struct replica *replica, uint64_t hash);
/* Whether that shard has the catalog that it needs for the slots from this one on. */
bool catalog_allows_step(struct replica *replica, uint8_t target, uint16_t first_slot);
/* Whether that shard is not known to have applied the last flush of all shards. */
bool catalog_flush_is_lacked(struct replica *replica, uint8_t shard);
bool catalog_is_newer_in(struct replica *replica, uint8_t shard);

/* catalog_wait.c: in the apply, on every node, for a row with `changes_catalog`. False if the
 * session gets its reply later. */
bool catalog_run_command(struct replica *replica, struct session *session,
                         const struct request *request, struct command_call *call);

/* disputes.c */
void disputes_tend(struct replica *replica);
bool disputes_receive(struct replica *replica, const struct shard_envelope *envelope);

/* claiming.c */
void claiming_tend(struct replica *replica);
bool claiming_receive(struct replica *replica, const struct shard_envelope *envelope);
/* Logs it, unless the state has it already. An empty text means that there is none. */
void claiming_report_problem(struct replica *replica, const char *text);
/* Makes the copy of a step of vacant slots. False if it is an ordinary step. */
bool claiming_make_copy(struct replica *replica, const struct shard_step *step,
                        struct slot_copy *copy);
/* NULL, or why this shard refuses a step of this range and size. */
const char *claiming_check_step(struct replica *replica, struct slot_range range, uint64_t size);

/* joining.c: deletes the keys that DISCARD has given up. No other part runs in a joining group. */
void joining_tend(struct replica *replica);
/* Its answer to a MEET. */
const char *joining_refusal(struct replica *replica, const struct shard_id *asker);

/* export.c */
extern const char export_disk_full_text[];
void export_tend(struct replica *replica);
bool export_receive_progress(struct replica *replica, const struct shard_envelope *envelope);

/* admission.c: for a probe or the first piece of a step; for a later piece; before READY; before
 * each TAKE */
struct import_finding admission_of_offer(struct replica *replica, uint8_t shard,
                                         const struct shard_piece *piece, bool may_evict);
struct import_finding admission_of_piece(struct replica *replica, uint8_t shard,
                                         const struct shard_piece *piece);
struct import_finding admission_of_staged(struct replica *replica, uint8_t shard);
struct import_finding admission_of_take(struct replica *replica, uint8_t shard);
/* The highest intake at which a TAKE still fits. False if it needs no memory, or without a gate. */
bool admission_limit_take(struct replica *replica, uint8_t shard, uint64_t *intake_max);

/* import.c */
void import_tend(struct replica *replica);
bool import_receive_piece(struct replica *replica, const struct shard_envelope *envelope);
bool import_receive_take(struct replica *replica, const struct shard_envelope *envelope);

/* settling.c: on every node */
void settling_tend(struct replica *replica);
bool settling_is_complete(const struct replica *replica);
enum error settling_receive(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
/* Leader: a node that is heard and has not settled at this index, or 0. */
uint32_t settling_awaited_node(struct replica *replica, uint64_t index);

/* cut_member.c: on every data node, also without a shard state */
bool cuts_receive(struct replica *replica, const struct shard_envelope *envelope);
void cuts_note_entry(struct replica *replica); /* after the apply of SHARD_ENTRY_CUT */
void cuts_tend(struct replica *replica);
uint64_t cuts_deadline_us(const struct replica *replica);
void cuts_destroy(struct cuts *cuts);
/* Reads the end of MESSAGE_TAKE. */
struct cut_id cuts_read_mark(struct wire *wire);
/* Leader: false if the hold has to end before a TAKE. It then proposes the entry for that. */
bool cuts_allow_take(struct replica *replica, struct cut_id source_mark);

/* meeting.c: also without a shard state; only a request needs the leader */
/* Sets the nonce, and unwraps a MESSAGE_MEET_ANSWER. False if the message is malformed. */
bool meeting_read_nonce(struct shard_envelope *envelope) MUST_USE;
bool meeting_receive_request(struct replica *replica, const struct shard_envelope *envelope);
bool meeting_receive_answer(struct replica *replica, const struct shard_envelope *envelope);
