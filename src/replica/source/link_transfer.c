/* link_transfer.c: proposes the RDB file and the stream, and acknowledges what is applied. */
#include "base/number.h"
#include "src/replica/source/source_link_internal.h"

enum {
    ENTRY_SIZE_GOAL = 256 << 10,
    ACK_PERIOD_US = 1000 * 1000,
    QUIET_US = 1000 * 1000,
    UNSENT_MAX = 64 << 10, /* a source that does not read gets no more acknowledgements */
};

size_t source_link_piece_size(const struct source_link *link) {
    size_t half = source_link_file_window(link) / 2;
    return half < ENTRY_SIZE_GOAL ? half : ENTRY_SIZE_GOAL;
}

static void transfer_file(struct source_link *link) {
    struct link_session *session = &link->session;
    struct bytes input = source_link_input(link, SOURCE_REPLICATION);
    size_t piece_size = source_link_piece_size(link);
    bool is_last = false;
    while (!is_last && source_link_has_room(link, input.size)) {
        struct source_entry entry = {.step = SOURCE_PIECE,
                                     .from = session->file.position,
                                     .source_offset = source_link_source_offset(link, 0)};
        entry.data = source_take_piece(&session->file, &input, piece_size, &is_last);
        if (entry.data.size == 0 && !is_last) {
            session->is_starved = true;
            break;
        }
        source_link_propose(link, entry);
    }
    source_link_keep_input(link, SOURCE_REPLICATION, input);
    if (!is_last) return;
    source_link_propose(link, (struct source_entry){.step = SOURCE_LOADED});
    session->step = LINK_FILE_APPLYING;
}

void source_link_begin_stream(struct source_link *link) {
    const struct replica *replica = link->replica;
    struct link_session *session = &link->session;
    struct source_position start = {session->sync_offset, link_source(link)->db};
    if (INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_FORGET_DB)) start.db = 0;
    source_stream_init(&link->stream, replica->config.registry, storages_level(replica->storages),
                       start);
    session->step = LINK_STREAM;
    session->failures = session->failed_syncs = 0;
}

uint64_t source_link_received_offset(const struct source_link *link) {
    return source_stream_offset(&link->stream) + source_link_input(link, SOURCE_REPLICATION).size;
}

static void propose_run(struct source_link *link) {
    struct source_stream *stream = &link->stream;
    uint64_t received = source_link_received_offset(link);
    source_link_propose(link, (struct source_entry){
                                  .step = SOURCE_RUN,
                                  .detail = stream->complete.db,
                                  .from = stream->taken.offset,
                                  .to = stream->complete.offset,
                                  .source_offset = source_link_source_offset(link, received),
                                  .data = bytes_of(stream->records.data, stream->complete_size),
                              });
    source_stream_take(stream);
}

static void transfer_stream(struct source_link *link) {
    struct source_stream *stream = &link->stream;
    for (;;) {
        struct bytes input = source_link_input(link, SOURCE_REPLICATION);
        size_t used = source_stream_parse(stream, input, ENTRY_SIZE_GOAL);
        source_link_keep_input(link, SOURCE_REPLICATION, bytes_slice(input, used, SIZE_MAX));
        if (stream->complete.offset == stream->taken.offset) break;
        if (stream->complete_size > link->replica->disk_space.batch_max) {
            source_link_stop(link, SOURCE_STOP_RESUMABLE,
                             BYTES("the leader's disk has no space for the source's next command"));
            return;
        }
        if (!source_link_has_room(link, stream->complete_size)) return;
        propose_run(link);
    }
    if (stream->error.size > 0)
        source_link_stop(link, SOURCE_STOP_BROKEN, buffer_bytes(&stream->error));
    else
        link->session.is_starved = true;
}

/* By the probe's latest outcome. A source that refuses INFO is judged by its stream alone. */
static uint64_t probed_offset(const struct source_link *link) {
    const struct link_session *session = &link->session;
    bool has_failed = !session->probe.is_refused && strcmp(session->probe.id, session->id) != 0;
    bool is_quiet = link_now_us(link) - link->connections[SOURCE_REPLICATION].heard_us >= QUIET_US;
    return has_failed && is_quiet
               ? SOURCE_OFFSET_UNKNOWN
               : source_link_source_offset(link, source_link_received_offset(link));
}

/* Each RUN carries the source's offset. While none is proposed, because the stream stalls, a
 * command is large or memory is short, an empty one keeps the lag current. */
static void report_offset(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    if (session->reported_outcomes == session->probe.outcomes || !link_is_settled(link) ||
        source->phase != SOURCE_STREAMING || journal_is_full(link->replica->journal))
        return;
    session->reported_outcomes = session->probe.outcomes;
    uint64_t offset = probed_offset(link);
    bool is_news = source->source_offset == SOURCE_OFFSET_UNKNOWN ? offset != SOURCE_OFFSET_UNKNOWN
                                                                  : offset > source->source_offset;
    if (!is_news) return;
    source_link_propose(link, (struct source_entry){.step = SOURCE_RUN,
                                                    .detail = source->db,
                                                    .from = source->offset,
                                                    .to = source->offset,
                                                    .source_offset = offset});
}

void source_link_transfer(struct source_link *link) {
    struct link_session *session = &link->session;
    if (session->step == LINK_FILE && !session->lacks_room) transfer_file(link);
    if (session->step == LINK_FILE_APPLYING && link_is_settled(link))
        source_link_begin_stream(link);
    if (session->step == LINK_STREAM && !session->lacks_room) transfer_stream(link);
    if (session->step == LINK_STREAM) report_offset(link);
}

/* Only the applied offset is acknowledged, so that WAIT on the source means durable here. The
 * period also covers an acknowledgement that Redis ignores because it follows the file too soon. */
void source_link_acknowledge(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_stream *stream = &link->stream;
    if (session->step != LINK_STREAM || session->start_index > link->replica->applied_index) return;
    uint64_t offset = INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_ACK_EARLY)
                          ? stream->taken.offset
                          : link_source(link)->offset;
    bool is_awaited =
        offset == stream->complete.offset || session->acked_offset < stream->ack_offset;
    bool is_due = !session->has_acked || link_now_us(link) - session->acked_us >= ACK_PERIOD_US ||
                  (offset > session->acked_offset && is_awaited);
    if (!is_due || link->connections[SOURCE_REPLICATION].output.size > UNSENT_MAX) return;
    char text[NUMBER_TEXT_MAX];
    struct bytes args[] = {BYTES("REPLCONF"), BYTES("ACK"),
                           bytes_of(text, number_print_u64(text, offset))};
    source_link_send(link, SOURCE_REPLICATION, args, COUNT_OF(args));
    session->has_acked = true;
    session->acked_offset = offset;
    session->acked_us = link_now_us(link);
}
