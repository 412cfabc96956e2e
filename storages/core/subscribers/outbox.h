/* outbox.h: what clients are told later than they asked, or without having asked: messages that
 * somebody published, and answers to commands that had to wait (waiters.h).
 *
 * Whatever changes the storages (commands, expiry) puts letters in; whoever drives the storages
 * takes them out when the atomic unit has ended, in the order in which they came to be. That is the
 * same on every node, but for what only nodes want to know whose clients cache keys. It is no part
 * of the state: between two units the outbox is empty.
 *
 * Letters own their bytes: a key or a pattern may be gone before its unit ends. A message is kept
 * once, however many it is for. */
#pragma once

#include "base/buffer.h"
#include "resp/reply.h"

/* This bit is set in the id of a remote origin (docs/internals/gateway.md). Its clients are on a
 * node that does not apply this log, so every node keeps their messages. */
static const uint64_t ORIGIN_REMOTE = UINT64_C(1) << 62;

static inline bool origin_is_remote(uint64_t origin) {
    return (origin & ORIGIN_REMOTE) != 0;
}

enum letter_kind {
    LETTER_MESSAGE,         /* of a channel */
    LETTER_PATTERN_MESSAGE, /* the same, for who listens to a pattern */
    LETTER_SHARDED_MESSAGE, /* of a sharded channel */
    LETTER_SHARDED_END,     /* the slot of `channel` has moved; `text` is a uint32_t: the number of
                               sharded channels that the client has left */
    LETTER_ANSWER,          /* `text` is the reply of the command that the client waits for */
    LETTER_UNDO,            /* nobody hears that reply: `text` gives back what was taken
                                           (undo_take), in the database whose number `channel` is */
    LETTER_LINE,            /* a script's redis.log(): `channel` is the level as a digit */
    /* The slot of a blocked command has left, and its ANSWER is next. `channel` is the database;
     * `text` is the rest of its time-out in ms (8; UINT64_MAX: as it was given), and its name and
     * arguments as undo_take() reads them. */
    LETTER_MOVED,
    /* For this node itself, if it asked (storages_tell_changes): */
    LETTER_CHANGED, /* the key `channel` was changed by `client` of `origin`; by 0: it expired.
                       `text` is the database, or empty if a shard of version 0.23 sent it */
    LETTER_FLUSHED, /* all keys of a database, or of all, are gone; by whom likewise */
    LETTER_READ,    /* its own client was shown the key `channel` */
    LETTER_SLOTS,   /* the slots of the struct slot_range in `channel` have moved */
    LETTER_USERS,   /* always told: the user `channel` was made, changed or deleted */
    /* For a blocked client again; it is last because the numbers are on the wire. In place of UNDO
     * and ANSWER: `channel` is the note of a loan (loans.h), with its undo only for a remote
     * origin, and `text` is the answer, which waits until the loan is taken. Both are empty if the
     * loan was recalled and the client is blocked as before. */
    LETTER_LOAN,
};

static inline bool letter_is_news(enum letter_kind kind) {
    return kind >= LETTER_CHANGED && kind <= LETTER_USERS;
}

struct letter {
    uint64_t origin, client; /* for whom */
    enum letter_kind kind;
    bool is_local;        /* a message that other nodes may not have */
    struct bytes pattern; /* PATTERN_MESSAGE */
    struct bytes channel, text;
};

enum { OUTBOX_RECENT_LISTS = 256 };

struct outbox {              /* zeroed: empty */
    uint64_t count;          /* of letters that were put in and not yet taken */
    struct buffer letters;   /* of struct letter_record; all since the outbox was last empty */
    struct buffer envelopes; /* of struct envelope */
    struct buffer text;      /* that envelopes point into */
    /* Bytes ever put in, except by outbox_note(). Equal commands add equal amounts on all nodes. */
    uint64_t message_bytes;
    uint64_t note_bytes; /* put in by outbox_note() since the outbox was last empty */
    bool has_lost_notes;
    bool writes_local; /* for letter.is_local */
    /* outbox_share_receivers(). The letters of one list count as one. */
    struct buffer lists;
    size_t recent_lists[OUTBOX_RECENT_LISTS]; /* offsets by hash; only hints */
    uint64_t taken_from_list;                 /* of the next letter's receivers */
};

void outbox_clear(struct outbox *outbox);

/* What those who are addressed next are told; and once more the last message, for who listens to
 * this pattern. */
void outbox_write(struct outbox *outbox, enum letter_kind kind, struct bytes channel,
                  struct bytes text);
void outbox_write_again(struct outbox *outbox, struct bytes pattern);
void outbox_address(struct outbox *outbox, uint64_t origin, uint64_t client);
/* The last `count` letters have one message. In a large outbox they become one letter to a list of
 * receivers, which later messages share. Otherwise a transaction would take memory in proportion to
 * its messages times their subscribers, on every node. */
void outbox_share_receivers(struct outbox *outbox, uint32_t count);
/* CHANGED, FLUSHED, READ, SLOTS or USERS. The first four exist only on nodes whose clients cache
 * keys, so their memory cannot stop a script. Instead, they are dropped once they take too much
 * (the result is false), and one FLUSHED follows all other letters. */
bool outbox_note(struct outbox *outbox, enum letter_kind kind, struct bytes key, uint64_t origin,
                 uint64_t client);
/* The same for a CHANGED. */
void outbox_note_change(struct outbox *outbox, uint8_t db, struct bytes key, uint64_t origin,
                        uint64_t client);
/* The last letter comes before all that were put in since there were `before`. */
void outbox_advance(struct outbox *outbox, uint64_t before);

/* Whether all receivers are clients of this origin. No letter may have been taken yet. */
bool outbox_is_only_for(const struct outbox *outbox, uint64_t origin);

/* Takes the last ones back: what wrote them will run again. */
void outbox_take_back(struct outbox *outbox, uint32_t letters);

/* The next letter; false when there is none left. Its spans last until the call after. */
bool outbox_take(struct outbox *outbox, struct letter *letter);
/* A message as the client reads it: a push in RESP3, an array in RESP2. */
void letter_reply(struct reply *reply, const struct letter *letter);
