/* source_link_internal.h: the fields of a link, shared by the files that implement source_link.h.
 */
#pragma once

#include "src/replica/consensus/consensus_internal.h"
#include "src/replica/source/source_link.h"
#include "src/replica/source/source_replies.h"
#include "src/replica/source/source_stream.h"
#include "src/replica/state/source_entry.h"
#include "src/replica/state/source_planted.h"
#include "storages/snapshot/source.h"

enum {
    IN_FLIGHT_MAX = 64, /* entries with data */
    /* Memory or disk space may be short for a moment. The link waits this long before it stops. */
    SHORTAGE_US = 2 * 1000 * 1000,
};

/* The state of the replication connection. */
enum link_step {
    LINK_IDLE,
    LINK_GREETING, /* awaits the replies to AUTH, PING and REPLCONF */
    LINK_PSYNC,    /* awaits its reply */
    LINK_FILE_HEADER,
    LINK_FILE,
    LINK_FILE_APPLYING, /* the stream's database is known only when the file is loaded */
    LINK_STREAM,
};

struct source_probe {
    bool awaits_auth, awaits_info;
    bool is_refused;   /* the source's ACL does not allow it: only a cut-over tries again */
    uint64_t asked_us; /* the latest request; 0: none yet */
    uint64_t requests, outcomes;
    uint64_t requests_before_phase; /* only later ones count for REPLICAOF NO ONE */
    /* The latest outcome. An empty ID means that it failed. */
    char id[SOURCE_ID_SIZE + 1];
    uint64_t offset;
    uint64_t failover_outcomes; /* in a row that have shown the source's FAILOVER in progress */
};

/* What the link knows about one generation of the source state, in one term as leader. */
struct link_session {
    uint64_t term, generation; /* term 0: the link is inactive */
    enum source_phase phase;   /* as last seen, and since when */
    uint64_t phase_us;
    uint64_t retry_us;
    uint32_t failures, failed_syncs; /* in a row */

    enum link_step step;
    uint32_t replies_left, replies_seen;
    bool has_sent_auth;
    char id[SOURCE_ID_SIZE + 1]; /* of this connection's stream */
    uint64_t sync_offset;
    struct source_file file;
    bool snapshot_was_needed; /* when the full sync began */
    uint64_t start_index;     /* of this connection's BEGIN or LINK */
    uint64_t acked_offset, acked_us;
    bool has_acked;
    bool was_probed;    /* the probe has seen this connection's ID */
    uint64_t behind_us; /* since when the probe shows that the stream is stuck; 0: it does not */
    bool is_starved;    /* everything in the input that can be processed has been */
    bool lacks_room;    /* in the smallest member's memory, so nothing is read or proposed */
    uint64_t out_of_memory_us, disk_full_us; /* since when; 0: it is not */

    bool may_be_promoted;        /* HANDING_OVER: some leader may have sent PSYNC … FAILOVER */
    bool may_have_been_promoted; /* the same, before this connection */
    bool has_sent_failover;      /* on this connection */
    bool is_source_a_master;     /* HANDING_OVER: so a plain PSYNC follows */
    bool is_confirmed;           /* TAKING_OVER */
    uint64_t progress_offset, progress_us; /* ENDING: the applied offset, and since when */

    struct source_probe probe;
    uint64_t
        reported_outcomes; /* of the probe, when its offset was last compared with the state's */
};

/* The restore that this node has begun as leader. The session then has no term, and only the fields
 * of a file's transfer; its `start_index` is UINT64_MAX until the old data is being deleted. */
struct link_restore {
    uint64_t id; /* 0: there is none */
    uint64_t term, client;
    bool has_barrier; /* the next two are then 0 until DELETE */
    uint64_t size_bytes, file;
    uint64_t received_bytes;
    uint64_t busy_us; /* when the client last waited for a reply */
    bool is_ending;   /* ABORT has been proposed */
    /* Replaces the link's own work in each iteration. False once the restore has ended. */
    bool (*tend)(struct source_link *link);
};

struct source_link {
    struct replica *replica;
    const struct source_settings *settings; /* during source_link_tend() */
    struct source_connection connections[SOURCE_CHANNELS];
    uint64_t connection_count;
    struct link_session session;
    struct source_stream stream;
    struct link_restore restore;

    uint64_t proposed_index; /* of the latest entry */
    struct {
        uint64_t index;
        size_t size;
    } in_flight[IN_FLIGHT_MAX]; /* a ring */
    uint32_t in_flight_first, in_flight_count;
    size_t in_flight_bytes;

    uint64_t idle_term; /* the latest term in which this node led and nothing was followed */
    uint64_t tended_us, tended_index;
    bool has_work; /* for the next iteration */
};

static inline const struct source_state *link_source(const struct source_link *link) {
    return storages_source(link->replica->storages);
}

static inline uint64_t link_now_us(const struct source_link *link) {
    return link->replica->now.now_us;
}

/* Whether every entry that the link has proposed is applied. */
static inline bool link_is_settled(const struct source_link *link) {
    return link->proposed_index <= link->replica->applied_index;
}

static inline bool link_leads_in(const struct source_link *link, uint64_t term) {
    return link->replica->leading && link->replica->leading_term == term;
}

/* --- source_link.c ---------------------------------------------------------------------------- */

/* Closes the connections, and forgets the session, the restore and the entries in flight. */
void source_link_reset(struct source_link *link);
/* Whether this node leads, has applied all earlier terms, and is not transferring leadership. */
bool source_link_may_propose(const struct source_link *link);
/* What a large string, command or transaction that is arriving has yet to allocate. */
uint64_t source_link_pending_bytes(const struct source_link *link);
/* Whether the smallest member lacks the memory for that. */
bool source_link_lacks_room(struct source_link *link);
/* Whether the condition has held for `span_us`. */
bool source_link_has_lasted(const struct source_link *link, bool holds, uint64_t *since_us,
                            uint64_t span_us);

/* --- link_io.c: connections and proposals ----------------------------------------------------- */

/* Starts a new connection, with AUTH if there is a password. Returns whether there is one. */
bool source_link_open(struct source_link *link, enum source_channel channel);
void source_link_close(struct source_link *link, enum source_channel channel);
struct bytes source_link_input(const struct source_link *link, enum source_channel channel);
/* `rest` is the end of source_link_input(). */
void source_link_keep_input(struct source_link *link, enum source_channel channel,
                            struct bytes rest);
void source_link_send(struct source_link *link, enum source_channel channel,
                      const struct bytes *args, uint32_t count);

/* Fills in the generation. */
void source_link_propose(struct source_link *link, struct source_entry entry);
/* Whether a full sync is in progress and the disk of a reachable node is full. */
bool source_link_load_lacks_space(const struct source_link *link);
/* How many bytes of the RDB file may be in flight. */
size_t source_link_file_window(const struct source_link *link);
/* Whether an entry with this much data may be proposed now. */
bool source_link_has_room(struct source_link *link, size_t size);

/* These three close the replication connection. After the first it is opened again later. */
void source_link_fail(struct source_link *link, struct bytes reason);
void source_link_stop(struct source_link *link, enum source_stop kind, struct bytes reason);
void source_link_end(struct source_link *link, struct bytes error);
/* source_link_fail() with a line from the source after the reason. */
void source_link_fail_with_reply(struct source_link *link, const char *reason, struct bytes reply);

/* --- link_probe.c ----------------------------------------------------------------------------- */

void source_link_tend_probe(struct source_link *link);
/* The latest offset that the source is known to have reached, and at least `offset`. */
uint64_t source_link_source_offset(const struct source_link *link, uint64_t offset);

/* --- link_handshake.c ------------------------------------------------------------------------- */

void source_link_connect(struct source_link *link);
/* Processes one line of a step before LINK_FILE. */
void source_link_take_reply(struct source_link *link, struct bytes line);
/* Whether this is the ID of the outgoing stream of a takeover. */
bool source_link_is_own_id(const struct source_link *link, struct bytes id);

/* --- link_transfer.c -------------------------------------------------------------------------- */

/* The most bytes of an RDB file for one entry. */
size_t source_link_piece_size(const struct source_link *link);
/* Proposes what has arrived of the file or the stream, as far as there is room. */
void source_link_transfer(struct source_link *link);
void source_link_begin_stream(struct source_link *link);
uint64_t source_link_received_offset(const struct source_link *link); /* of the stream */
void source_link_acknowledge(struct source_link *link);
