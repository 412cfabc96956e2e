/* link_restore.c: see link_restore.h. A client takes the place of the source: its file goes into
 * the input of the replication connection, which has no socket then. */
#include "src/replica/restore/link_restore.h"

#include "src/replica/session/session_internal.h"
#include "storages/snapshot/live_restore.h"

enum {
    /* A restore that has ended early leaves its pieces in the log. The next one waits this long
     * before it loads, so that the nodes can begin a snapshot. */
    COMPACTION_PAUSE_US = 1000 * 1000,
    COMPACTION_US = 10 * 1000 * 1000, /* a full disk is tolerated this long, for the same reason */
};

bool link_restore_is_running(const struct source_link *link) {
    const struct link_restore *restore = &link->restore;
    const struct replica *replica = link->replica;
    return restore->id != 0 && link_leads_in(link, restore->term) &&
           (replica->applied_index < restore->id ||
            restore_is_running(storages_restore_state(replica->storages), restore->id));
}

bool link_restore_has_loaded(const struct source_link *link) {
    return link->session.start_index <= link->replica->applied_index &&
           storages_restore_state(link->replica->storages)->phase == RESTORE_LOADED;
}

/* A new buffer each time, so that it shrinks with the window when memory gets short. */
void link_restore_receive(struct source_link *link, struct bytes piece) {
    struct source_connection *connection = &link->connections[SOURCE_REPLICATION];
    struct bytes rest = source_link_input(link, SOURCE_REPLICATION);
    struct buffer input = {0};
    (void)buffer_reserve(&input, rest.size + piece.size);
    buffer_append_bytes(&input, rest);
    buffer_append_bytes(&input, piece);
    buffer_clear(&connection->input);
    connection->input = input;
    connection->consumed = 0;
    link->restore.received_bytes += piece.size;
    link->has_work = true;
}

static void give_up_restore(struct source_link *link, enum restore_result result,
                            const char *reason) {
    source_link_propose(link, (struct source_entry){.step = SOURCE_RESTORE_ABORT,
                                                    .detail = (uint8_t)result,
                                                    .data = bytes_of_text(reason)});
    link->restore.is_ending = true;
}

/* Returns NULL if the restore can continue. A file that has arrived needs no client to load. */
static const char *why_client_is_lost(struct source_link *link) {
    struct link_restore *restore = &link->restore;
    if (restore->received_bytes > 0 && restore->received_bytes == restore->size_bytes &&
        !link_restore_has_loaded(link))
        return NULL;
    const struct session *client = replica_find_session(link->replica, restore->client);
    if (client == NULL) return "its client has disconnected";
    if (client->task != NULL) restore->busy_us = link_now_us(link);
    uint64_t active_us =
        client->last_active_us > restore->busy_us ? client->last_active_us : restore->busy_us;
    return link_now_us(link) - active_us < link->settings->timeout_us
               ? NULL
               : "its client has sent nothing within repl-timeout";
}

/* A full cluster must be able to load its own backup, beside the pieces in flight. So maxmemory
 * does not apply, and the load may go on until a member is exhausted. That figure is current only
 * while memory is low. */
static bool file_lacks_room(struct source_link *link) {
    if (!source_link_lacks_room(link)) return false;
    const struct fullest_member *fullest = replica_fullest_member(link->replica);
    return !fullest_member_is_low(fullest) ||
           fullest->exhausted_bytes <= (int64_t)source_link_pending_bytes(link);
}

static const char *why_file_does_not_fit(struct source_link *link) {
    struct link_session *session = &link->session;
    session->lacks_room = file_lacks_room(link);
    bool lacks_memory = session->lacks_room && !storages_free_some(link->replica->storages, 0);
    if (source_link_has_lasted(link, lacks_memory, &session->out_of_memory_us, SHORTAGE_US))
        return "a node has no memory for the file's data";
    bool lacks_space = link->restore.received_bytes > 0 && source_link_load_lacks_space(link);
    return source_link_has_lasted(link, lacks_space, &session->disk_full_us, COMPACTION_US)
               ? "a node's disk has no space for the file"
               : NULL;
}

static void propose_deletion(struct source_link *link, struct source_entry entry) {
    struct link_session *session = &link->session;
    if (session->start_index != UINT64_MAX) return;
    source_link_propose(link, entry);
    session->start_index = link->proposed_index;
    session->snapshot_was_needed = link->replica->snapshots.is_needed;
}

static void propose_restore_pieces(struct source_link *link) {
    const struct link_restore *restore = &link->restore;
    if (restore->file != 0)
        propose_deletion(link, (struct source_entry){.step = SOURCE_RESTORE_DELETE,
                                                     .from = restore->file,
                                                     .to = restore->size_bytes});
    struct bytes input = source_link_input(link, SOURCE_REPLICATION);
    size_t piece_size = source_link_piece_size(link);
    while (input.size > 0 && source_link_has_room(link, input.size)) {
        propose_deletion(link, (struct source_entry){.step = SOURCE_RESTORE_CLEAR});
        struct source_entry entry = {.step = SOURCE_RESTORE_PIECE,
                                     .from = restore->received_bytes - input.size,
                                     .data = bytes_slice(input, 0, piece_size)};
        source_link_propose(link, entry);
        input = bytes_slice(input, entry.data.size, SIZE_MAX);
    }
    source_link_keep_input(link, SOURCE_REPLICATION, input);
}

static bool tend_restore(struct source_link *link) {
    const struct link_session *session = &link->session;
    if (!link_restore_is_running(link)) return false;
    if (link->restore.is_ending || !source_link_may_propose(link)) return true;
    const char *lost = why_client_is_lost(link);
    if (lost == NULL && link_restore_has_loaded(link)) return true;
    const char *unfit = why_file_does_not_fit(link);
    bool blocks_snapshot = session->start_index != UINT64_MAX &&
                           link->replica->snapshots.is_needed && !session->snapshot_was_needed;
    if (lost != NULL)
        give_up_restore(link, RESTORE_INTERRUPTED, lost);
    else if (unfit != NULL)
        give_up_restore(link, RESTORE_FAILED, unfit);
    else if (blocks_snapshot)
        give_up_restore(link, RESTORE_INTERRUPTED, "a node needed a snapshot");
    else if (!session->lacks_room && link_now_us(link) >= session->retry_us)
        propose_restore_pieces(link);
    return true;
}

void link_restore_begin(struct source_link *link, uint64_t client, uint64_t size_bytes) {
    const struct replica *replica = link->replica;
    bool is_retry = restore_has_deleted(storages_restore_state(replica->storages));
    source_link_reset(link);
    source_link_propose(link,
                        (struct source_entry){.step = SOURCE_RESTORE_BEGIN, .to = size_bytes});
    link->restore = (struct link_restore){.id = link->proposed_index,
                                          .term = replica->leading_term,
                                          .client = client,
                                          .has_barrier = size_bytes == 0,
                                          .size_bytes = size_bytes,
                                          .tend = tend_restore};
    link->session = (struct link_session){
        .generation = link->restore.id,
        .step = LINK_FILE,
        .start_index = UINT64_MAX,
        .retry_us = is_retry ? link_now_us(link) + COMPACTION_PAUSE_US : 0,
    };
}
