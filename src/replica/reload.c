/* reload.c: a running node without its data, and how it gets data back.
 *
 * Before a received snapshot is loaded, the node *unloads*: it frees its keys and scripts, so that
 * it never holds two data sets. Users, settings, the applied index and the rolling digest stay. An
 * unloaded node is still a Raft follower that votes and stores entries, but it applies nothing,
 * never campaigns, makes no snapshot and answers -LOADING.
 *
 * replica_replace_state() ends that condition. Normally it is given the received snapshot. If the
 * install fails, the node *reloads*: it replays its own snapshot and log up to its applied index,
 * and checks the result against the digest that it kept. If its own files cannot be read, it tries
 * again later and meanwhile asks the leader for a snapshot.
 *
 * A rollback reloads too, but the data that it frees may be the only intact copy. So it first
 * makes an attempt that only verifies the files. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/node_internal.h"
#include "src/replica/remote/listening.h"
#include "src/replica/replay.h"
#include "src/replica/snapshot/snapshot_skim.h"
#include "storages/core/ledgers/ledgers.h"

enum { RETRY_ELECTIONS = 4, FETCH_BYTES = 1 << 20 };

static bool only_verifies(const struct replica *replica) {
    return replica->rollback.keeps_data;
}

/* Returns the state that was being built, or NULL. */
static struct storages *end_attempt(struct replica *replica) {
    struct reload *reload = replica->reload;
    replica->reload_kept_bytes = 0;
    struct storages *storages = snapshot_load_end(&reload->load);
    if (reload->replay != NULL) {
        struct applied_state state = replay_end(reload->replay);
        origins_clear(&state.origins);
        storages = state.storages;
    }
    snapshot_skim_destroy(reload->skim);
    reload->skim = NULL;
    memory_release(reload->room);
    reload->room = NULL;
    reload->replay = NULL;
    reload->phase = RELOAD_IDLE;
    return storages;
}

/* The core installs only a snapshot that is ahead of the applied index. The tick makes sure that an
 * idle leader has such a state. */
static void ask_leader(struct replica *replica) {
    uint32_t leader = raft_leader(replica->raft); /* A witness may have such a snapshot too. */
    if (leader == 0) return;
    replica->tick_wanted = true;
    struct raft_wanted wanted = {.node = leader, .position = {.index = replica->applied_index + 1}};
    replica_receiver_want(replica, &wanted);
}

static void fail(struct replica *replica, const char *source, const char *problem) {
    struct reload *reload = replica->reload;
    snprintf(reload->problem, sizeof(reload->problem), "%s: %s", source, problem);
    reload->failed++;
    reload->retry_us = replica->now.now_us + RETRY_ELECTIONS * replica->config.raft.election_us;
    struct storages *partial = end_attempt(replica);
    if (partial != NULL) storages_take_garbage(replica->storages, partial);
    replica_abandon_rollback(replica);
    replica_resume_clients(replica);
    ask_leader(replica);
}

static void begin_replay(struct replica *replica) {
    replica->reload->phase = RELOAD_LOG;
    replica->reload->next = replica->snapshots.position.index + 1;
    if (only_verifies(replica)) return;
    replica->reload->replay = replay_create(&replica->config, &replica->reload->load);
    const struct skips *skips = &replica->halt.skips;
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        if (skip->is_done || skip->kind == SKIP_STOPPED ||
            skip->decided_index <= replica->applied_index)
            replay_skip(replica->reload->replay, skip);
    }
    replica->reload->next = replay_position(replica->reload->replay).index + 1;
}

static void read_snapshot(struct replica *replica) {
    struct reload *reload = replica->reload;
    uint64_t left = reload->size - reload->next, room = replica->config.snapshot_part_size;
    if (reload->room == NULL) reload->room = memory_allocate(room);
    struct disk_request request = {.call = DISK_READ,
                                   .name = SNAPSHOT_NAME,
                                   .offset = reload->next,
                                   .size = left < room ? left : room,
                                   .into = reload->room};
    replica_own_request(replica, SLOT_RELOAD, &request);
}

static void begin(struct replica *replica) {
    struct reload *reload = replica->reload;
    if (replica->snapshots.position.index == 0) {
        begin_replay(replica);
        return;
    }
    reload->phase = RELOAD_SNAPSHOT;
    reload->next = 0;
    reload->size = replica->snapshots.size;
    if (only_verifies(replica))
        reload->skim = snapshot_skim_create(reload->size);
    else
        snapshot_load_begin(&reload->load, reload->size, replica->config.hash_seed,
                            replica->config.cluster);
    read_snapshot(replica);
}

static const char *verify_piece(struct replica *replica, struct bytes piece) {
    struct reload *reload = replica->reload;
    snapshot_skim_feed(reload->skim, piece);
    if (reload->next < reload->size) return NULL;
    if (!snapshot_skim_is_intact(reload->skim)) return "its checksum is wrong";
    struct snapshot_head head = {0};
    bool is_other = snapshot_skim_head(reload->skim, &head) == ERROR_NONE &&
                    head.position.index != replica->snapshots.position.index;
    snapshot_head_clear(&head);
    return is_other ? "it has been replaced" : NULL;
}

static const char *take_piece(struct replica *replica, const struct disk_completion *completion) {
    struct snapshot_load *load = &replica->reload->load;
    if (completion->error != ERROR_NONE) return error_text(completion->error);
    if (completion->size != replica->snapshots.requests[SLOT_RELOAD].request.size)
        return "it is truncated";
    struct bytes piece = bytes_of(replica->reload->room, completion->size);
    replica->reload->next += piece.size;
    if (only_verifies(replica)) return verify_piece(replica, piece);
    const char *problem = snapshot_load_feed(load, piece);
    bool is_ahead = load->has_head && load->head.position.index > replica->applied_index;
    return problem == NULL && is_ahead ? "it has been replaced" : problem;
}

void replica_reload_read(struct replica *replica, const struct disk_completion *completion) {
    const char *problem = take_piece(replica, completion);
    if (problem != NULL)
        fail(replica, SNAPSHOT_NAME, problem);
    else if (replica->reload->next == replica->reload->size)
        begin_replay(replica);
    else
        read_snapshot(replica);
}

/* The index of the first unapplied entry that lacks its body, or 0. */
static uint64_t first_stub(const struct replica *replica) {
    struct entry entry;
    for (uint64_t index = replica->applied_index + 1; raft_entry_at(replica->raft, index, &entry);
         index++)
        if (entry_is_stub(entry)) return index;
    return 0;
}

static bool fetch_body(struct replica *replica) {
    struct reload *reload = replica->reload;
    if (reload->phase != RELOAD_IDLE) return false;
    struct raft_fetch fetch = {
        .node = replica->config.raft.id, .from = first_stub(replica), .bytes_max = 1};
    reload->has_stubs = fetch.from != 0;
    if (!reload->has_stubs) return true;
    reload->phase = RELOAD_BODY;
    journal_fetch(replica->journal, &fetch);
    return true;
}

static void restore_body(struct replica *replica, const struct journal_fetched *fetched) {
    replica->reload->phase = RELOAD_IDLE;
    if (first_stub(replica) != fetched->from) return; /* It was truncated meanwhile. */
    if (fetched->error == ERROR_NONE)
        raft_restore_body(replica->raft, fetched->entries[0]);
    else
        replica_fail(replica, "%s", journal_problem(replica->journal));
}

static const char *replay_entries(struct replica *replica, const struct journal_fetched *fetched) {
    struct reload *reload = replica->reload;
    const char *problem = NULL;
    for (uint32_t i = 0; i < fetched->entry_count && problem == NULL; i++) {
        if (entry_index(fetched->entries[i].image) > replica->applied_index) break;
        problem = replay_apply(reload->replay, fetched->entries[i].image);
    }
    /* The new state will take over this node's messages, so it needs no second copy. */
    struct ledgers *ledgers = storages_ledgers(replay_storages(reload->replay));
    while (ledgers->blocks.next != NULL)
        ledgers_drop_block(ledgers, (struct message_block *)ledgers->blocks.next);
    replica->reload_kept_bytes = ledgers->kept_bytes;
    return problem;
}

void replica_reload_fetched(struct replica *replica, const struct journal_fetched *fetched) {
    struct reload *reload = replica->reload;
    if (reload->phase == RELOAD_BODY) {
        restore_body(replica, fetched);
        return;
    }
    CHECK(reload->phase == RELOAD_FETCHING);
    reload->phase = RELOAD_LOG;
    const char *problem = fetched->error == ERROR_NONE ? NULL : error_text(fetched->error);
    reload->next += fetched->entry_count;
    if (problem == NULL && !only_verifies(replica)) problem = replay_entries(replica, fetched);
    if (problem != NULL) fail(replica, "the Raft log", problem);
}

static void finish(struct replica *replica) {
    struct reload *reload = replica->reload;
    bool is_equal = replica->rollback.phase == ROLLBACK_NONE
                        ? replay_digest(reload->replay) == replica_digest(replica)
                        : replay_digest_before_stop(reload->replay) == replica->rollback.digest;
    if (!is_equal) {
        fail(replica, "the Raft log",
             "the state digest after the replay differs from the previous one");
        return;
    }
    struct applied_state state = replay_end(reload->replay);
    reload->replay = NULL;
    (void)end_attempt(replica);
    replica->statistics.reloads++;
    bool continues = replica_rolls_back(replica);
    replica_replace_state(replica, state);
    replica_note_unfit(replica);
    if (!continues) return;
    listening_continue_state(replica);
    replica_resume_clients(replica);
}

/* A stranded node may be saving the data. */
static void end_verification(struct replica *replica) {
    if (storages_has_view(replica->storages) || replica_files_are_deleted(replica)) return;
    (void)end_attempt(replica);
    replica_free_data(replica);
}

/* An applied entry may not be on the disk yet: then the replay waits for it. */
static void continue_replay(struct replica *replica) {
    uint64_t next = replica->reload->next;
    if (next > replica->applied_index) {
        (only_verifies(replica) ? end_verification : finish)(replica);
    } else if (next <= raft_persisted_index(replica->raft)) {
        struct raft_fetch fetch = {.node = replica->config.raft.id,
                                   .from = next,
                                   .bytes_max = FETCH_BYTES,
                                   .only_verifies = only_verifies(replica)};
        replica->reload->phase = RELOAD_FETCHING;
        journal_fetch(replica->journal, &fetch);
    }
}

static bool is_wanted(const struct replica *replica) {
    return replica->is_unloaded && !replica->stopping && replica->reload->phase == RELOAD_IDLE &&
           replica->receiver->phase < REPLICA_RECEIVE_UNLOADING &&
           replica->rollback.phase != ROLLBACK_WAITS;
}

bool replica_reload_tend(struct replica *replica) {
    if (replica->stopping) return false;
    if (replica_tend_rollback(replica)) return true;
    if (LIKELY(!replica->is_unloaded))
        return UNLIKELY(replica->reload->has_stubs) && fetch_body(replica);
    enum reload_phase before = replica->reload->phase;
    bool may_begin = is_wanted(replica) && replica->now.now_us >= replica->reload->retry_us &&
                     !storages_free_some(replica->storages, 0);
    if (may_begin)
        begin(replica);
    else if (before == RELOAD_LOG)
        continue_replay(replica);
    return replica->reload->phase != before;
}

uint64_t replica_reload_deadline_us(const struct replica *replica) {
    return is_wanted(replica) ? replica->reload->retry_us : UINT64_MAX;
}

void replica_reload_clear(struct replica *replica) {
    storages_destroy(end_attempt(replica));
}
