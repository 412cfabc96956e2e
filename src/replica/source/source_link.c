/* source_link.c: see source_link.h. Decides when to connect, to give up and to end.
 *
 * A connection is opened only when all of the link's entries are applied, and with them those of
 * earlier leaders. The source state then says exactly where the stream must resume. */
#include "base/memory.h"
#include "src/replica/consensus/smallest_member.h"
#include "src/replica/source/source_link_internal.h"
#include "storages/core/keyspace/state.h"
#include "storages/snapshot/rdb_read.h"

enum {
    TEND_US = 20 * 1000,
    GREETING_TIMEOUT_US = 5 * 1000 * 1000, /* or repl-timeout, if that is shorter */
    /* A new connection may need a full sync, so a stream that is only delayed gets this long. */
    STUCK_US = 10 * 1000 * 1000,
    BLOCKED_US = 1000 * 1000, /* the most that one event-loop iteration counts as silence */
    /* The source normally confirms a takeover sooner. After that, the link asks it. */
    CONFIRMATION_US = 200 * 1000,
    /* REPLICAOF NO ONE waits this long for the source's offset, */
    ENDING_PROBE_US = 1000 * 1000,
    ENDING_QUIET_US = 100 * 1000,     /* without one, until the stream has been quiet this long, */
    ENDING_LIMIT_US = 3 * 1000 * 1000 /* and at most this long for anything else. */
};

struct source_link *source_link_create(struct replica *replica) {
    struct source_link *link = memory_allocate_zeroed(sizeof(*link));
    link->replica = replica;
    return link;
}

void source_link_reset(struct source_link *link) {
    source_link_close(link, SOURCE_REPLICATION);
    source_link_close(link, SOURCE_PROBE);
    link->session = (struct link_session){0};
    link->restore = (struct link_restore){0};
    /* The entries of an earlier session are applied, lost, or of another generation. */
    link->proposed_index = 0;
    link->in_flight_count = 0;
    link->in_flight_bytes = 0;
}

void source_link_destroy(struct source_link *link) {
    if (link == NULL) return;
    source_link_reset(link);
    memory_release(link);
}

/* --- the session ------------------------------------------------------------------------------ */

static bool leads_with_current_state(const struct source_link *link) {
    const struct replica *replica = link->replica;
    return replica->state == REPLICA_RUNNING && replica->leading && !replica->stopping &&
           !replica_is_halted(replica) &&
           (replica->applied_term == replica->leading_term ||
            INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_RUN_TWICE));
}

bool source_link_may_propose(const struct source_link *link) {
    return leads_with_current_state(link) && !replica_is_handing_over(link->replica);
}

static void note_phase(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    session->phase = source->phase;
    session->phase_us = session->progress_us = link_now_us(link);
    session->is_confirmed = false;
    if (source->phase == SOURCE_TAKING_OVER)
        session->retry_us = link_now_us(link) + CONFIRMATION_US;
    if (source->phase != SOURCE_ENDING) return;
    session->retry_us = 0;
    session->probe.requests_before_phase = session->probe.requests;
    if (session->step == LINK_FILE_HEADER) source_link_close(link, SOURCE_REPLICATION);
}

/* Returns whether the link is active. */
static bool follow_state(struct source_link *link) {
    const struct replica *replica = link->replica;
    const struct source_state *source = link_source(link);
    struct link_session *session = &link->session;
    bool leads = leads_with_current_state(link);
    if (leads && !source_is_followed(source)) link->idle_term = replica->leading_term;
    if (LIKELY(!leads || !source_is_followed(source) || source->phase == SOURCE_STOPPED)) {
        if (session->term != 0) source_link_reset(link);
        return false;
    }
    if (session->term != replica->leading_term || session->generation != source->generation) {
        source_link_reset(link);
        session->term = replica->leading_term;
        session->generation = source->generation;
        session->may_be_promoted = link->idle_term != replica->leading_term;
    }
    if (session->phase != source->phase) note_phase(link);
    return true;
}

/* --- the replication connection --------------------------------------------------------------- */

/* Whether the apply has ignored entries of this connection, because a command came between. */
static bool was_ignored(const struct source_link *link) {
    const struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    if (session->step < LINK_FILE || session->start_index > link->replica->applied_index)
        return false;
    if (session->step == LINK_FILE) return source->phase != SOURCE_LOADING;
    if (!link_is_settled(link) ||
        INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_RUN_TWICE))
        return false;
    uint64_t offset =
        session->step == LINK_STREAM ? link->stream.taken.offset : session->sync_offset;
    return !source->is_linked || source->offset != offset || strcmp(source->id, session->id) != 0;
}

static void read_handshake(struct source_link *link) {
    struct link_session *session = &link->session;
    while (session->step >= LINK_GREETING && session->step <= LINK_FILE_HEADER) {
        struct bytes input = source_link_input(link, SOURCE_REPLICATION), line;
        enum source_parse status = source_take_line(&input, &line);
        if (status == SOURCE_MALFORMED) {
            source_link_fail(link, BYTES("the source does not speak the Redis protocol"));
            return;
        }
        /* The line points into the input, so that must not be freed yet. */
        struct source_connection *connection = &link->connections[SOURCE_REPLICATION];
        connection->consumed = connection->input.size - input.size;
        session->is_starved = status == SOURCE_NEED_MORE;
        if (session->is_starved) return;
        source_link_take_reply(link, line);
    }
}

/* Behind a proxy, a connection may stay open and deliver nothing. An idle source sends nothing
 * either, for up to its repl-ping-replica-period. So the probe decides: the source has written
 * more than has arrived, or another server has taken its place. */
static bool stream_is_stuck(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_probe *probe = &session->probe;
    if (session->step != LINK_STREAM || session->phase != SOURCE_STREAMING) return false;
    bool is_same = strcmp(probe->id, session->id) == 0;
    session->was_probed |= is_same;
    bool is_behind = is_same ? probe->offset > source_link_received_offset(link)
                             : session->was_probed && probe->id[0] != '\0';
    if (!is_behind) session->behind_us = 0;
    if (is_behind && session->behind_us == 0) session->behind_us = link_now_us(link);
    return is_behind && link_now_us(link) - session->behind_us >= STUCK_US &&
           link_now_us(link) - link->connections[SOURCE_REPLICATION].heard_us >= STUCK_US;
}

/* A failure takes effect only when the input is used up: the source may never send it again. */
static void watch_connection(struct source_link *link) {
    struct source_connection *connection = &link->connections[SOURCE_REPLICATION];
    uint64_t timeout_us = link->settings->timeout_us;
    if (link->session.step == LINK_GREETING && timeout_us > GREETING_TIMEOUT_US)
        timeout_us = GREETING_TIMEOUT_US;
    if (link->session.step == LINK_IDLE || !link->session.is_starved) return;
    struct buffer text = {0};
    if (link->session.step == LINK_FILE)
        buffer_append_bytes(&text, BYTES("the RDB file is incomplete: "));
    if (connection->failure.size > 0) {
        buffer_append_bytes(&text, buffer_bytes(&connection->failure));
        source_link_fail(link, buffer_bytes(&text));
    } else if (link_now_us(link) - connection->heard_us >= timeout_us) {
        buffer_append_format(&text, "the source has sent nothing for %llu s",
                             (unsigned long long)(timeout_us / 1000000));
        source_link_fail(link, buffer_bytes(&text));
    } else if (stream_is_stuck(link)) {
        source_link_fail(link, BYTES("the source answers INFO, but its stream does not arrive"));
    }
    buffer_clear(&text);
}

bool source_link_has_lasted(const struct source_link *link, bool holds, uint64_t *since_us,
                            uint64_t span_us) {
    if (!holds) *since_us = 0;
    if (holds && *since_us == 0) *since_us = link_now_us(link);
    return holds && link_now_us(link) - *since_us >= span_us;
}

/* A command is copied into its record, the log entry and the value. */
uint64_t source_link_pending_bytes(const struct source_link *link) {
    enum { LARGE_BYTES = 2 << 20, COPIES = 3, BYTES_PER_ARGUMENT = 64 };
    const struct rdb_reader *reader = link->replica->storages->source_reader;
    if (reader != NULL) return memory_round_up(rdb_reader_pending_bytes(reader));
    uint64_t bytes = source_link_input(link, SOURCE_REPLICATION).size + link->stream.records.size;
    if (bytes < LARGE_BYTES) return 0;
    return COPIES * bytes + (uint64_t)BYTES_PER_ARGUMENT * link->stream.parser.count;
}

/* The growth counts neither an RDB file nor the link's buffers, so those need a measurement. */
bool source_link_lacks_room(struct source_link *link) {
    struct replica *replica = link->replica;
    if (link->session.step < LINK_FILE || link->session.start_index > replica->applied_index)
        return false;
    uint64_t pending = source_link_pending_bytes(link);
    if (pending > 0 || link->session.step == LINK_FILE) (void)smallest_member_measure(replica, 0);
    return replica_entry_room(replica) <= pending;
}

/* Nothing may be evicted, and during a full sync the log cannot be compacted. */
static void watch_resources(struct source_link *link) {
    struct replica *replica = link->replica;
    struct link_session *session = &link->session;
    bool is_loading = session->step == LINK_FILE;
    bool exceeds_maxmemory = link->settings->is_out_of_memory;
    session->lacks_room = source_link_lacks_room(link);
    bool lacks_memory = session->step >= LINK_FILE && (exceeds_maxmemory || session->lacks_room) &&
                        session->start_index <= replica->applied_index &&
                        !storages_free_some(replica->storages, 0);
    if (source_link_has_lasted(link, lacks_memory, &session->out_of_memory_us, SHORTAGE_US))
        source_link_stop(
            link, SOURCE_STOP_RESUMABLE,
            exceeds_maxmemory
                ? BYTES("the leader uses more than maxmemory: raise it, then repeat REPLICAOF")
                : BYTES("a node has no memory left: give it more, then repeat REPLICAOF"));
    else if (source_link_has_lasted(link, source_link_load_lacks_space(link),
                                    &session->disk_full_us, SHORTAGE_US))
        source_link_stop(link, SOURCE_STOP_RESUMABLE,
                         BYTES("a node's disk has no space for the source's RDB file"));
    else if (is_loading && replica->snapshots.is_needed && !session->snapshot_was_needed)
        source_link_fail(link,
                         BYTES("the full sync was interrupted because a node needs a snapshot"));
}

static void start_if_due(struct source_link *link) {
    if (link->session.step != LINK_IDLE || !link_is_settled(link)) return;
    /* A cluster can follow from its first snapshot on, which precedes any feature level. */
    if (!replica_has_reached_floor(link->replica) || link->settings->awaits_bootstrap) return;
    if (link_source(link)->phase == SOURCE_LOADING)
        source_link_fail(link, BYTES("the leader changed during the full sync"));
    else if (link_now_us(link) >= link->session.retry_us)
        source_link_connect(link);
}

/* --- cut-over --------------------------------------------------------------------------------- */

static bool stream_is_quiet(const struct source_link *link, uint64_t span_us) {
    return link->session.is_starved &&
           link_now_us(link) - link->connections[SOURCE_REPLICATION].heard_us >= span_us;
}

/* The source's offset is not known: whether everything that it has sent has been proposed. */
static bool has_drained(const struct source_link *link, bool probe_has_failed) {
    const struct link_session *session = &link->session;
    uint64_t waited_us = link_now_us(link) - session->phase_us;
    if (waited_us >= ENDING_LIMIT_US) return true;
    if (!probe_has_failed && waited_us < ENDING_PROBE_US) return false;
    if (session->step == LINK_IDLE) return session->retry_us > link_now_us(link);
    return stream_is_quiet(link, ENDING_QUIET_US);
}

/* REPLICAOF NO ONE. Entries in flight come before the end in the log. */
static void tend_ending(struct source_link *link) {
    struct link_session *session = &link->session;
    const struct source_state *source = link_source(link);
    const struct source_probe *probe = &session->probe;
    if (source->offset != session->progress_offset) session->progress_us = link_now_us(link);
    session->progress_offset = source->offset;
    bool has_outcome = probe->outcomes > probe->requests_before_phase;
    bool knows_offset = has_outcome && strcmp(probe->id, source->id) == 0;
    bool is_stuck = link_now_us(link) - session->progress_us >= ENDING_LIMIT_US &&
                    (session->step != LINK_STREAM || stream_is_quiet(link, ENDING_LIMIT_US));
    if (knows_offset ? source->offset >= probe->offset : has_drained(link, has_outcome))
        source_link_end(link, (struct bytes){0});
    else if (knows_offset && is_stuck)
        source_link_stop(
            link, SOURCE_STOP_RESUMABLE,
            BYTES("the source has writes that it did not send before REPLICAOF NO ONE"));
}

static void tend_takeover(struct source_link *link) {
    const struct link_session *session = &link->session;
    if (session->step >= LINK_FILE_HEADER) return; /* The source has stayed master. */
    if (session->is_confirmed || source_link_is_own_id(link, bytes_of_text(session->probe.id)) ||
        INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_END_EARLY))
        source_link_end(link, (struct bytes){0});
}

static void tend_cut_over(struct source_link *link) {
    if (link->session.step == LINK_IDLE && !link_is_settled(link)) return;
    if (link->session.phase == SOURCE_ENDING) tend_ending(link);
    if (link->session.phase == SOURCE_TAKING_OVER) tend_takeover(link);
}

static const char *why_no_takeover(struct source_link *link,
                                   const struct source_failover *failover) {
    const struct source_state *source = link_source(link);
    if (!source_is_followed(source)) return "ERR PSYNC FAILOVER can't be sent to a master.";
    if (!bytes_equal(failover->id, bytes_of_text(source->id)))
        return "ERR PSYNC FAILOVER replid must match my replid.";
    if (!follow_state(link) || replica_is_handing_over(link->replica))
        return "ERR PSYNC FAILOVER must be sent to the leader of the cluster";
    return source->phase == SOURCE_STREAMING ? NULL : "ERR PSYNC FAILOVER needs a complete copy";
}

enum source_takeover source_link_take_over(struct source_link *link,
                                           const struct source_failover *failover, uint64_t *ticket,
                                           const char **error) {
    const struct source_state *source = link_source(link);
    if (*ticket != 0) {
        /* A refusal is always safe: the source stays master, and the cluster finds that out. */
        *error = "ERR the cluster could not take over";
        if (link->replica->applied_index < *ticket)
            return link->replica->leading ? SOURCE_TAKEOVER_WAIT : SOURCE_TAKEOVER_REFUSED;
        bool is_taking_over =
            source->phase == SOURCE_TAKING_OVER && source->offset + 1 == failover->next_offset;
        bool has_ended_early =
            INJECTED(link->replica->config.planted_source, SOURCE_PLANTED_END_EARLY);
        return is_taking_over || has_ended_early ? SOURCE_TAKEOVER_ACCEPTED
                                                 : SOURCE_TAKEOVER_REFUSED;
    }
    *error = why_no_takeover(link, failover);
    if (*error != NULL) return SOURCE_TAKEOVER_REFUSED;
    if (!link_is_settled(link)) return SOURCE_TAKEOVER_WAIT;
    if (source->offset + 1 != failover->next_offset) {
        *error = "ERR PSYNC FAILOVER offset must match my offset";
        return SOURCE_TAKEOVER_REFUSED;
    }
    source_link_propose(link,
                        (struct source_entry){.step = SOURCE_TAKE_OVER, .from = source->offset});
    source_link_close(link, SOURCE_REPLICATION);
    link->has_work = true;
    *ticket = link->proposed_index;
    return SOURCE_TAKEOVER_WAIT;
}

void source_link_confirm_takeover(struct source_link *link) {
    if (!follow_state(link) || link->session.phase != SOURCE_TAKING_OVER) return;
    link->session.is_confirmed = link->has_work = true;
}

/* --- the lag ---------------------------------------------------------------------------------- */

bool source_link_is_currently_up(const struct replica *replica) {
    return source_link_is_up(storages_source(replica->storages)) && replica_serves(replica) &&
           replica_obstacle(replica) == OBSTACLE_NONE;
}

int64_t source_current_lag_bytes(const struct replica *replica) {
    const struct source_state *source = storages_source(replica->storages);
    if (!source_is_followed(source)) return 0;
    return source_link_is_currently_up(replica) ? source_lag_bytes(source) : -1;
}

/* --- each iteration --------------------------------------------------------------------------- */

static void note_input(struct source_link *link) {
    struct source_connection *connection = &link->connections[SOURCE_REPLICATION];
    if (connection->has_input || !link->session.is_starved)
        connection->heard_us = link_now_us(link);
    connection->has_input = false;
}

/* While this node's loop was blocked, it has neither read its sockets nor sent its requests. */
static void discount_blocked_time(struct source_link *link, uint64_t now_us) {
    if (link->session.term == 0 || now_us <= link->tended_us + BLOCKED_US) return;
    uint64_t blocked_us = now_us - link->tended_us - BLOCKED_US;
    link->connections[SOURCE_REPLICATION].heard_us += blocked_us;
    link->session.probe.asked_us += blocked_us;
}

bool source_link_is_in_use(const struct source_link *link) {
    return source_is_followed(link_source(link)) || link->restore.id != 0;
}

void source_link_tend(struct source_link *link, const struct source_settings *settings,
                      struct replica_moment moment) {
    discount_blocked_time(link, moment.now_us);
    link->has_work = false;
    link->tended_index = link->replica->applied_index;
    link->tended_us = moment.now_us;
    if (source_link_is_in_use(link)) replica_begin_event(link->replica, moment);
    if (UNLIKELY(link->restore.id != 0)) {
        link->settings = settings;
        bool is_running = link->restore.tend(link);
        link->settings = NULL;
        if (is_running) return;
        source_link_reset(link);
    }
    if (LIKELY(!follow_state(link))) return;
    /* A new entry would delay the transfer of leadership. */
    if (replica_is_handing_over(link->replica)) return;
    link->settings = settings;
    note_input(link);
    source_link_tend_probe(link);
    if (was_ignored(link)) source_link_close(link, SOURCE_REPLICATION);
    read_handshake(link);
    watch_resources(link);
    source_link_transfer(link);
    source_link_acknowledge(link);
    watch_connection(link);
    tend_cut_over(link);
    start_if_due(link);
    link->settings = NULL;
}

uint64_t source_link_deadline_us(const struct source_link *link) {
    const struct replica *replica = link->replica;
    if (LIKELY(!source_link_is_in_use(link) && link->session.term == 0)) return UINT64_MAX;
    if (link->has_work || (replica->leading && link->tended_index != replica->applied_index))
        return 0;
    bool is_active = link->session.term != 0 || link->restore.id != 0;
    return is_active ? link->tended_us + TEND_US : UINT64_MAX;
}
