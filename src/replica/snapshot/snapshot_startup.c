/* snapshot_startup.c: loads snapshot.rdb at start-up, and sets a corrupt file aside.
 *
 * The file is read before the log, one piece per event-loop iteration, so that clients get -LOADING
 * meanwhile. A witness only verifies its checksum and reads its head. */
#include <stdio.h>

#include "base/memory.h"
#include "src/replica/session/rights.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/snapshot/snapshot_skim.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/scripts.h"

static const uint64_t SET_ASIDE_AGAIN_US = 1000 * 1000;

void replica_snapshots_open(struct replica *replica) {
    replica->snapshots.looked_bytes = LOOK_SOON;
    snapshots_request(&replica->snapshots, SLOT_FILE, &(struct disk_request){.call = DISK_LIST});
}

bool replica_snapshots_load(const struct replica *replica) {
    return replica->snapshots.phase < REPLICA_SNAPSHOT_IDLE || replica->snapshots.is_awaited ||
           replica->halt.is_loading;
}

static void fail_load(struct replica *replica, const char *what) {
    replica_fail(replica,
                 SNAPSHOT_NAME
                 " can't be used: %s: restore a backup, or choose another --dir to start empty",
                 what);
}

static void fail_read(struct replica *replica, const char *what, enum error error) {
    replica->snapshots.could_not_read = true;
    replica_fail(replica, "%s can't be read: %s", what, error_text(error));
}

bool replica_could_not_read(const struct replica *replica) {
    const struct journal *journal = replica->journal;
    return replica->snapshots.could_not_read ||
           (journal_state(journal) == JOURNAL_REFUSED && journal_error(journal) == ERROR_IO);
}

static bool has_head(const struct snapshots *snapshots) {
    return snapshots->head_is_read && snapshots->head_error == ERROR_NONE;
}

static void end_reading(struct snapshots *snapshots) {
    rdb_reader_destroy(snapshots->reader);
    snapshot_skim_destroy(snapshots->skim);
    snapshots->reader = NULL;
    snapshots->skim = NULL;
}

static void begin_without(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    end_reading(snapshots);
    if (has_head(snapshots)) snapshot_head_clear(&snapshots->head);
    snapshots->head_is_read = false;
    snapshots_release_buffers(snapshots);
    snapshots->size = snapshots->check = snapshots->asked = snapshots->fed = 0;
    storages_destroy(replica->storages);
    replica_set_storages(replica, storages_create(replica->config.hash_seed));
    replica_lose_tracked(replica);
    origins_clear(&replica->origins);
    replica_set_applied(replica, (struct raft_position){.hash = replica->config.raft.base_hash});
    snapshots->phase = REPLICA_SNAPSHOT_IDLE;
    replica_snapshot_ask(replica); /* in its place, soon */
    replica_snapshot_is_loaded(replica);
}

/* Its writer's log was durable as far; this node's own may not be. */
static bool is_foreign(const struct replica *replica, const struct snapshot_head *head) {
    return head->node_uuid[0] != replica->config.node_uuid[0] ||
           head->node_uuid[1] != replica->config.node_uuid[1];
}

/* The disk has changed it. A log that goes back to its first entry gives the same state; with one
 * that was cut behind it, what is lost the others have to supply (repair.c). So they have if it was
 * received: the log may not have been restarted behind it yet, while what it held was acknowledged.
 */
static void drop_damaged(struct replica *replica, const char *what) {
    struct snapshots *snapshots = &replica->snapshots;
    if (!snapshots->is_damaged) {
        snprintf(replica->damage, sizeof(replica->damage), SNAPSHOT_NAME " is corrupt: %s", what);
        snapshots->may_be_missed = !has_head(snapshots) || is_foreign(replica, &snapshots->head);
    }
    snapshots->is_damaged = true;
    for (uint32_t slot = 0; slot < SNAPSHOT_READS; slot++)
        if (snapshots->requests[SLOT_CHECK + slot].open) return; /* Then when that one is done. */
    begin_without(replica);
}

bool snapshots_must_keep_corrupt(const struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    return snapshots->is_damaged && snapshots->may_be_missed &&
           journal_is_damaged(replica->journal) && !journal_tells_of_damage(replica->journal);
}

static bool is_being_set_aside(const struct snapshots *snapshots) {
    const struct own_request *own = &snapshots->requests[SLOT_FILE];
    return own->open && own->request.call == DISK_RENAME &&
           strcmp(own->request.target, SNAPSHOT_SET_ASIDE) == 0;
}

bool replica_snapshots_has_damaged(const struct replica *replica) {
    return replica->snapshots.is_damaged || is_being_set_aside(&replica->snapshots);
}

void snapshots_set_corrupt_aside(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    bool may_go = snapshots->is_damaged && !snapshots_must_keep_corrupt(replica) &&
                  replica->now.now_us >= snapshots->aside_us;
    if (!may_go || snapshots->requests[SLOT_FILE].open) return;
    snapshots->is_damaged = false;
    struct disk_request request = {
        .call = DISK_RENAME, .name = SNAPSHOT_NAME, .target = SNAPSHOT_SET_ASIDE};
    snapshots_request(snapshots, SLOT_FILE, &request);
}

void snapshots_set_aside_failed(struct replica *replica) {
    replica->snapshots.is_damaged = true;
    replica->snapshots.aside_us = replica->now.now_us + SET_ASIDE_AGAIN_US;
}

/* Some parts' worth, for a node whose parts are small (in tests) as for others. */
static uint64_t load_piece(const struct replica *replica) {
    uint64_t size = 4ull * replica->config.snapshot_part_size;
    return size < SNAPSHOT_LOAD_PIECE ? size : SNAPSHOT_LOAD_PIECE;
}

static void ask_next_piece(struct replica *replica, uint32_t slot) {
    struct snapshots *snapshots = &replica->snapshots;
    if (snapshots->asked >= snapshots->size) return;
    uint64_t left = snapshots->size - snapshots->asked, piece = load_piece(replica);
    uint64_t size = left < piece ? left : piece;
    snapshots_read(snapshots, slot, SNAPSHOT_NAME, snapshots->asked, size);
    snapshots->asked += size;
}

void snapshots_on_listed(struct replica *replica, const struct disk_completion *completion) {
    struct snapshots *snapshots = &replica->snapshots;
    if (completion->error != ERROR_NONE) {
        fail_read(replica, "the data directory", completion->error);
        return;
    }
    bool found = false;
    disk_space_listed(replica, completion);
    replica_halt_find_file(replica, completion);
    replica_resume_find(replica, completion);
    for (uint32_t i = 0; i < completion->file_count; i++) {
        const struct disk_file *file = &completion->files[i];
        bool is_left =
            snapshot_is_temporary_name(file->name) && !replica_resume_keeps(replica, file->name);
        if (is_left) snapshots_add_leftover(snapshots, file->name);
        if (strcmp(file->name, SNAPSHOT_NAME) != 0) continue;
        found = true;
        snapshots->size = file->size;
    }
    snapshots->is_awaited = !found && replica->config.awaits_snapshot && !replica->config.has_log;
    if (snapshots->is_awaited) return;
    snapshots->phase = found ? REPLICA_SNAPSHOT_LOADING : REPLICA_SNAPSHOT_IDLE;
    snapshots->is_out_of_step = !found;
    if (!found) return;
    if (snapshots->size == 0) {
        drop_damaged(replica, "it is empty");
        return;
    }
    if (replica->config.is_witness)
        snapshots->skim = snapshot_skim_create(snapshots->size);
    else
        snapshots->reader = rdb_reader_create(&(struct rdb_read_options){
            .storages = replica->storages, .mode = RDB_LITERAL, .bytes_total = snapshots->size});
    for (uint32_t slot = 0; slot < SNAPSHOT_READS; slot++)
        ask_next_piece(replica, slot);
}

/* Whose file it is. What tells against it counts once the whole of it is known to be as it was
 * written (judge_head): a flipped bit can make a foreigner of it. */
static void take_head(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshots->head_error = snapshot_head_read(snapshots->reader, &snapshots->head);
    snapshots->head_is_read = true;
}

static bool judge_head(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    CHECK(snapshots->head_is_read); /* The reader comes to no file's end without it. */
    switch (snapshots->head_error) {
    case ERROR_NONE:
        if (memcmp(snapshots->head.cluster, replica->config.cluster, JOURNAL_ID_SIZE) == 0)
            return true;
        fail_load(replica, "it belongs to another cluster");
        return false;
    case ERROR_FOREIGN:
        fail_load(replica, "it is not a Hamok snapshot");
        return false;
    case ERROR_VERSION:
        fail_load(replica, "it was written by a newer version");
        return false;
    default:
        drop_damaged(replica, "its header is malformed");
        return false;
    }
}

static void finish_load(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    const struct snapshot_head *head = &snapshots->head;
    replica_set_applied(replica, head->position);
    origins_copy(&replica->origins, &head->origins);
    if (replica->config.is_witness) {
        snapshot_head_set_facts(head, replica->storages);
    } else if (replica_digest(replica) != head->digest) {
        drop_damaged(replica, "its state digest does not match its contents");
        return;
    }
    if (!replica_check_level(replica)) return;
    replica_adopt_skips(replica, &head->skips);
    snapshots->position = head->position;
    snapshots->members = head->members;
    snapshots->is_foreign = is_foreign(replica, head);
    snapshots->is_known = true;
    end_reading(snapshots);
    snapshots_release_buffers(snapshots);
    snapshots->phase = REPLICA_SNAPSHOT_IDLE;
    replica_note_users(replica);
    replica_snapshot_is_loaded(replica);
}

/* The file's own checksum stands at its end; its last piece may be as short as a byte. */
static void note_check(struct snapshots *snapshots, struct bytes piece) {
    uint64_t left = snapshots->size - snapshots->fed; /* behind the piece's beginning */
    for (size_t i = left > SNAPSHOT_CHECK_SIZE ? left - SNAPSHOT_CHECK_SIZE : 0; i < piece.size;
         i++) {
        uint64_t at = SNAPSHOT_CHECK_SIZE - (left - i);
        snapshots->check |= (uint64_t)(uint8_t)piece.data[i] << 8 * at;
    }
}

static void take_piece(struct replica *replica, struct bytes piece) {
    struct snapshots *snapshots = &replica->snapshots;
    uint64_t began_us = replica_work_clock_us(replica);
    enum error error = rdb_reader_feed(snapshots->reader, piece);
    snapshots->load_us += replica_work_clock_us(replica) - began_us;
    snapshots->load_bytes += piece.size;
    note_check(snapshots, piece);
    snapshots->fed += piece.size;
    if (error == ERROR_NONE && snapshots->fed == snapshots->size)
        error = rdb_reader_end(snapshots->reader);
    if (error != ERROR_NONE) {
        const char *what = rdb_reader_error(snapshots->reader);
        char text[200];
        snprintf(text, sizeof(text), "%s", what[0] == '\0' ? error_text(error) : what);
        drop_damaged(replica, text);
        return;
    }
    if (!snapshots->head_is_read && rdb_reader_head_is_read(snapshots->reader)) take_head(replica);
    if (snapshots->fed == snapshots->size && judge_head(replica)) finish_load(replica);
}

static void skim_piece(struct replica *replica, struct bytes piece) {
    struct snapshots *snapshots = &replica->snapshots;
    snapshot_skim_feed(snapshots->skim, piece);
    note_check(snapshots, piece);
    snapshots->fed += piece.size;
    if (snapshots->fed < snapshots->size) return;
    if (!snapshot_skim_is_intact(snapshots->skim)) {
        drop_damaged(replica, "its checksum does not match");
        return;
    }
    snapshots->head_error = snapshot_skim_head(snapshots->skim, &snapshots->head);
    snapshots->head_is_read = true;
    if (judge_head(replica)) finish_load(replica);
}

void snapshots_on_loaded(struct replica *replica, uint32_t slot,
                         const struct disk_completion *completion) {
    struct snapshots *snapshots = &replica->snapshots;
    if (snapshots->is_damaged) {
        drop_damaged(replica, "");
        return;
    }
    if (completion->error != ERROR_NONE) {
        fail_read(replica, SNAPSHOT_NAME, completion->error);
        return;
    }
    if (completion->size != snapshots->requests[slot].request.size) {
        drop_damaged(replica, "it is shorter than its listed size");
        return;
    }
    struct bytes piece = bytes_of(snapshots->rooms[slot], completion->size);
    if (replica->config.is_witness)
        skim_piece(replica, piece);
    else
        take_piece(replica, piece);
    bool goes_on = replica->state != REPLICA_DAMAGED && !snapshots->is_damaged;
    if (goes_on && snapshots->phase == REPLICA_SNAPSHOT_LOADING) ask_next_piece(replica, slot);
}

void replica_snapshots_clear(struct replica *replica) {
    struct snapshots *snapshots = &replica->snapshots;
    end_reading(snapshots);
    if (has_head(snapshots)) snapshot_head_clear(&snapshots->head);
    for (uint32_t i = 0; i < SNAPSHOT_READS; i++)
        memory_release(snapshots->rooms[i]);
}
