/* snapshot_internal.h: snapshots, their transfer, disk space and repair. */
#pragma once

#include "src/replica/halt/halt_internal.h"
#include "src/replica/snapshot/snapshot_state.h"

/* --- open_log.c ------------------------------------------------------------------------------- */
void replica_create_raft(struct replica *replica);
/* Its position is known: the log may be read behind it. */
void replica_snapshot_is_loaded(struct replica *replica);
void replica_create_journal(struct replica *replica);
/* `is_restarted`: the log was just restarted after the snapshot. */
void replica_open_raft(struct replica *replica, bool is_restarted);

/* --- repair.c --------------------------------------------------------------------------------- */
/* A fetch has ended: with an error at the record of the entry `reached`. */
void replica_note_fetch(struct replica *replica, enum error error, uint64_t reached);
/* The journal is DAMAGED: a way on, or the end. */
void replica_mend_log(struct replica *replica);
/* The log lacks what this node's own snapshot shows that it had: it goes on behind that, damaged.
 * False: nobody could supply it. */
bool replica_mend_short_log(struct replica *replica);
/* The journal is READY: the core hears what is lost. False: it is too much. */
bool replica_begin_repair(struct replica *replica);
/* What the core has found out since, the journal remembers; and that all is there again. */
void replica_tend_repair(struct replica *replica);

/* --- snapshot_startup.c ----------------------------------------------------------------------- */
void replica_snapshots_open(struct replica *replica);
void replica_snapshots_clear(struct replica *replica);
/* Whether the log has to wait for the snapshot. */
bool replica_snapshots_load(const struct replica *replica);
/* A damaged file stands under the snapshot's name still, or may. */
bool replica_snapshots_has_damaged(const struct replica *replica);
/* Until the log says it, nothing but the file tells the next start that something is missed. */
bool snapshots_must_keep_corrupt(const struct replica *replica);
/* Whoever wants to look may find it under another name. */
void snapshots_set_corrupt_aside(struct replica *replica);
/* A start would find it again. */
void snapshots_set_aside_failed(struct replica *replica);
/* The data directory was listed at start-up. */
void snapshots_on_listed(struct replica *replica, const struct disk_completion *completion);
/* A piece of the file was read at start-up. */
void snapshots_on_loaded(struct replica *replica, uint32_t slot,
                         const struct disk_completion *completion);

/* --- snapshots.c ------------------------------------------------------------------------------ */
enum { SNAPSHOT_LOAD_PIECE = 1 << 20, SNAPSHOT_CHECK_SIZE = 8 };
const struct disk_request *replica_snapshots_request(struct replica *replica);
/* A request of SLOT_CHECK or SLOT_FILE has completed. */
void replica_snapshots_completed(struct replica *replica, uint32_t slot,
                                 const struct disk_completion *completion);
/* What waited for the log, or for time, goes on. */
void replica_snapshots_tend(struct replica *replica);
/* A received file is whole, verified and durable, and nothing else is being made: it becomes the
 * present one, and then the core hears of it. */
bool replica_snapshots_may_adopt(const struct replica *replica);
void replica_snapshots_adopt(struct replica *replica);
/* The core has accepted the snapshot that was received: this node's state is that one from now on.
 */
void replica_snapshots_install(struct replica *replica);
/* A temporary file that nobody wants any more; or somebody wants again. */
void replica_snapshots_leave(struct replica *replica, const char *name);
void replica_snapshots_reclaim(struct replica *replica, const char *name);
/* The file under SNAPSHOT_NAME; size 0 while there is none or another one takes its place. */
struct snapshot_file replica_snapshots_file(const struct replica *replica);
void snapshots_read(struct snapshots *snapshots, uint32_t slot, const char *name, uint64_t offset,
                    uint64_t size);
/* No read may be in progress. */
void snapshots_release_buffers(struct snapshots *snapshots);
/* Schedules the removal of a temporary file. */
void snapshots_add_leftover(struct snapshots *snapshots, const char *name);

/* --- snapshot_schedule.c ---------------------------------------------------------------------- */
uint64_t replica_snapshots_deadline_us(const struct replica *replica);
/* At a turn's end: the commands that ask for one may run amid an entry. */
void replica_snapshots_turn_end(struct replica *replica);
/* Whether replica_snapshot_ask() has waited long enough for the entries before it. */
bool snapshots_request_is_due(const struct replica *replica);
/* Whether the log after the snapshot exceeds the configured size. */
bool snapshots_log_is_long(const struct replica *replica);
/* An entry was recovered or applied. */
void replica_snapshots_note_entry(struct replica *replica, const char *image, uint64_t apply_us);

/* --- compaction.c ----------------------------------------------------------------------------- */
/* For snapshots.looked_bytes: check at the next opportunity whether the log can be compacted. */
static const uint64_t LOOK_SOON = UINT64_MAX;
/* Whether the log can be cut is looked at soon, though it has not grown. */
void replica_snapshots_look(struct replica *replica);
/* A peer that applied these entries now would compute another state, so it must get the snapshot.
 * Only the core forgets them. Their segments are removed in the usual way. */
void snapshots_withhold_foreign_scripts(struct replica *replica);
void snapshots_compact_log(struct replica *replica);

/* --- erasure.c -------------------------------------------------------------------------------- */
void erasure_tend(struct replica *replica);
/* The log up to this index is retained for no follower. */
uint64_t erasure_compaction_index(const struct replica *replica);
/* Takes the result of each LIST of SLOT_SPACE. */
void erasure_listed(struct replica *replica, const struct disk_completion *completion);

/* --- snapshot_send.c -------------------------------------------------------------------------- */
enum error replica_snapshot_asked(struct replica *replica, uint32_t from,
                                  struct bytes body) MUST_USE;
void replica_sender_tend(struct replica *replica);
/* It may ask for the same file again because it has started again. */
void replica_sender_forget(struct replica *replica, uint32_t peer);
void replica_sender_read(struct replica *replica, uint32_t slot,
                         const struct disk_completion *completion);
/* Somebody is being fed with the present snapshot: it should stay for a while. */
bool replica_sender_is_busy(const struct replica *replica);
/* The next snapshot is about to take the name. If the present one is to stay for a node that is
 * fetching it, `name`, which must be empty, gets its new name. */
void replica_sender_keep_file(struct replica *replica, char name[DISK_NAME_SIZE]);
/* That rename has failed. */
void replica_sender_rename_failed(struct replica *replica);
/* Whether `node` is a witness that compacts its log, and its file may stay under this budget. */
bool replica_sender_keeps_for_witness(const struct replica *replica, uint32_t node,
                                      const struct disk_budget *budget);
/* No file is kept for this node any more. */
void replica_sender_release(struct replica *replica, uint32_t node);
/* The size of the replaced snapshots that are kept. */
uint64_t replica_sender_kept_bytes(const struct replica *replica);
void replica_sender_choose_offer(const struct replica *replica, struct raft_message *offer);
void replica_sender_clear(struct replica *replica);

/* --- catch_up.c ------------------------------------------------------------------------------- */
/* Sends reports, and decides what is retained. Part of each update of the disk budget. */
void catch_up_tend(struct replica *replica);
enum error catch_up_receive_report(struct replica *replica, uint32_t from,
                                   struct bytes body) MUST_USE;
/* A part of a known file is being sent. */
void catch_up_note_request(struct replica *replica, const struct asked_part *ask);
/* Whether the log that this node needs is retained under this budget. */
bool catch_up_retains(struct replica *replica, uint32_t node, const struct disk_budget *budget);
/* The time over which rates are measured. */
uint64_t catch_up_window_us(const struct replica *replica);
/* Until the end of the phase; negative if it is not getting closer. */
double catch_up_seconds_left(const struct catch_up *catch_up);

/* --- catch_up_rate.c -------------------------------------------------------------------------- */
/* The rate at which each node may write, in bytes per second, or DISK_UNLIMITED. */
uint64_t catch_up_write_rate(struct replica *replica);

/* --- successor_rate.c ------------------------------------------------------------------------- */
/* As catch_up_write_rate(). */
uint64_t successor_write_rate(struct replica *replica);

/* --- snapshot_receive.c ----------------------------------------------------------------------- */
/* The core needs a snapshot that another node has. */
void replica_receiver_want(struct replica *replica, const struct raft_wanted *wanted);
/* A witness asks an idle receiver for a snapshot that reaches this index. False: not now. */
bool replica_receiver_fetch(struct replica *replica, uint32_t node, uint64_t index);
/* There is a new connection to this node: what it has not answered is asked for again. */
void replica_receiver_linked(struct replica *replica, uint32_t node);
enum error replica_receive_part(struct replica *replica, uint32_t from, struct bytes body,
                                struct chunk *chunk) MUST_USE;
enum error replica_receive_gone(struct replica *replica, uint32_t from, struct bytes body) MUST_USE;
void replica_receiver_tend(struct replica *replica);
/* At start, while snapshots.is_awaited: asks one node after the other. */
void replica_receiver_await(struct replica *replica);
uint64_t replica_receiver_deadline_us(const struct replica *replica);
void replica_receiver_written(struct replica *replica, uint32_t slot,
                              const struct disk_completion *completion);
void replica_receiver_synced(struct replica *replica, enum error error);
void replica_receiver_read(struct replica *replica, uint32_t slot,
                           const struct disk_completion *completion);
/* What was received is of no use, or was used. */
void replica_receiver_end(struct replica *replica, bool keep_file);
void replica_receiver_fail(struct replica *replica, const char *what);
void replica_receiver_clear(struct replica *replica);
/* Asks for what is not there, as far as the window goes. */
void replica_receiver_go_on(struct replica *replica);
/* Reads at most a part's size of what came, into the room `at` (there are SNAPSHOT_READS); whether
 * any of that is under way. */
void replica_receiver_read_back(struct replica *replica, uint32_t at, const char *name,
                                uint64_t offset, uint64_t size);
bool replica_receiver_reads_back(const struct replica *replica);

/* --- unload.c --------------------------------------------------------------------------------- */
/* False on a leader, while the state is read for a snapshot or digest, and during a reload. */
bool replica_may_unload(const struct replica *replica);
/* Detaches an unloaded node's data, which is freed over the next turns. */
void replica_free_data(struct replica *replica);
/* Frees the data. Unless the receiver then loads a snapshot, the node reloads its own files. */
void replica_unload(struct replica *replica);
/* Also frees the bodies of large entries. If the log is needed after all, reload.c reads them back.
 */
void replica_unload_entries(struct replica *replica);
/* Gives an unloaded node this state, and takes ownership of it. Touches neither the log nor the
 * core, whose applied index must be the state's. */
void replica_replace_state(struct replica *replica, struct applied_state state);

/* --- rollback.c ------------------------------------------------------------------------------- */
/* In the apply: the state holds a part of a unit. `digest` is the rolling digest before that. */
void replica_begin_rollback(struct replica *replica, uint64_t digest, bool holds_all);
/* The same for a unit that was omitted, so that a reload can be compared with the first run. */
void replica_note_omitted(struct replica *replica, uint64_t digest);
/* Returns true if the phase has changed. */
bool replica_tend_rollback(struct replica *replica);
/* The node will get its state in another way, and no longer leads. */
void replica_abandon_rollback(struct replica *replica);
/* After the rollback: runs the commands that have waited in the reply queues. */
void replica_resume_clients(struct replica *replica);

/* --- snapshot_resume.c ------------------------------------------------------------------------ */
/* At start: what of the files in the directory may be gone on with; and whether this is one. */
void replica_resume_find(struct replica *replica, const struct disk_completion *listed);
bool replica_resume_keeps(const struct replica *replica, const char *name);
/* Which file comes is known. True: some of it is there, and is looked at first (RESUMING). */
bool replica_resume_begin(struct replica *replica);
/* The first offset from this one on whose part is not there. */
uint64_t replica_resume_next(const struct replica *replica, uint64_t offset);
/* A part has been written. */
void replica_resume_note(struct replica *replica, uint64_t offset, uint64_t check);
/* The attempt ends, but what has come may be of use to another one. */
void replica_resume_set_aside(struct replica *replica);
/* Removes the parts that an earlier attempt has left, if any. */
void replica_resume_drop(struct replica *replica);
void replica_resume_tend(struct replica *replica);
void replica_resume_read(struct replica *replica, uint32_t at,
                         const struct disk_completion *completion);
void replica_resume_written(struct replica *replica, enum error error);
void replica_resume_clear(struct replica *replica);

/* --- disk_space.c ----------------------------------------------------------------------------- */
void disk_space_init(struct replica *replica);
/* Takes the result of any LIST of the data directory. */
void disk_space_listed(struct replica *replica, const struct disk_completion *completion);
/* Call after each event; it returns at once unless an update is due. */
void disk_space_tend(struct replica *replica);
uint64_t disk_space_deadline_us(const struct replica *replica);
/* The index up to which the log may be compacted once a snapshot covers it. */
uint64_t disk_space_compaction_limit(const struct replica *replica);
/* The disk is full or a snapshot has failed for lack of space, so nothing optional is kept. */
bool disk_space_is_urgent(const struct replica *replica);
/* The budget after the next snapshot has taken the name, if the present one is kept too. */
struct disk_budget disk_space_budget_if_kept(const struct replica *replica);
void disk_space_snapshot_succeeded(struct replica *replica);
void disk_space_snapshot_failed(struct replica *replica);
/* A snapshot is being received, and the volume has no space for a local one beside it. */
bool disk_space_is_reserved_for_transfer(const struct replica *replica);
enum error disk_space_receive_rate(struct replica *replica, uint32_t from, struct bytes body);
