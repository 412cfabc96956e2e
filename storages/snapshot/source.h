/* source.h: the changes of the source state (structures/source_state.h), with their consequences
 * for the data, blocked clients and the outgoing replication stream.
 *
 * Only the apply may change the state, and the import that creates the first snapshot. Each
 * requires the phases that it names; the caller checks that. Nothing that a source sends can fail
 * an assertion here: bad input stops the following. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/structures/module_names.h"
#include "storages/core/structures/source_state.h"

struct source_address {
    struct bytes host; /* source_host_is_valid() */
    uint16_t port;
};

/* Whether the cluster follows this address, in any phase. */
bool source_has_address(const struct source_state *source, struct source_address address);

/* --- starting and ending ---------------------------------------------------------------------- */

/* Any phase. A complete copy of an earlier source is kept for a partial resync, unless `discards`.
 * Other data stays readable until the full sync begins. */
void source_follow(struct storages *storages, struct source_address address, bool discards);

struct source_handover {
    struct source_address address;
    bool is_forced;  /* the replica may lack writes, and a full sync may delete them here */
    bool is_redis_8; /* it is known to be newer than Redis 7.0 */
    bool is_valkey;
};
/* NONE, with effects on: follows a replica of the outgoing stream. */
void source_hand_over(struct storages *storages, const struct source_handover *handover);
/* STREAMING: REPLICAOF NO ONE. */
void source_begin_ending(struct storages *storages);
/* STREAMING: starts the outgoing stream for the source, which wants to become a replica. */
void source_begin_takeover(struct storages *storages, uint64_t seed);
/* Any phase but NONE: the cluster is its own master. If it has a complete copy, the source can
 * follow it by partial resync. `error` is empty unless a hand-over has failed. */
void source_end(struct storages *storages, uint64_t seed, struct bytes error);

/* Stored in the log. */
enum source_stop {
    SOURCE_STOP_BROKEN,    /* only a full sync can continue */
    SOURCE_STOP_RESUMABLE, /* a partial resync can */
    SOURCE_STOP_ONLY_COPY, /* likewise, and a full sync would lose data */
    SOURCE_STOP_KINDS,
};
/* Any phase but NONE. */
void source_stop(struct storages *storages, enum source_stop kind, struct bytes error);

/* --- the full sync ---------------------------------------------------------------------------- */

struct source_sync {
    struct bytes id; /* source_id_is_valid() */
    uint64_t offset, total_bytes;
};
/* Any phase but NONE and LOADING: deletes all keys, functions and search indexes. */
void source_begin_sync(struct storages *storages, const struct source_sync *sync);
/* LOADING, all three. The first two may stop the following. */
void source_load(struct storages *storages, struct bytes piece);
void source_finish_sync(struct storages *storages);
void source_abort_sync(struct storages *storages, struct bytes error);
/* For the server log: the modules whose empty records the last full sync skipped, once. This
 * changes no replicated state. */
struct module_names source_take_skipped_modules(struct storages *storages);

/* --- the stream ------------------------------------------------------------------------------- */

/* With a complete copy: the source continues its stream under this ID. */
void source_note_linked(struct storages *storages, struct bytes id);
/* Any phase but NONE. An empty `error` keeps the present one. */
void source_note_unlinked(struct storages *storages, struct bytes error);
/* The source has sent something, and has reached at least this offset. */
void source_note_heard(struct storages *storages, uint64_t source_offset);
/* The same without new data on the link. Accepts SOURCE_OFFSET_UNKNOWN. */
void source_note_offset(struct storages *storages, uint64_t source_offset);

/* Whether a source may send this command, with `count` arguments including the name. */
bool source_may_send(const struct command *command, uint32_t count, uint32_t level);
/* STREAMING, ENDING: runs such a command. The function provides the call's reply. Requires
 * call->in_group. Returns false if the command failed; the following has then stopped. */
bool source_run(struct command_call *call, struct buffer *scratch);
/* Appends the command's name and first argument, shortened and printable. */
void source_describe_command(struct buffer *out, const struct bytes *args, uint32_t count);
/* STREAMING, ENDING: everything before `offset` has run. */
void source_advance(struct storages *storages, uint64_t offset, uint8_t db);

/* An injected bug for the simulator: expires keys although the cluster follows. */
void source_expire_wrongly(struct storages *storages);
