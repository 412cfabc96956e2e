/* listening.h: what a shard does for the subscribers and caches of gateways
 * (docs/internals/gateway.md#subscribers-and-caches).
 *
 * A gateway sends a RECORD_LISTEN, whose argument is a sequence of notices. The shard answers each
 * with a RESULT_NOTICE. Messages, events and changes follow as RESULT_LETTER. */
#pragma once

#include "src/replica/remote/remote_internal.h"

/* What an origin gets from the whole shard. The numbers are in the log and in snapshots. */
enum tap_kind {
    TAP_EVENTS = 1 << 0,  /* a LETTER_MESSAGE for each keyspace event */
    TAP_CHANGES = 1 << 1, /* LETTER_CHANGED, LETTER_FLUSHED and LETTER_SLOTS */
    TAPS_ALL = TAP_EVENTS | TAP_CHANGES,
};

enum notice_kind {
    /* Requests, each of which is echoed when it is done. */
    NOTICE_TAPS = 1,    /* the origin has these from now on */
    NOTICE_SUBSCRIBE,   /* with an epoch, the messages since the slot arrived with it follow */
    NOTICE_UNSUBSCRIBE, /* also echoed if there was no subscription */
    /* Other answers to NOTICE_SUBSCRIBE. */
    NOTICE_ELSEWHERE, /* the slot is not here, or not yet; `owner` is a hint */
    NOTICE_MISSED,    /* the slot has left again; or, after the echo: some messages are gone */
    /* The subscription has ended with its slot. The epoch is 0 unless `owner` gets the slot by a
     * handover. */
    NOTICE_MOVED,
};

struct notice {
    uint8_t kind, taps;
    uint64_t client;
    uint32_t epoch;
    struct shard_id owner; /* zeroed: unknown */
    struct bytes channel;  /* a sharded one */
};

/* --- listening.c ------------------------------------------------------------------------------ */

void notice_put(const struct notice *notice, struct buffer *out);
/* False at the end of the input, or if it is malformed. The notice borrows its bytes. */
bool notice_take(struct wire *wire, struct notice *notice) MUST_USE;
/* NOTICE_MOVED for a LETTER_SHARDED_END of the entry that is being applied. */
struct notice notice_of_move(const struct replica *replica, const struct letter *end);

/* Applies the argument of a RECORD_LISTEN. */
void listening_apply(struct replica *replica, struct remote_origin *origin, struct bytes notices);
/* gateway_callbacks: a letter for a remote origin, and one that TAP_CHANGES covers. */
void listening_keep_letter(struct replica *replica, uint64_t origin, const struct letter *letter);
void listening_keep_change(struct replica *replica, const struct letter *letter);
/* Makes the storages report what the origins and the backlog need. */
void listening_update_taps(struct replica *replica);
/* Before the first entry is applied to storages that have replaced others. */
void listening_begin_state(struct replica *replica);
/* In place of that after a rollback, which has left out no message. */
void listening_continue_state(struct replica *replica);

/* --- backlog.c -------------------------------------------------------------------------------- */

/* shards_apply_entry(), after which the backlog begins for the slots that have arrived. */
void backlog_apply_shard_entry(struct replica *replica, const struct entry_header *header,
                               struct bytes body);
/* These take a NULL backlog too. */
bool backlog_keeps_events(const struct backlog *backlog);
bool backlog_keeps_messages(const struct backlog *backlog);
void backlog_add_event(struct replica *replica, struct bytes channel, struct bytes text);
void backlog_add_message(struct replica *replica, struct bytes channel, struct bytes text);
/* These return pairs of a sized channel and a sized text, which are lent until the backlog changes.
 * The events since the shard took its first slot; empty if that is too long ago. */
struct bytes backlog_events(const struct replica *replica);
/* Shortens them to a size that they have had. */
void backlog_truncate_events(struct replica *replica, size_t size);
/* The sharded messages of a slot since it arrived with this epoch. False if any may be missing. */
bool backlog_messages(const struct replica *replica, uint16_t slot, uint32_t epoch,
                      struct bytes *messages) MUST_USE;
/* Frees the backlog when it has expired. Requires one. */
void backlog_tend(struct replica *replica);
void backlog_destroy(struct replica *replica);
