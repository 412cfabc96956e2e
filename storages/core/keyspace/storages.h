/* storages.h: the whole replicated state of a node: databases, emitter, digests.
 *
 * Pure and deterministic: equal calls in equal order give equal storages on every node, byte for
 * byte in storages_digest(). Owned by the replica; commands reach it through their call. */
#pragma once

#include "storages/core/command/levels.h"
#include "storages/core/keyspace/keyspace.h"
#include "storages/core/structures/pause.h"
#include "storages/core/structures/settings.h"
#include "storages/core/subscribers/outbox.h"

/* This and storages_register() are in storages/types.c, which knows all types. */
struct storages *storages_create(uint64_t hash_seed); /* settings: Redis 7.0's defaults */
void storages_destroy(struct storages *storages);

/* --- the level (docs/internals/versioning.md) ---------------------------------------------- */

uint32_t storages_level(const struct storages *storages);
/* Requires a level above the present one. */
void storages_raise_level(struct storages *storages, uint32_t level);

/* CLIENT PAUSE. */
const struct pause *storages_pause(const struct storages *storages);

struct key_usage *storages_key_usage(struct storages *storages);
/* The clock by which the use of keys is noted (key_usage.h), in seconds: each node's own. */
void storages_set_access_clock(struct storages *storages, uint32_t clock_s);

/* --- log time ------------------------------------------------------------------------------ */

int64_t storages_now_ms(const struct storages *storages);
/* Moves log time forward (an entry's stamp); never back. */
void storages_set_now(struct storages *storages, int64_t now_ms);
/* Wall time is log time and this; 0 below LEVEL_OF_DATES. Setting it first expires up to `max`
 * keys. If dates are due even then it does not fall: what was seen expired must not come back.
 * False: it is not as wanted yet. */
int64_t storages_offset_ms(const struct storages *storages);
bool storages_set_offset(struct storages *storages, int64_t offset_ms, uint64_t max);
/* Both saturate. */
int64_t storages_wall_ms(const struct storages *storages, struct deadline deadline);
int64_t storages_log_ms(const struct storages *storages, struct deadline deadline);
/* Ends the waits whose time is over, then deletes up to `max` keys whose deadline is not after log
 * time, in an order that is equal on every node: part of the apply of a tick or batch entry.
 * Due hash fields get what is left of `max`. Returns how many keys and fields. */
uint64_t storages_expire(struct storages *storages, uint64_t max);
/* The earliest deadline of all keys, fields and waiters in log time, INT64_MAX if none. */
int64_t storages_next_deadline_ms(const struct storages *storages);
/* That of keys and fields alone, even while they may not be deleted. */
int64_t storages_next_expiry_ms(const struct storages *storages);
/* For INFO. Node-local. */
struct keyspace_figures {
    double overdue_percent; /* of the keys with a deadline; estimated from a sample */
    uint64_t loaded_keys;
    uint32_t lru_clock;
};
struct keyspace_figures storages_keyspace_figures(const struct storages *storages,
                                                  int64_t present_ms);
/* The leader's tick timer, if it wants to delete keys and fields at `expiry_ms`. */
int64_t storages_next_tick_ms(const struct storages *storages, int64_t expiry_ms);
/* The part of it that is due to the replication stream's next PING or its end (effects.h). */
int64_t storages_effects_deadline_ms(const struct storages *storages);

/* --- running ------------------------------------------------------------------------------- */

/* Bring the cache lines of a key, then of an element of its value, closer before its command runs:
 * call with stage 0, 1 and 2, some work apart, and hashes of storages_key_hash(). No effect on any
 * result. */
uint64_t storages_key_hash(const struct storages *storages, struct bytes key);
void storages_prefetch(const struct storages *storages, uint8_t db, uint64_t hash, unsigned stage);
void storages_prefetch_element(const struct storages *storages, uint8_t db, uint64_t key_hash,
                               uint64_t element_hash, unsigned stage);
/* The same three further stages for a command that names no element (item_class.prefetch). */
void storages_prefetch_value(const struct storages *storages, uint8_t db, uint64_t key_hash,
                             unsigned stage);

/* Runs the command of the call; afterwards ends the atomic unit (holes are filled) unless the
 * call is inside a group (MULTI), which ends with storages_unit_end(). */
void storages_run(struct command_call *call);
void storages_unit_end(struct storages *storages);
/* Runs a command of a replication stream, as a Redis replica would: no key or hash field has
 * expired, no expiry is past, and command-budget does not apply. Requires
 * call->in_group, so the caller ends the unit. */
void storages_run_from_source(struct command_call *call);
/* The error that a client's command gets because of a followed source or a restore, or NULL. */
const char *storages_source_refusal(const struct storages *storages, const struct command *command);
/* Between two commands of a script: fills the holes early if they take too much memory. */
void storages_limit_holes(struct storages *storages);
/* Frees at least as much garbage as this much work (work.h) can have left. Without effect on any
 * result. */
void storages_free_for_work(struct storages *storages, uint64_t units);
/* What clients are told by it: to be taken out when the unit has ended. */
struct outbox *storages_outbox(struct storages *storages);
/* Frees values that were detached because of their size, up to `budget` elements; true if more. */
bool storages_free_some(struct storages *storages, uint64_t budget);
/* Installs a growth watch that frees all such values. For a state that no driver measures. */
void storages_free_garbage_on_growth(struct storages *storages);
/* Adds up to `budget` keys to the index of keys by slot; true if more are missing. Without effect
 * on any result. */
bool storages_build_slot_index(struct storages *storages, uint32_t budget);
/* How many keys and values are still to be freed. */
uint64_t storages_garbage(const struct storages *storages);
/* `old` ends; all that it holds is detached, and freed in pieces by the calls above. Without effect
 * on any result. */
void storages_take_garbage(struct storages *storages, struct storages *old);
/* Detaches all keys, as garbage, and frees all scripts. Users, settings and the rolling digest
 * stay. Afterwards no command may run on the keys. Requires that no view is open. */
void storages_unload(struct storages *storages);

/* The client is gone, or all clients of this origin are: nothing that they listen to or wait for is
 * theirs any more. */
void storages_remove_client(struct storages *storages, uint64_t origin, uint64_t client);
void storages_remove_origin(struct storages *storages, uint64_t origin);
/* Whether letters say which keys change (outbox.h): for a node whose clients cache them. */
void storages_tell_changes(struct storages *storages, bool tells);
/* The call, or what its script has called, was carried out: letters say that its client was shown
 * the keys that the call names, if `command` reads. */
void storages_note_reads(struct command_call *call, const struct command *command);
struct ledgers *storages_ledgers(struct storages *storages);
/* Who waits for keys (waiters.h): in the whole cluster; and those clients of this node who only
 * wait to read, of whom the state knows nothing. */
struct waiters *storages_waiters(struct storages *storages);
struct waiters *storages_followers(struct storages *storages);
/* Moves the blocked stream readers and the observer (key_change.h) of `old` to this state. Readers
 * that find something in it are served at the unit's end. */
void storages_take_followers(struct storages *storages, struct storages *old);

/* --- digests (SAFETY 23) ------------------------------------------------------------------- */

/* The rolling digest: a hash chain over every mutation. */
uint64_t storages_rolling_digest(const struct storages *storages);
void storages_mix_digest(struct storages *storages, uint64_t value);
/* The full digest, over everything in array order; costs a walk. Not inside an atomic unit. */
uint64_t storages_digest(const struct storages *storages);

/* --- looking at it ------------------------------------------------------------------------- */

uint64_t storages_db_size(const struct storages *storages, uint8_t db);
/* The bits of enum module whose types have keys. An expired key counts until it is deleted. */
unsigned storages_stored_modules(const struct storages *storages);
uint64_t storages_db_expires(const struct storages *storages, uint8_t db);
/* Hashes that have a field with a deadline: `subexpiry` in INFO keyspace. */
uint64_t storages_db_expiring_hashes(const struct storages *storages, uint8_t db);
/* The mean time to live in ms of keys with a deadline, 0 if none, at this moment of log time: INFO
 * keyspace's avg_ttl. */
int64_t storages_db_average_ttl_ms(const struct storages *storages, uint8_t db, int64_t present_ms);
/* What INFO keyspace reports of a database. */
struct db_figures {
    uint64_t db, keys, expires, average_ttl_ms, expiring_hashes;
};
struct db_figures storages_db_figures(const struct storages *storages, uint8_t db,
                                      int64_t present_ms);
/* Appends them as a line of INFO keyspace, without its end. */
void storages_print_db_figures(const struct storages *storages, const struct db_figures *figures,
                               struct buffer *out);
/* Appends the database's line of INFO keyspace. */
void storages_print_db_info(const struct storages *storages, uint8_t db, int64_t present_ms,
                            struct buffer *out);
size_t storages_memory(const struct storages *storages); /* tables only; bytes */
/* Whether there is a view (view.h): a second one can't be opened. */
bool storages_has_view(const struct storages *storages);
/* Walks all invariants, values included: in tests. */
void storages_check(struct storages *storages);

/* The row of a command of storages/, NULL if there is none with this id. */
const struct command *storages_command(const struct storages *storages, uint16_t id);
/* All families of storages/: records, keys, maps, queues, sets, sorted sets, emitter, COMMAND. */
void storages_register(struct command_registry *registry);
