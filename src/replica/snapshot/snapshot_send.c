/* snapshot_send.c: this node's snapshot.rdb for others that need it. They pull, part by part.
 *
 *   ASK    index, term, hash of the file's position (24 bytes), its size and checksum (16; zeros:
 *          not known yet, any that reaches as far will do), offset (8), bytes (4)
 *   PART   position, size and checksum of the file the part is of (40), offset (8), the part's own
 *          checksum (8), its bytes
 *   GONE   the position, size and checksum that were asked for
 *
 * All numbers little-endian. Parts are read off the loop, a few at a time; what is asked beyond
 * SEND_ASKS_MAX is dropped, as if lost on the way.
 *
 * A file that is replaced during a transfer stays under a temporary name for as long as catch_up.c
 * retains the log after it, or a witness fetches it to compact its own log. If it cannot stay, the
 * receiver gets GONE and starts again. To save that space, automatic snapshots are postponed for a
 * limited time while a node is being fed.
 *
 * The disk may have changed a file since it was checked. The receiver finds out, and asks for all
 * of it again; so a file that cannot be read, or that somebody begins anew with who had all of it,
 * is replaced by another one. */
#include "base/hash.h"
#include "src/replica/snapshot/snapshot_internal.h"
#include "src/replica/snapshot/snapshot_packets.h"

/* A node that asked for nothing for so long is not being fed any more: the time in which one that
 * went down comes back, and goes on where it was. */
static const uint64_t FED_US = 30 * 1000 * 1000;
/* How long one file is kept for those who fetch it. */
static const uint64_t FED_MAX_US = 10 * 1000 * 1000, FED_MAX_US_PER_BYTE = 1; /* 1 MB/s */
/* The fault may be the receiver's. So after a file was replaced for it, the next one is not before
 * so many election time-outs (as long as it waits itself after a failure), twice as long each time,
 * up to a minute; who has been content for a minute begins anew. */
enum { DOUBT_AGAIN_ELECTIONS = 4 };
static const uint64_t DOUBT_AGAIN_MAX_US = 60 * 1000 * 1000;

enum error replica_snapshot_asked(struct replica *replica, uint32_t from, struct bytes body) {
    struct snapshot_sender *sender = replica->sender;
    struct asked_part ask = {.from = from};
    if (body.size != SNAPSHOT_ASK_SIZE) return ERROR_MALFORMED;
    snapshot_file_take(body.data, &ask.file);
    ask.offset = load_u64(body.data + SNAPSHOT_FILE_SIZE);
    ask.size = load_u32(body.data + SNAPSHOT_FILE_SIZE + 8);
    bool is_sound = ask.size > 0 && ask.size <= SNAPSHOT_PART_SIZE_MAX &&
                    (ask.file.size == 0 ? ask.offset == 0 : ask.offset < ask.file.size);
    if (!is_sound) return ERROR_MALFORMED;
    if (sender->count == SEND_ASKS_MAX) return ERROR_NONE; /* It asks again. */
    sender->asks[(sender->first + sender->count++) % SEND_ASKS_MAX] = ask;
    return ERROR_NONE;
}

static bool is_the_one(const struct asked_part *ask, const struct snapshot_file *file) {
    if (ask->file.size == 0) return file->position.index >= ask->file.position.index;
    return snapshot_file_equal(&ask->file, file);
}

static void doubt_file(struct replica *replica) {
    struct snapshot_sender *sender = replica->sender;
    uint64_t since_us = replica->now.now_us - sender->doubted_us;
    if (sender->doubt_pause_us > since_us) return;
    bool is_new = sender->doubt_pause_us == 0 || since_us >= DOUBT_AGAIN_MAX_US;
    uint64_t pause_us = is_new ? DOUBT_AGAIN_ELECTIONS * replica->config.raft.election_us
                               : 2 * sender->doubt_pause_us;
    sender->doubt_pause_us = pause_us < DOUBT_AGAIN_MAX_US ? pause_us : DOUBT_AGAIN_MAX_US;
    sender->doubted_us = replica->now.now_us;
    replica_snapshots_want(replica);
}

/* It begins, perhaps once more. */
static void note_beginning(struct replica *replica, const struct asked_part *ask) {
    uint64_t *whole = &replica->sender->whole[ask->from];
    const struct sent_file *sent = &replica->sender->files[ask->from];
    if (sent->is_replaced && *whole == sent->generation + 1)
        replica_sender_release(replica, ask->from);
    else if (*whole == replica->snapshots.generation + 1)
        doubt_file(replica);
    *whole = 0;
}

void replica_sender_forget(struct replica *replica, uint32_t peer) {
    replica->sender->whole[peer] = 0;
}

static void tell_gone(struct replica *replica, const struct asked_part *ask) {
    struct replica_packet *packet = packet_create(ask->from, true, PACKET_SNAPSHOT_GONE);
    snapshot_file_put(&packet->head, &ask->file);
    replica_send(replica, packet, 0);
}

/* --- replaced files -------------------------------------------------------------------------- */

/* A witness that reports no transfer follows the log, and needs only the file. */
static bool fetches_for_compaction(const struct replica *replica, uint32_t node) {
    enum catch_up_phase phase = replica->catch_ups->nodes[node].report.phase;
    return replica_knows_as_witness(replica, node) &&
           (phase == CATCH_UP_NONE || phase == CATCH_UP_LOG);
}

bool replica_sender_keeps_for_witness(const struct replica *replica, uint32_t node,
                                      const struct disk_budget *budget) {
    const struct snapshot_sender *sender = replica->sender;
    /* After the last part, only lost ones are requested. */
    uint64_t patience_us =
        sender->witness_sent_us[node] != 0 ? FED_US : catch_up_window_us(replica);
    return fetches_for_compaction(replica, node) &&
           replica->now.now_us - sender->files[node].asked_us < patience_us &&
           !budget->is_cramped && !disk_space_is_urgent(replica);
}

/* The first node for which this replaced file is kept, or 0. */
static uint32_t first_user(const struct snapshot_sender *sender, const struct snapshot_file *file) {
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
        if (sender->files[node].is_replaced && snapshot_file_equal(&sender->files[node].file, file))
            return node;
    return 0;
}

void replica_sender_keep_file(struct replica *replica, char name[DISK_NAME_SIZE]) {
    struct disk_budget budget = disk_space_budget_if_kept(replica);
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        struct sent_file *sent = &replica->sender->files[node];
        if (sent->file.size == 0 || sent->is_replaced) continue;
        if (!catch_up_retains(replica, node, &budget) &&
            !replica_sender_keeps_for_witness(replica, node, &budget)) {
            *sent = (struct sent_file){0};
            continue;
        }
        sent->is_replaced = true;
        snapshot_sent_name(name, sent->file.position.index, sent->file.check);
    }
    if (name[0] == '\0') return;
    replica_snapshots_reclaim(replica, name);
    replica->statistics.snapshots_kept++;
}

void replica_sender_rename_failed(struct replica *replica) {
    const struct snapshots *snapshots = &replica->snapshots;
    struct snapshot_file present = {snapshots->position, snapshots->size, snapshots->check};
    uint32_t node;
    while (!snapshots->is_unsure && (node = first_user(replica->sender, &present)) != 0)
        replica->sender->files[node].is_replaced = false;
}

void replica_sender_release(struct replica *replica, uint32_t node) {
    struct snapshot_sender *sender = replica->sender;
    struct sent_file sent = sender->files[node];
    sender->files[node] = (struct sent_file){0};
    if (!sent.is_replaced || first_user(sender, &sent.file) != 0) return;
    char name[DISK_NAME_SIZE];
    snapshot_sent_name(name, sent.file.position.index, sent.file.check);
    replica_snapshots_leave(replica, name);
}

uint64_t replica_sender_kept_bytes(const struct replica *replica) {
    const struct snapshot_sender *sender = replica->sender;
    uint64_t bytes = 0;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++) {
        const struct sent_file *sent = &sender->files[node];
        if (sent->is_replaced && first_user(sender, &sent->file) == node) bytes += sent->file.size;
    }
    return bytes;
}

/* The file that answers this request; size 0: there is none. */
static struct sent_file find_file(const struct replica *replica, const struct asked_part *ask) {
    const struct sent_file *sent = &replica->sender->files[ask->from];
    if (sent->is_replaced && is_the_one(ask, &sent->file)) return *sent;
    struct snapshot_file present = replica_snapshots_file(replica);
    if (!is_the_one(ask, &present)) return (struct sent_file){0};
    return (struct sent_file){.file = present, .generation = replica->snapshots.generation};
}

/* --- parts ----------------------------------------------------------------------------------- */

static void begin_read(struct replica *replica, uint32_t at, const struct asked_part *ask,
                       const struct sent_file *source) {
    const struct snapshot_file *file = &source->file;
    uint64_t left = file->size - ask->offset, size = ask->size < left ? ask->size : left;
    /* The receiver has settled on this file. A witness takes the first one that it gets. */
    if (ask->file.size > 0 || fetches_for_compaction(replica, ask->from)) {
        if (!source->is_replaced) replica_sender_release(replica, ask->from);
        replica->sender->files[ask->from] = *source;
        replica->sender->files[ask->from].asked_us = replica->now.now_us;
        catch_up_note_request(replica, ask);
    }
    replica->sender->reads[at].ask = *ask;
    replica->sender->reads[at].source = *source;
    replica->sender->reads[at].chunk = chunk_create(size);
    struct disk_request request = {.call = DISK_READ,
                                   .name = SNAPSHOT_NAME,
                                   .offset = ask->offset,
                                   .size = size,
                                   .into = replica->sender->reads[at].chunk->data};
    if (source->is_replaced) snapshot_sent_name(request.name, file->position.index, file->check);
    replica_own_request(replica, SLOT_SEND + at, &request);
}

static uint32_t free_read(const struct snapshot_sender *sender) {
    uint32_t at = 0;
    while (at < SEND_READS && sender->reads[at].chunk != NULL)
        at++;
    return at;
}

/* When a part was last sent to a witness that still lacks others; 0: there is none. */
static uint64_t last_witness_part_us(const struct snapshot_sender *sender) {
    uint64_t sent_us = 0;
    for (uint32_t node = 1; node <= RAFT_NODES_MAX; node++)
        if (sender->witness_sent_us[node] > sent_us) sent_us = sender->witness_sent_us[node];
    return sent_us;
}

/* A new file would end the fetch of another witness if there is no space to keep the replaced one.
 * A witness that has to wait asks again. */
static bool may_ask_for_file(const struct replica *replica, uint32_t node) {
    if (!replica_knows_as_witness(replica, node)) return replica->leading;
    uint64_t sent_us = last_witness_part_us(replica->sender);
    bool feeds_witness =
        sent_us != 0 && replica->now.now_us - sent_us < replica->config.raft.election_us;
    return !replica->config.is_witness && !feeds_witness;
}

void replica_sender_tend(struct replica *replica) {
    struct snapshot_sender *sender = replica->sender;
    while (sender->count > 0) {
        struct snapshot_file file = replica_snapshots_file(replica);
        bool is_changing = file.size == 0 && replica->snapshots.position.index > 0;
        uint32_t at = free_read(sender);
        if (is_changing || at == SEND_READS) return; /* They wait. */
        struct asked_part ask = sender->asks[sender->first];
        sender->first = (sender->first + 1) % SEND_ASKS_MAX;
        sender->count--;
        if (ask.file.size == 0 && file.size > 0 && is_the_one(&ask, &file))
            note_beginning(replica, &ask);
        struct sent_file source = find_file(replica, &ask);
        if (source.file.size > 0) {
            begin_read(replica, at, &ask, &source);
        } else {
            /* A follower that cannot reload its own files needs a newer one (reload.c), and so
             * does a witness that compacts its log. */
            bool is_needed = may_ask_for_file(replica, ask.from) && ask.file.size == 0 &&
                             ask.file.position.index <= replica->applied_index;
            if (is_needed && fetches_for_compaction(replica, ask.from))
                replica_snapshots_want_after_load(replica);
            else if (is_needed)
                replica_snapshots_want(replica);
            tell_gone(replica, &ask);
        }
    }
}

static void send_part(struct replica *replica, const struct asked_part *ask,
                      const struct sent_file *source, struct bytes part, struct chunk *chunk) {
    struct snapshot_file file = source->file;
    struct replica_packet *packet = packet_create(ask->from, true, PACKET_SNAPSHOT_PART);
    snapshot_file_put(&packet->head, &file);
    buffer_append_u64(&packet->head, ask->offset);
    buffer_append_u64(&packet->head, snapshot_part_check(&file, ask->offset, part));
    packet_add_span(packet, part, chunk);
    replica_send(replica, packet, 0);
    struct snapshot_sender *sender = replica->sender;
    if (sender->fed_generation != replica->snapshots.generation)
        sender->fed_since_us = replica->now.now_us;
    sender->fed_generation = replica->snapshots.generation;
    bool is_last = ask->offset + part.size == file.size;
    if (fetches_for_compaction(replica, ask->from))
        sender->witness_sent_us[ask->from] = is_last ? 0 : replica->now.now_us;
    else
        sender->sent_us = replica->now.now_us;
    if (is_last) sender->whole[ask->from] = source->generation + 1;
    replica->statistics.snapshot_parts_sent++;
}

void replica_sender_read(struct replica *replica, uint32_t slot,
                         const struct disk_completion *completion) {
    struct snapshot_sender *sender = replica->sender;
    uint32_t at = slot - SLOT_SEND;
    struct chunk *chunk = sender->reads[at].chunk;
    struct asked_part ask = sender->reads[at].ask;
    struct sent_file source = sender->reads[at].source;
    sender->reads[at].chunk = NULL;
    uint64_t wanted = replica->snapshots.requests[slot].request.size;
    bool is_whole = completion->error == ERROR_NONE && completion->size == wanted;
    if (source.is_replaced || source.generation == replica->snapshots.generation) {
        chunk->used = wanted;
        if (is_whole)
            send_part(replica, &ask, &source, bytes_of(chunk->data, wanted), chunk);
        else if (source.is_replaced)
            replica_sender_release(replica, ask.from); /* Its next request gets GONE. */
        else
            replica_snapshots_want(replica); /* No receiver's fault, however soon it comes again. */
    }
    chunk_release(chunk); /* Whoever got no answer asks again. */
}

bool replica_sender_is_busy(const struct replica *replica) {
    const struct snapshot_sender *sender = replica->sender;
    uint64_t now_us = replica->now.now_us;
    uint64_t bound_us = FED_MAX_US + replica->snapshots.size * FED_MAX_US_PER_BYTE;
    if (LIKELY(now_us - sender->fed_since_us >= bound_us)) return false;
    uint64_t sent_us = last_witness_part_us(sender);
    if (sender->sent_us > sent_us) sent_us = sender->sent_us;
    return sent_us != 0 && now_us - sent_us < FED_US;
}

void replica_sender_clear(struct replica *replica) {
    for (uint32_t i = 0; i < SEND_READS; i++)
        chunk_release(replica->sender->reads[i].chunk);
}

/* A node that is fetching a replaced snapshot is offered that one. Otherwise it would request the
 * newest one after a restart, and again just after the install. A file that the log no longer
 * continues, or that it has installed already, is of no use to it. */
void replica_sender_choose_offer(const struct replica *replica, struct raft_message *offer) {
    const struct sent_file *sent = &replica->sender->files[offer->to];
    if (!sent->is_replaced || sent->file.position.index < raft_base_index(replica->raft)) return;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++)
        if (peers[i].id == offer->to && peers[i].match_index >= sent->file.position.index) return;
    offer->as.snapshot.index = sent->file.position.index;
    offer->as.snapshot.last_term = sent->file.position.term;
    offer->as.snapshot.hash = sent->file.position.hash;
}
