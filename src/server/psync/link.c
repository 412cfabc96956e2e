/* link.c: see link.h. docs/internals/psync.md describes the steps. */
#include "src/server/psync/link.h"

#include <errno.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/lua/runner.h"
#include "src/replica/search/search.h"
#include "src/replica/state/availability.h"
#include "src/server/disk/known_dumps.h"
#include "src/server/disk/own_files.h"
#include "src/server/os/file_access.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/rdb_transfer.h"
#include "src/server/replication/source.h"
#include "src/server/state/output_limits.h"
#include "src/server/state/process_memory.h"
#include "storages/core/command/module_table.h"
#include "storages/core/rdb/rdb_codec.h"
#include "storages/search/schema/schema_set.h"
#include "storages/vector_set/vector_export.h"

enum {
    PIECE_SIZE = OUTPUT_LIMIT_MIN_BYTES, /* so that the limits of ordinary clients never apply */
    RDB_PIECES_PER_TURN = 16,
    STREAM_PIECES_PER_TURN = 16, /* in addition to what the iteration has appended */
    /* Each has a thread and three descriptors, and may keep a replaced snapshot on the disk. */
    TRANSFERS_MAX = 8,
    NEWLINE_US = 1000 * 1000,
    LOG_AGAIN_US = 60 * 1000 * 1000,
};

static struct server *server_of(const struct psync_link *link) {
    return link->client->server;
}

static struct storages *storages_of(const struct psync_link *link) {
    return replica_storages(server_of(link)->replica);
}

/* repl-check-features is about the replica's version, and implies no module. */
static unsigned supported_needs(const struct psync_link *link) {
    const struct config *config = &server_of(link)->config;
    unsigned listed = (unsigned)(link->replconf.is_check ? link->replconf.checked_modules
                                                         : CONFIG_NUMBER(config, REPLICA_MODULES));
    if (link->replconf.valkey_major != 0) listed &= ~(unsigned)MODULE_VECTOR_SETS;
    unsigned needs = replconf_supported_needs(&link->replconf) | effects_needs_of_modules(listed);
    if (!CONFIG_IS_ON(config, REPL_CHECK_FEATURES)) needs |= (1U << EFFECTS_NEED_JSON) - 1;
    return needs;
}

static bool awaits_reply(const struct psync_link *link) {
    return link->state < LINK_SENDING_RDB;
}

/* --- the end ---------------------------------------------------------------------------------- */

static void end_transfer(struct psync_link *link) {
    if (link->transfer == NULL) return;
    struct psync_links *links = server_of(link)->psync_links;
    links->transfer_count--;
    if (links->linking == link) links->linking = NULL;
    ev_io_stop(server_of(link)->loop, &link->transfer_watcher);
    rdb_transfer_destroy(link->transfer);
    link->transfer = NULL;
}

/* This may run inside a command, so the link's own session stays until the client is closed. */
static void begin_ending(struct psync_link *link) {
    end_transfer(link);
    backlog_cursor_close(link->cursor);
    link->cursor = NULL;
    link->client->replica_lag_bytes = 0;
    link->state = LINK_ENDING;
}

static void on_client_closed(struct client *client) {
    struct psync_link *link = client->psync_link;
    if (link->state != LINK_HANDSHAKE) {
        if (link->state != LINK_ENDING)
            log_line(&client->server->log, LOG_LEVEL_NOTICE, "Connection with replica %s:%u lost",
                     link->replconf.host, link->replconf.port);
        struct psync_link **at = &client->server->psync_links->first;
        while (*at != link)
            at = &(*at)->next;
        *at = link->next;
    }
    begin_ending(link);
    own_command_cancel(&link->command);
    buffer_clear(&link->queued);
    memory_release(link);
}

/* A refused replica retries every second, so a repeated reason is logged once a minute. */
static void record_failure(const struct psync_link *link, const char *reason) {
    struct link_failure *last = &server_of(link)->psync_links->last_failure;
    uint64_t now_us = clock_us();
    if (last->port == link->replconf.port && strcmp(last->host, link->replconf.host) == 0 &&
        strcmp(last->reason, reason) == 0 && awaits_reply(link) &&
        now_us - last->logged_us < LOG_AGAIN_US)
        return;
    memcpy(last->host, link->replconf.host, sizeof(last->host));
    last->port = link->replconf.port;
    (void)snprintf(last->reason, sizeof(last->reason), "%s", reason);
    last->logged_us = now_us;
    const struct log *log = &server_of(link)->log;
    if (awaits_reply(link))
        log_line(log, LOG_LEVEL_WARNING, "Refused to sync replica %s:%u: %s", last->host,
                 last->port, reason);
    else
        log_line(log, LOG_LEVEL_WARNING, "Disconnected replica %s:%u: %s", last->host, last->port,
                 reason);
}

/* After any error but NOMASTERLINK and LOADING, a replica would fall back to SYNC. */
void link_fail(struct psync_link *link, const char *format, ...) {
    char reason[LINK_REASON_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(reason, sizeof(reason), format, arguments);
    va_end(arguments);
    record_failure(link, reason);
    if (awaits_reply(link))
        buffer_append_format(&link->queued, "-%s %s\r\n",
                             link->request.is_failover ? "ERR" : "NOMASTERLINK", reason);
    else
        client_close_later(link->client);
    begin_ending(link);
}

/* --- the request ------------------------------------------------------------------------------ */

/* The end of the iteration reads the transfer, so waking the loop is enough. */
static void on_transfer_readable(struct ev_loop *loop, struct ev_io *watcher, int events) {
    (void)events;
    ev_io_stop(loop, watcher);
}

struct psync_link *link_of(struct client *client) {
    if (client->psync_link != NULL) return client->psync_link;
    struct psync_link *link = memory_allocate_zeroed(sizeof(*link));
    link->client = client;
    ev_init(&link->transfer_watcher, on_transfer_readable);
    client->psync_link = link;
    client->on_closed = on_client_closed;
    return link;
}

/* "127.0.0.1:5" and "[::1]:5" without the port and the brackets. */
static void use_peer_address(struct psync_link *link) {
    char address[CLIENT_ADDRESS_SIZE];
    client_peer_address(link->client, address);
    const char *begin = address, *end = strrchr(address, ':');
    if (address[0] == '[') {
        begin++;
        end--;
    }
    (void)snprintf(link->replconf.host, sizeof(link->replconf.host), "%.*s", (int)(end - begin),
                   begin);
}

void link_attach(struct psync_link *link, const struct link_request *request) {
    CHECK(link->state == LINK_HANDSHAKE);
    struct session *session = link->client->session;
    session->reply_mode = SESSION_REPLY_OFF;
    session->protocol = 2; /* Other clients cannot redirect push messages to it. */
    link->client->is_replica = true;
    replica_client_stop_counting(session);
    link->request = *request;
    link->state = LINK_REQUESTED;
    link->written_us = link->acknowledged_us = clock_us();
    if (link->replconf.host[0] == '\0') use_peer_address(link);
    struct psync_link **at = &server_of(link)->psync_links->first;
    while (*at != NULL)
        at = &(*at)->next;
    *at = link;
}

/* Either command returns only after this node has applied all that was committed before it. */
static void catch_up(struct psync_link *link) {
    struct server *server = server_of(link);
    if (link->replconf.is_rdb_only) {
        own_command_send(server, &link->command, "RAFT BARRIER");
    } else if (server_source(server)->phase == SOURCE_TAKING_OVER) {
        /* Only the former source can know the new ID. Any replica waits for the outcome. */
        if (strcmp(link->request.position.id, storages_effects_state(storages_of(link))->id) == 0)
            source_confirm_takeover(server);
        return;
    } else {
        if (server->psync_links->fork_guard.needs_new_id) return;
        link_enable_effects(server, &link->command);
    }
    link->state = LINK_CATCHING_UP;
}

void link_enable_effects(struct server *server, struct own_command *command) {
    struct effects_timing timing =
        resync_timing(CONFIG_NUMBER(&server->config, REPL_BACKLOG_TTL),
                      CONFIG_NUMBER(&server->config, REPL_PING_REPLICA_PERIOD));
    own_command_send(server, command, "RAFT EFFECTS ON %lld %lld", (long long)timing.ttl_ms,
                     (long long)timing.ping_ms);
}

/* --- partial and full sync -------------------------------------------------------------------- */

uint64_t link_lag_max(const struct server *server) {
    uint64_t limit = output_limit_of_replicas(&server->config, server->process_memory);
    uint64_t share = server_backlog_share(server);
    return share < limit ? share : limit;
}

static void open_cursor(struct psync_link *link, uint64_t offset) {
    struct storages *storages = storages_of(link);
    link->cursor = backlog_cursor_open(effects_backlog(storages_effects(storages)), offset,
                                       link_lag_max(server_of(link)));
    memcpy(link->id, storages_effects_state(storages)->id, sizeof(link->id));
}

static void continue_stream(struct psync_link *link, uint64_t now_us) {
    struct server *server = server_of(link);
    open_cursor(link, link->request.position.offset);
    if (link->replconf.accepts_new_id)
        buffer_append_format(&link->queued, "+CONTINUE %s\r\n", link->id);
    else
        buffer_append_bytes(&link->queued, BYTES("+CONTINUE\r\n"));
    link->state = LINK_ONLINE;
    link->online_us = now_us;
    server->statistics.partial_syncs++;
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "Partial sync of replica %s:%u: sending %llu bytes of backlog from offset %llu",
             link->replconf.host, link->replconf.port,
             (unsigned long long)backlog_cursor_lag(link->cursor),
             (unsigned long long)backlog_cursor_offset(link->cursor));
}

/* Queues the reply that precedes the RDB file. `effects` is the state that the file has. */
static void announce_full_sync(struct psync_link *link, const struct effects_state *effects) {
    struct server *server = server_of(link);
    if (link->request.is_psync)
        buffer_append_format(&link->queued, "+FULLRESYNC %s %llu\r\n",
                             effects->is_on ? effects->id : LINK_NO_ID,
                             (unsigned long long)effects->offset);
    link->state = LINK_SENDING_RDB;
    server->statistics.full_syncs++;
    server->statistics.failed_partial_syncs += link->request.position.has_position;
    log_line(&server->log, LOG_LEVEL_NOTICE, "Full sync of replica %s:%u: sending the RDB file",
             link->replconf.host, link->replconf.port);
}

static void end_full_sync(struct psync_link *link, bool has_eof_mark, uint64_t now_us) {
    log_line(&server_of(link)->log, LOG_LEVEL_NOTICE,
             "Full sync of replica %s:%u: the RDB file is complete", link->replconf.host,
             link->replconf.port);
    link->online_us = now_us;
    link->state = has_eof_mark ? LINK_AWAITING_ACK : LINK_ONLINE;
    if (link->cursor == NULL) begin_ending(link);
}

/* A file without keys needs no snapshot. */
static void queue_filtered_file(struct psync_link *link, uint64_t now_us) {
    struct buffer file = {0};
    rdb_write_without_keys(storages_of(link), link->replconf.filter == FILTER_FUNCTIONS, &file);
    announce_full_sync(link, storages_effects_state(storages_of(link)));
    buffer_append_format(&link->queued, "$%zu\r\n", file.size);
    buffer_append_bytes(&link->queued, buffer_bytes(&file));
    buffer_clear(&file);
    end_full_sync(link, false, now_us);
}

static bool refuse_unsupported(struct psync_link *link, const char *unsupported) {
    if (unsupported != NULL)
        link_fail(link, "the data has %s; if the replica supports that, set repl-check-features no",
                  unsupported);
    return unsupported != NULL;
}

/* Refuses the replica if it lacks one of the modules among `needs`. */
static bool refuse_modules(struct psync_link *link, unsigned needs) {
    unsigned missing = effects_modules_of_needs(needs & ~supported_needs(link));
    if (missing == 0) return false;
    unsigned first = (unsigned)__builtin_ctz(missing);
    const char *text = effects_need_text((enum effects_need)(EFFECTS_NEED_JSON + first));
    if ((missing & MODULE_VECTOR_SETS) != 0 && link->replconf.valkey_major != 0)
        link_fail(link, "the data has %s", effects_need_text(EFFECTS_NEED_VECTOR_SETS));
    else
        link_fail(link, "the data has %s; if the replica has it, add %s to replica-modules", text,
                  module_row_at(first)->name);
    return true;
}

/* Redis would skip such a RESTORE without telling us. */
static bool refuse_own_form(struct psync_link *link, unsigned needs) {
    if ((needs & ~supported_needs(link) & 1U << EFFECTS_NEED_OWN_FORM) == 0) return false;
    link_fail(link, "the stream has %s, which Redis can get only in a full sync",
              effects_need_text(EFFECTS_NEED_OWN_FORM));
    return true;
}

/* Whether the file may have vector sets that the replica needs in Redis's form. Backups stay as
 * they are. Without an EOF mark, the length of the file must be known in advance. */
static bool file_needs_links(const struct psync_link *link, const struct effects_state *effects) {
    const struct replconf *replconf = &link->replconf;
    if (replconf->is_rdb_only || replconf->has_vector_sets || !replconf->accepts_eof_mark ||
        replconf->valkey_major != 0)
        return false;
    unsigned needs = effects_needs_after(effects, link->checked_offset);
    return link->had_vector_sets || (needs & 1U << EFFECTS_NEED_VECTOR_SETS) != 0;
}

static bool needs_links(const struct psync_link *link) {
    return file_needs_links(link, storages_effects_state(storages_of(link)));
}

static uint64_t memory_for_links(struct server *server) {
    process_memory_measure(server);
    int64_t room = server_spare_memory(server) - (int64_t)memory_reserve(server->process_memory);
    return room > 0 ? (uint64_t)room : 0;
}

/* Finding the largest set walks the keys, so it is avoided while much memory is free. A transfer
 * that is running will free its copy before the next one starts. */
static bool refuse_links(struct psync_link *link) {
    if (!needs_links(link)) return false;
    struct server *server = server_of(link);
    uint64_t room = memory_for_links(server);
    if (replica_search_graphs_crashed(server->replica))
        link_fail(link, "linking vectors has crashed this node: attach the replica to another one");
    else if (server->psync_links->linking == NULL && room / 4 < server_counted_memory(server) &&
             room < vector_export_most_memory(storages_of(link)))
        link_fail(link, TRANSFER_LACKS_MEMORY);
    return link->state == LINK_ENDING;
}

/* A Redis would delete its data, and then fail to load the file. */
static bool refuse_libraries(struct psync_link *link) {
    struct storages *storages = storages_of(link);
    const struct libraries *libraries = storages_libraries(storages);
    if ((supported_needs(link) & 1U << EFFECTS_NEED_VALKEY_LIBRARY) != 0 ||
        libraries_count(libraries) == 0 ||
        !functions_need_valkey(&runner_with_functions(storages)->functions, libraries))
        return false;
    return refuse_unsupported(link, effects_need_text(EFFECTS_NEED_VALKEY_LIBRARY));
}

static unsigned modules_in_use(const struct storages *storages) {
    return storages_stored_modules(storages) | (schemas_count(storages) > 0 ? MODULE_SEARCH : 0);
}

static bool has_no_snapshot(const struct server *server) {
    return config_is_memory_only(&server->config) || replica_files_are_deleted(server->replica);
}

static void request_snapshot(struct psync_link *link) {
    struct server *server = server_of(link);
    unsigned version = rdb_file_version(storages_of(link));
    if (refuse_unsupported(link, resync_unsupported_file(version, supported_needs(link)))) return;
    if (refuse_libraries(link)) return;
    if (refuse_modules(link, effects_needs_of_modules(modules_in_use(storages_of(link))))) return;
    if (link->replconf.is_check) {
        buffer_append_bytes(&link->queued, BYTES("+OK\r\n"));
        begin_ending(link);
        return;
    }
    link->checked_offset = storages_effects_state(storages_of(link))->offset;
    link->had_vector_sets = (modules_in_use(storages_of(link)) & MODULE_VECTOR_SETS) != 0;
    if (refuse_links(link)) return;
    struct replica_snapshot_status status = replica_snapshot_status(server->replica);
    link->snapshot_index = replica_applied_index(server->replica);
    link->snapshots_before = saver_figures(server->saver)->started;
    link->failures_before = status.failed;
    link->state = LINK_SNAPSHOTTING;
    if (status.position.index < link->snapshot_index && !has_no_snapshot(server))
        replica_snapshot_ask(server->replica);
}

/* SYNC has checked this, but on an earlier state. */
static bool refuse_incomplete(struct psync_link *link, bool is_incomplete) {
    if (is_incomplete) link_fail(link, "a restore or a full sync has deleted the data");
    return is_incomplete;
}

static void begin_sync(struct psync_link *link, uint64_t now_us) {
    struct storages *storages = storages_of(link);
    const struct effects_state *effects = storages_effects_state(storages);
    if (refuse_incomplete(link, storages_incomplete_error(storages) != NULL)) return;
    if (!link->replconf.is_rdb_only) {
        if (!effects->is_on) {
            link_fail(link, "the replication stream has ended");
            return;
        }
        if (resync_can_continue(storages, &link->request.position, supported_needs(link))) {
            continue_stream(link, now_us);
            return;
        }
        open_cursor(link, effects->offset);
    }
    if (link->replconf.filter == FILTER_NONE)
        request_snapshot(link);
    else
        queue_filtered_file(link, now_us);
}

static void await_catch_up(struct psync_link *link, uint64_t now_us) {
    enum own_command_status status = own_command_poll(&link->command);
    if (status == OWN_COMMAND_FAILED) link_fail(link, "%s", link->command.error);
    if (status == OWN_COMMAND_SUCCEEDED) begin_sync(link, now_us);
}

/* PSYNC ... FAILOVER: the cluster's source wants to become its replica. */
static void take_over(struct psync_link *link, uint64_t now_us) {
    const struct resync_request *position = &link->request.position;
    const char *error = NULL;
    switch (source_take_over(server_of(link), bytes_of_text(position->id), position->offset + 1,
                             &link->takeover_ticket, &error)) {
    case SOURCE_TAKEOVER_WAIT:
        break;
    case SOURCE_TAKEOVER_ACCEPTED:
        begin_sync(link, now_us);
        break;
    case SOURCE_TAKEOVER_REFUSED: /* link_fail() adds the error code. */
        link_fail(link, "%s", strchr(error, ' ') + 1);
        break;
    }
}

static enum rdb_transfer_format format_of(const struct psync_link *link) {
    if (needs_links(link)) return TRANSFER_WITH_LINKS;
    if (link->replconf.valkey_major != 0 && link->replconf.accepts_eof_mark)
        return TRANSFER_FOR_VALKEY;
    bool is_backup = link->replconf.is_rdb_only && link->request.may_read_users;
    return is_backup ? TRANSFER_UNCHANGED : TRANSFER_DATA_ONLY;
}

/* Only one transfer at a time holds a vector set. At a limit, the link stays in its state and tries
 * again. */
static void start_transfer(struct psync_link *link, const char *path) {
    struct psync_links *links = server_of(link)->psync_links;
    bool has_links = needs_links(link);
    if (links->transfer_count == TRANSFERS_MAX || (has_links && links->linking != NULL)) return;
    struct server *server = server_of(link);
    struct buffer mark = {0};
    known_dumps_mark_download(server->identity.cluster,
                              replica_snapshot_status(server->replica).position.index, &mark);
    link->transfer = rdb_transfer_start(
        path, format_of(link), has_links ? memory_for_links(server) : 0, buffer_bytes(&mark));
    buffer_clear(&mark);
    if (link->transfer == NULL) {
        link_fail(link, "can't start the transfer: %s", strerror(errno));
        return;
    }
    links->transfer_count++;
    if (has_links) links->linking = link;
    ev_io_set(&link->transfer_watcher, rdb_transfer_descriptor(link->transfer), EV_READ);
    link->state = LINK_OPENING;
}

static void await_rescue(struct psync_link *link) {
    struct server *server = server_of(link);
    const char *path;
    enum error error = saver_rescue(server->saver, link->snapshot_index, &path);
    server->psync_links->uses_copy = config_is_memory_only(&server->config);
    if (error == ERROR_FULL)
        link_fail(link, "with raft-log no, a full sync needs memory for a copy of the data: add "
                        "memory, lower maxmemory, or use SAVE");
    else if (error != ERROR_NONE)
        link_fail(link, "no snapshot was made: %s", error_text(error));
    if (path != NULL) start_transfer(link, path);
}

static void await_snapshot(struct psync_link *link) {
    struct server *server = server_of(link);
    if (has_no_snapshot(server)) {
        await_rescue(link);
        return;
    }
    struct replica_snapshot_status status = replica_snapshot_status(server->replica);
    if (status.position.index >= link->snapshot_index) {
        start_transfer(link, SNAPSHOT_NAME);
        return;
    }
    saver_hurry(server->saver); /* At idle priority it could outlast the replica's output limit. */
    if (status.failed > link->failures_before) {
        link_fail(link, "no snapshot was made: %s", error_text(status.last_error));
    } else if (!saver_is_busy(server->saver)) {
        replica_snapshot_ask(server->replica); /* The last one was cancelled. */
    } else if (link->cursor != NULL &&
               saver_figures(server->saver)->started == link->snapshots_before) {
        /* The snapshot has not begun, so it will contain these bytes. */
        backlog_cursor_advance(link->cursor, backlog_cursor_lag(link->cursor));
        link->snapshot_index = replica_applied_index(server->replica);
    }
}

/* Moves the cursor to the position of the file that the thread has opened. */
static bool accept_file(struct psync_link *link) {
    const struct rdb_outline *outline = rdb_transfer_outline(link->transfer);
    if (refuse_incomplete(link, outline->is_incomplete)) return false;
    if (refuse_unsupported(link, resync_unsupported_file(outline->version, supported_needs(link))))
        return false;
    if (refuse_libraries(link)) return false;
    /* The file may be older than the present state, but not older than the request. So a module's
     * key or index in it either existed at the request, or has an effect since. */
    if (refuse_modules(link, effects_needs_after(&outline->effects, link->checked_offset)))
        return false;
    if (server_of(link)->psync_links->linking != link &&
        file_needs_links(link, &outline->effects)) {
        link_fail(link, "a vector set was added while the snapshot was being opened");
        return false;
    }
    if (link->cursor != NULL) {
        uint64_t offset = backlog_cursor_offset(link->cursor);
        if (strcmp(outline->effects.id, link->id) != 0 || outline->effects.offset < offset ||
            outline->effects.offset - offset > backlog_cursor_lag(link->cursor)) {
            link_fail(link, "the snapshot does not belong to the replication stream");
            return false;
        }
        backlog_cursor_advance(link->cursor, outline->effects.offset - offset);
    }
    announce_full_sync(link, &outline->effects);
    return true;
}

/* --- output ----------------------------------------------------------------------------------- */

static void fill_from_queue(struct psync_link *link, struct buffer *output) {
    struct bytes piece = bytes_slice(buffer_bytes(&link->queued), link->queued_sent, PIECE_SIZE);
    buffer_append_bytes(output, piece);
    link->queued_sent += piece.size;
    if (link->queued_sent < link->queued.size) return;
    buffer_clear(&link->queued);
    link->queued_sent = 0;
}

static void fill_from_transfer(struct psync_link *link, struct buffer *output, uint64_t now_us) {
    char *room = buffer_reserve(output, PIECE_SIZE);
    ssize_t size = rdb_transfer_read(link->transfer, room, PIECE_SIZE);
    if (size < 0) {
        ev_io_start(server_of(link)->loop, &link->transfer_watcher);
    } else if (size == 0 && rdb_transfer_error(link->transfer) != NULL) {
        link_fail(link, "%s", rdb_transfer_error(link->transfer));
    } else if (size == 0) {
        bool has_eof_mark = rdb_transfer_has_eof_mark(link->transfer);
        end_transfer(link);
        end_full_sync(link, has_eof_mark, now_us);
    } else if (link->state == LINK_SENDING_RDB) {
        output->size += (size_t)size;
    } else if (accept_file(link)) {
        buffer_append(&link->queued, room, (size_t)size);
    }
}

/* The features are checked here because a link can come online between two pieces. */
static void fill_from_backlog(struct psync_link *link, struct buffer *output) {
    const struct effects_state *effects = storages_effects_state(storages_of(link));
    uint64_t offset = backlog_cursor_offset(link->cursor);
    unsigned needs = effects_needs_after(effects, offset);
    if (refuse_modules(link, needs) || refuse_own_form(link, needs) ||
        refuse_unsupported(link,
                           resync_unsupported_effects(effects, offset, supported_needs(link))))
        return;
    struct chunk *chunk;
    struct bytes piece = bytes_slice(backlog_cursor_peek(link->cursor, &chunk), 0, PIECE_SIZE);
    buffer_append_bytes(output, piece);
    backlog_cursor_advance(link->cursor, piece.size);
}

/* Puts the next piece, if there is one, into the client's empty output buffer. */
static void fill(struct psync_link *link, struct buffer *output, uint64_t now_us) {
    if (link->queued.size == 0 && link->transfer != NULL) fill_from_transfer(link, output, now_us);
    if (output->size > 0) return;
    if (link->queued.size > 0)
        fill_from_queue(link, output);
    else if (link->state == LINK_ONLINE)
        fill_from_backlog(link, output);
    else if (awaits_reply(link) && now_us - link->written_us >= NEWLINE_US)
        buffer_append_byte(output, '\n');
}

static bool is_drained(const struct client *client) {
    return !client->closing && !client->write_blocked && client->session->output.size == 0;
}

/* A replica that reads fast enough must not fall behind, however much an iteration appends. */
static uint64_t pieces_per_turn(const struct psync_link *link) {
    if (link->state != LINK_ONLINE) return RDB_PIECES_PER_TURN;
    uint64_t lag = backlog_cursor_lag(link->cursor), before = link->client->replica_lag_bytes;
    return STREAM_PIECES_PER_TURN + (lag > before ? (lag - before) / PIECE_SIZE : 0);
}

/* True if it has stopped only to let other clients run. */
static bool write_pieces(struct psync_link *link, uint64_t now_us) {
    struct client *client = link->client;
    struct buffer *output = &client->session->output;
    for (uint64_t left = pieces_per_turn(link); left > 0; left--) {
        if (!is_drained(client)) return false;
        fill(link, output, now_us);
        if (output->size == 0) return false;
        link->written_us = now_us;
        client->server->statistics.replica_output_bytes += output->size;
        client_flush(client, server_moment(client->server));
    }
    return is_drained(client);
}

/* --- limits ----------------------------------------------------------------------------------- */

static bool exceeds_soft_limit(struct psync_link *link, uint64_t now_us) {
    const struct config *config = &server_of(link)->config;
    uint64_t lag = backlog_cursor_lag(link->cursor);
    bool is_above =
        lag > BACKLOG_SIZE_MIN && lag > (uint64_t)CONFIG_NUMBER(config, REPL_BACKLOG_SIZE);
    struct config_output_limit limit = {0};
    if (is_above) limit = config_output_limit(config, CONFIG_CLASS_REPLICA);
    if (limit.soft_bytes == 0 || lag < limit.soft_bytes) {
        link->soft_limit_since_us = 0;
        return false;
    }
    if (link->soft_limit_since_us == 0) link->soft_limit_since_us = now_us;
    return (now_us - link->soft_limit_since_us) / 1000000 >= limit.soft_seconds;
}

static void check_cursor(struct psync_link *link, uint64_t now_us) {
    struct server *server = server_of(link);
    enum backlog_cursor_status status = backlog_cursor_status(link->cursor);
    if (status == BACKLOG_CURSOR_OVERRUN || exceeds_soft_limit(link, now_us)) {
        server->statistics.output_limit_closes++;
        link_fail(link, "it fell further behind than client-output-buffer-limit allows");
    } else if (status == BACKLOG_CURSOR_ENDED) {
        link_fail(link, "the replication stream has ended");
    }
}

/* A replica sends newlines while it loads, and then an ACK each second. After SYNC it sends
 * nothing, so only the output limit applies to it once it is online. */
static void check_timeout(struct psync_link *link, uint64_t now_us) {
    const struct client *client = link->client;
    uint64_t timeout_us = (uint64_t)CONFIG_NUMBER(&client->server->config, REPL_TIMEOUT) * 1000000;
    if (link->state == LINK_ONLINE || link->state == LINK_AWAITING_ACK) {
        uint64_t heard_us =
            client->active_us > link->online_us ? client->active_us : link->online_us;
        if (link->request.is_psync && heard_us + timeout_us < now_us)
            link_fail(link, "it sent no acknowledgement within repl-timeout");
    } else if (client->write_blocked && link->written_us + timeout_us < now_us) {
        if (link->state != LINK_ENDING) link_fail(link, "it read nothing within repl-timeout");
        client_close_later(link->client);
    }
}

/* --- each iteration --------------------------------------------------------------------------- */

bool link_tend(struct psync_link *link, uint64_t now_us) {
    struct client *client = link->client;
    if (client->closing) return false;
    enum link_state before = link->state;
    if (link->cursor != NULL) check_cursor(link, now_us);
    check_timeout(link, now_us);
    if (client->server->psync_links->linking == link && server_is_short_of_memory(client->server))
        link_fail(link, TRANSFER_LACKS_MEMORY);
    if (link->state == LINK_REQUESTED && link->request.is_failover)
        take_over(link, now_us);
    else if (link->state == LINK_REQUESTED)
        catch_up(link);
    else if (link->state == LINK_CATCHING_UP)
        await_catch_up(link, now_us);
    else if (link->state == LINK_SNAPSHOTTING)
        await_snapshot(link);

    struct fork_guard *guard = &client->server->psync_links->fork_guard;
    enum fork_guard_verdict verdict =
        link->cursor == NULL ? FORK_GUARD_STREAM : fork_guard_check(guard, client->server);
    if (verdict == FORK_GUARD_WAIT) return false;
    if (verdict == FORK_GUARD_FAILED) {
        link_fail(link, "can't create a file in the data directory: %s",
                  node_file_error(UNSYNCED_STREAM_NAME, NULL).text);
        return true;
    }
    bool has_more = link->state == before && write_pieces(link, now_us);
    if (link->cursor != NULL) client->replica_lag_bytes = backlog_cursor_lag(link->cursor);
    if (link->state == LINK_ENDING && link->queued.size == 0 && is_drained(client) &&
        !client_is_sending(client))
        client_close_later(client);
    return has_more || link->state != before;
}

void link_acknowledge(struct psync_link *link, uint64_t offset) {
    if (link->state == LINK_AWAITING_ACK) link->state = LINK_ONLINE;
    if (link->state != LINK_ONLINE) return;
    /* The former source has received the reply to its FAILOVER. */
    if (link->request.is_failover && backlog_cursor_status(link->cursor) == BACKLOG_CURSOR_OPEN)
        source_confirm_takeover(server_of(link));
    link->has_acknowledged = true;
    link->acknowledged_us = clock_us();
    if (offset > link->acknowledged_offset) link->acknowledged_offset = offset;
}

bool link_is_listed(const struct psync_link *link) {
    return link->state != LINK_HANDSHAKE && link->state != LINK_ENDING && !link->client->closing;
}

const char *link_state_name(const struct psync_link *link) {
    if (link->state == LINK_ONLINE) return "online";
    return awaits_reply(link) ? "wait_bgsave" : "send_bulk";
}
