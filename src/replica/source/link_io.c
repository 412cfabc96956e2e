/* link_io.c: a link's two outputs, which are its connections and the Raft log. */
#include "base/hash.h"
#include "src/replica/source/source_link_internal.h"

enum {
    READ_SIZE = 256 << 10,
    INPUT_MAX = 1 << 20, /* except for a single larger command */
    /* Enough to keep the disks busy, and little enough to apply between two heartbeats. */
    IN_FLIGHT_BYTES_MAX = 4 << 20,
    FILE_IN_FLIGHT_BYTES_MAX = 1 << 20, /* An RDB file is much denser than commands. */
    /* A compressed byte can become 88, in a buffer that doubles. */
    FILE_MEMORY_SHARE = 512,
    FILE_IN_FLIGHT_BYTES_MIN = 16 << 10,
    /* Smaller entries wait while this many are in flight, so that they grow. */
    SMALL_ENTRY_SIZE = 64 << 10,
    SMALL_IN_FLIGHT_MAX = 2,

    RETRY_US = 50 * 1000, /* doubled up to RETRY_DOUBLINGS times */
    RETRY_DOUBLINGS = 4,
    /* A failed full sync leaves its pieces in the log. The pause lets the nodes begin a snapshot.
     */
    SYNC_RETRY_US = 1000 * 1000,
    SYNC_RETRY_DOUBLINGS = 5,
    REPLY_SHOWN_MAX = 200,
};

/* --- connections ------------------------------------------------------------------------------ */

struct source_connection *source_link_connection(struct source_link *link,
                                                 enum source_channel channel) {
    return &link->connections[channel];
}

bool source_link_may_read(const struct source_link *link, enum source_channel channel) {
    const struct source_connection *connection = &link->connections[channel];
    if (connection->number == 0 || connection->failure.size > 0) return false;
    if (channel == SOURCE_REPLICATION && link->session.lacks_room) return false;
    return source_link_input(link, channel).size < INPUT_MAX ||
           (channel == SOURCE_REPLICATION && link->session.is_starved);
}

char *source_link_input_room(struct source_link *link, enum source_channel channel, size_t *size) {
    struct source_connection *connection = &link->connections[channel];
    if (connection->consumed > connection->input.size / 2) {
        buffer_consume(&connection->input, connection->consumed);
        connection->consumed = 0;
    }
    *size = channel == SOURCE_PROBE ? READ_SIZE / 64 : READ_SIZE;
    return buffer_reserve(&connection->input, *size);
}

void source_link_received(struct source_link *link, enum source_channel channel, size_t size) {
    link->connections[channel].input.size += size;
    link->connections[channel].has_input = link->has_work = true;
    if (channel == SOURCE_REPLICATION) link->session.is_starved = false;
}

void source_link_failed(struct source_link *link, enum source_channel channel, const char *reason) {
    struct source_connection *connection = &link->connections[channel];
    CHECK(reason[0] != '\0');
    if (connection->number == 0 || connection->failure.size > 0) return;
    source_append_printable(&connection->failure, bytes_of_text(reason), SOURCE_ERROR_MAX);
    link->has_work = true;
}

void source_link_close(struct source_link *link, enum source_channel channel) {
    struct source_connection *connection = &link->connections[channel];
    buffer_clear(&connection->input);
    buffer_clear(&connection->output);
    buffer_clear(&connection->failure);
    *connection = (struct source_connection){0};
    if (channel == SOURCE_PROBE) return;
    source_stream_clear(&link->stream);
    link->session.step = LINK_IDLE;
    link->session.lacks_room = link->session.was_probed = false;
    link->session.behind_us = 0;
    link->session.has_sent_failover = link->session.has_acked = link->session.is_starved = false;
}

bool source_link_open(struct source_link *link, enum source_channel channel) {
    const struct source_settings *settings = link->settings;
    source_link_close(link, channel);
    link->connections[channel].number = ++link->connection_count;
    link->connections[channel].heard_us = link_now_us(link);
    if (settings->password.size == 0) return false;
    if (settings->user.size == 0)
        source_link_send(link, channel, (struct bytes[]){BYTES("AUTH"), settings->password}, 2);
    else
        source_link_send(link, channel,
                         (struct bytes[]){BYTES("AUTH"), settings->user, settings->password}, 3);
    return true;
}

struct bytes source_link_input(const struct source_link *link, enum source_channel channel) {
    const struct source_connection *connection = &link->connections[channel];
    return bytes_slice(buffer_bytes(&connection->input), connection->consumed, SIZE_MAX);
}

void source_link_keep_input(struct source_link *link, enum source_channel channel,
                            struct bytes rest) {
    struct source_connection *connection = &link->connections[channel];
    connection->consumed = connection->input.size - rest.size;
    if (rest.size > 0 || connection->input.capacity <= (size_t)4 * INPUT_MAX) return;
    buffer_clear(&connection->input);
    connection->consumed = 0;
}

void source_link_send(struct source_link *link, enum source_channel channel,
                      const struct bytes *args, uint32_t count) {
    source_write_command(&link->connections[channel].output, args, count);
}

/* --- proposals -------------------------------------------------------------------------------- */

static void note_in_flight(struct source_link *link, size_t size) {
    CHECK(link->in_flight_count < IN_FLIGHT_MAX);
    uint32_t last = (link->in_flight_first + link->in_flight_count++) % IN_FLIGHT_MAX;
    link->in_flight[last].index = link->proposed_index;
    link->in_flight[last].size = size;
    link->in_flight_bytes += size;
    disk_space_sealed(link->replica, size);
}

void source_link_propose(struct source_link *link, struct source_entry entry) {
    struct replica *replica = link->replica;
    CHECK(replica->leading);
    entry.generation = link->session.generation;
    size_t body_size = SOURCE_ENTRY_HEAD_SIZE + entry.data.size;
    struct chunk *chunk = chunk_create(ENTRY_HEADER_SIZE + body_size);
    chunk->used = ENTRY_HEADER_SIZE + body_size;
    char *body = chunk->data + ENTRY_HEADER_SIZE;
    source_entry_write_head(body, &entry);
    if (entry.data.size > 0)
        memcpy(body + SOURCE_ENTRY_HEAD_SIZE, entry.data.data, entry.data.size);
    struct entry_header header = {
        .format = ENTRY_FORMAT,
        .type = ENTRY_DATA,
        .semantics = 1,
        .flags = REPLICA_ENTRY_SOURCE,
        .body_size = (uint32_t)body_size,
        .body_hash = hash_bytes(bytes_of(body, body_size), 0),
    };
    entry_header_write(chunk->data, &header);
    link->proposed_index = raft_last_index(replica->raft) + 1;
    bool has_data = entry.step == SOURCE_PIECE || entry.step == SOURCE_RESTORE_PIECE ||
                    (entry.step == SOURCE_RUN && entry.from != entry.to);
    if (has_data) note_in_flight(link, chunk->used);
    replica_propose_image(replica, chunk, chunk->data);
}

static void forget_applied(struct source_link *link) {
    while (link->in_flight_count > 0 &&
           link->in_flight[link->in_flight_first].index <= link->replica->applied_index) {
        link->in_flight_bytes -= link->in_flight[link->in_flight_first].size;
        link->in_flight_first = (link->in_flight_first + 1) % IN_FLIGHT_MAX;
        link->in_flight_count--;
    }
}

/* A node that is loading can write no snapshot, so it cannot free any space. If its disk filled up,
 * it could not even store the entry that ends the load. */
bool source_link_load_lacks_space(const struct source_link *link) {
    const struct replica *replica = link->replica;
    if (link->session.step != LINK_FILE) return false;
    struct raft_peer_status peers[RAFT_NODES_MAX];
    uint32_t count = raft_peers(replica->raft, peers, RAFT_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        bool is_reachable =
            link_now_us(link) - peers[i].last_contact_us < replica->config.raft.election_us;
        if (is_reachable && !peers[i].leaving && (peers[i].unfit & RAFT_UNFIT_FULL) != 0)
            return true;
    }
    return journal_is_full(replica->journal);
}

size_t source_link_file_window(const struct source_link *link) {
    uint64_t bytes = replica_entry_room(link->replica) / FILE_MEMORY_SHARE;
    /* The entry that ends the load must still fit the spare segment of a full disk. */
    uint64_t segment_size = link->replica->disk_space.budget.segment_size;
    if (bytes > segment_size) bytes = segment_size;
    if (bytes < FILE_IN_FLIGHT_BYTES_MIN) return FILE_IN_FLIGHT_BYTES_MIN;
    return bytes < FILE_IN_FLIGHT_BYTES_MAX ? bytes : FILE_IN_FLIGHT_BYTES_MAX;
}

bool source_link_has_room(struct source_link *link, size_t size) {
    const struct replica *replica = link->replica;
    forget_applied(link);
    size_t bytes_max =
        link->session.step == LINK_FILE ? source_link_file_window(link) : IN_FLIGHT_BYTES_MAX;
    uint32_t count_max = size < SMALL_ENTRY_SIZE ? SMALL_IN_FLIGHT_MAX : IN_FLIGHT_MAX;
    return link->in_flight_count < count_max && link->in_flight_bytes < bytes_max &&
           link->in_flight_bytes < replica->config.inflight_bytes_max &&
           link->in_flight_bytes < replica->disk_space.budget.batch_bytes &&
           link->session.out_of_memory_us == 0 && !journal_is_full(replica->journal) &&
           !source_link_load_lacks_space(link) && link_now_us(link) >= disk_space_seal_us(replica);
}

/* --- the end of a connection ------------------------------------------------------------------ */

static uint64_t backoff_us(uint64_t first_us, uint32_t *failures, uint32_t doublings) {
    uint64_t pause_us = first_us << *failures;
    if (*failures < doublings) (*failures)++;
    return pause_us;
}

void source_link_fail(struct source_link *link, struct bytes reason) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    bool is_loading = session->step == LINK_FILE ||
                      (session->step == LINK_IDLE && source->phase == SOURCE_LOADING);
    if (source->phase == SOURCE_HANDING_OVER && !session->may_be_promoted) {
        source_link_end(link, reason); /* That Redis is certainly still a replica. */
        return;
    }
    uint64_t pause_us =
        is_loading ? backoff_us(SYNC_RETRY_US, &session->failed_syncs, SYNC_RETRY_DOUBLINGS)
                   : backoff_us(RETRY_US, &session->failures, RETRY_DOUBLINGS);
    session->retry_us = link_now_us(link) + pause_us;
    /* The same failure is logged once, however long it lasts. */
    bool is_news = !link_is_settled(link) || source->is_linked ||
                   !bytes_equal(reason, bytes_of_text(source->error));
    if (is_loading || (is_news && !journal_is_full(link->replica->journal)))
        source_link_propose(link,
                            (struct source_entry){.step = is_loading ? SOURCE_ABORT : SOURCE_UNLINK,
                                                  .data = reason});
    source_link_close(link, SOURCE_REPLICATION);
}

void source_link_stop(struct source_link *link, enum source_stop kind, struct bytes reason) {
    source_link_propose(
        link, (struct source_entry){.step = SOURCE_STOP, .detail = (uint8_t)kind, .data = reason});
    source_link_close(link, SOURCE_REPLICATION);
}

void source_link_end(struct source_link *link, struct bytes error) {
    source_link_propose(link, (struct source_entry){.step = SOURCE_END, .data = error});
    source_link_close(link, SOURCE_REPLICATION);
}

void source_link_fail_with_reply(struct source_link *link, const char *reason, struct bytes reply) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s: ", reason);
    source_append_printable(&text, bytes_slice(reply, reply.data[0] == '-', SIZE_MAX),
                            REPLY_SHOWN_MAX);
    source_link_fail(link, buffer_bytes(&text));
    buffer_clear(&text);
}
