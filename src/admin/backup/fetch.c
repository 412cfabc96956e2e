/* fetch.c: see fetch.h. It sends only what the manual's backup user may run. All else that a backup
 * records comes from the files themselves. */
#include "src/admin/backup/fetch.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/admin/client/request.h"
#include "src/admin/terminal.h"

enum { TICK_MS = 250, CONNECT_TIMEOUT_MS = 10 * 1000, SILENCE_MS = 30 * 1000 };
enum { PROBE_INTERVAL_MS = 5000, OWN_FILE_PATIENCE_MS = 10 * 1000 };
enum { STREAM_BYTES = 256 << 10, PIECE_BYTES = 1 << 20, PIECES_IN_FLIGHT = 4 };
enum { WRITE_BACK_BYTES = 4 << 20 };

/* A connection to a node, and the file that arrives on it. */
struct transfer {
    struct fetch *fetch;
    struct endpoint endpoint;
    struct connection *connection;
    const char *backup_id; /* of CLUSTER BACKUP; NULL for SYNC */
    const char *name, *path;
    int fd;
    int64_t size; /* -1 until it is known */
    int64_t requested, written, flushed;
    int64_t shown_ms;
    bool is_shown;
};

/* --- Errors and waiting ----------------------------------------------------------------------- */

/* These return false. The first error is the cause of the later ones. */
static bool set_error(struct fetch *fetch, enum failure failure, const char *error) {
    if (fetch->error != NULL) return false;
    fetch->failure = failure;
    fetch->error = error;
    return false;
}

static bool node_failed(struct transfer *transfer, enum failure failure, const char *error) {
    const char *node = remote_name(&(struct remote){transfer->endpoint});
    return set_error(transfer->fetch, failure, formatted("%s: %s", node, error));
}

static bool write_failed(struct transfer *transfer) {
    return set_error(transfer->fetch, FAILURE_NONE,
                     formatted("cannot write %s: %s", transfer->path, strerror(errno)));
}

bool fetch_tick(struct fetch *fetch) {
    if (connection_now_ms() - fetch->tick_ms < TICK_MS) return true;
    fetch->tick_ms = connection_now_ms();
    utimensat(AT_FDCWD, fetch->folder, NULL, 0); /* so that no other run takes it for abandoned */
    if (fetch->request->keep_alive == NULL || fetch->request->keep_alive()) return true;
    return set_error(fetch, FAILURE_NONE, "the backup was cancelled");
}

/* One line that changes, and only on a terminal. */
static void show_progress(struct transfer *transfer) {
    if (connection_now_ms() - transfer->shown_ms < TICK_MS) return;
    transfer->shown_ms = connection_now_ms();
    if (!isatty(STDERR_FILENO)) return;
    if (transfer->written == 0)
        fprintf(stderr, "\rWaiting for the snapshot");
    else
        fprintf(stderr, "\r%s: %lld", transfer->name, (long long)transfer->written / 1000000);
    if (transfer->written > 0 && transfer->size > 0)
        fprintf(stderr, " of %lld", (long long)transfer->size / 1000000);
    fprintf(stderr, "%s\033[K", transfer->written > 0 ? " MB" : "");
    transfer->is_shown = true;
}

static bool may_go_on(struct transfer *transfer) {
    struct connection *connection = transfer->connection;
    if (connection_failure(connection) != FAILURE_NONE)
        return node_failed(transfer, connection_failure(connection), connection_error(connection));
    show_progress(transfer);
    return fetch_tick(transfer->fetch);
}

/* NULL on failure, or if nothing has arrived by the deadline. */
static const redisReply *receive_by(struct transfer *transfer, int64_t deadline_ms) {
    const redisReply *reply;
    while ((reply = connection_take(transfer->connection)) == NULL && may_go_on(transfer) &&
           connection_now_ms() < deadline_ms)
        connection_poll(&transfer->connection, 1, TICK_MS);
    return reply;
}

static bool has_type(struct transfer *transfer, const redisReply *reply, int type) {
    if (reply == NULL || reply->type == type) return reply != NULL;
    if (reply->type != REDIS_REPLY_ERROR)
        return node_failed(transfer, FAILURE_FOREIGN, "unexpected reply");
    return node_failed(transfer, failure_of_error_reply(bytes_of_text(reply->str)), reply->str);
}

static bool connect_to(struct transfer *transfer, struct fetch *fetch, struct endpoint endpoint) {
    *transfer = (struct transfer){.fetch = fetch,
                                  .endpoint = endpoint,
                                  .connection = connection_open(&endpoint, CONNECT_TIMEOUT_MS),
                                  .size = -1,
                                  .shown_ms = connection_now_ms()};
    if (!connection_establish(transfer->connection)) return may_go_on(transfer);
    connection_set_timeout(transfer->connection, SILENCE_MS);
    return true;
}

static void disconnect(struct transfer *transfer) {
    if (transfer->is_shown) fputs("\r\033[K", stderr);
    connection_close(transfer->connection);
}

/* --- A file ----------------------------------------------------------------------------------- */

static bool read_stream(struct transfer *transfer, size_t capacity, struct bytes *piece) {
    static char data[STREAM_BYTES];
    *piece = bytes_of(data, 0);
    while (piece->size == 0 && may_go_on(transfer))
        piece->size = connection_read(transfer->connection, data,
                                      capacity < sizeof(data) ? capacity : sizeof(data), TICK_MS);
    return piece->size > 0;
}

/* A short reply ends the file. */
static bool read_reply(struct transfer *transfer, struct bytes *piece) {
    while (transfer->requested < transfer->written + PIECES_IN_FLIGHT * PIECE_BYTES) {
        char offset[24], count[24];
        snprintf(offset, sizeof(offset), "%lld", (long long)transfer->requested);
        snprintf(count, sizeof(count), "%d", PIECE_BYTES);
        connection_send_words(transfer->connection, WORDS("CLUSTER", "BACKUP", "READ",
                                                          transfer->backup_id, offset, count));
        transfer->requested += PIECE_BYTES;
    }
    const redisReply *reply = receive_by(transfer, INT64_MAX);
    if (!has_type(transfer, reply, REDIS_REPLY_STRING)) return false;
    *piece = bytes_of(reply->str, reply->len);
    if (piece->size < PIECE_BYTES) transfer->size = transfer->written + (int64_t)piece->size;
    return piece->size > 0;
}

/* The disk writes while the rest arrives, so the final sync is short. */
static bool write_piece(struct transfer *transfer, struct bytes piece) {
    for (ssize_t size; piece.size > 0; piece = bytes_slice(piece, (size_t)size, SIZE_MAX)) {
        if ((size = write(transfer->fd, piece.data, piece.size)) < 0) return write_failed(transfer);
        transfer->written += size;
    }
    int64_t dirty = (transfer->written - transfer->flushed) / WRITE_BACK_BYTES * WRITE_BACK_BYTES;
    if (dirty > 0) sync_file_range(transfer->fd, transfer->flushed, dirty, SYNC_FILE_RANGE_WRITE);
    transfer->flushed += dirty;
    return true;
}

static bool pass_piece(void *context, struct bytes *piece) {
    struct transfer *transfer = context;
    if (transfer->written == transfer->size) return false;
    bool has_piece =
        transfer->backup_id != NULL
            ? read_reply(transfer, piece)
            : read_stream(transfer, (size_t)(transfer->size - transfer->written), piece);
    return has_piece && write_piece(transfer, *piece);
}

static bool accept_head(struct transfer *transfer, const struct dump_head *head) {
    struct fetch *fetch = transfer->fetch;
    if (!head->has_state)
        return node_failed(transfer, FAILURE_PERMISSION,
                           "NOPERM without the permission for 'acl|list', the backup would lack "
                           "the users and settings");
    if (!fetch->has_shards && fetch->id != NULL && strcmp(fetch->id, head->id) != 0)
        return node_failed(transfer, FAILURE_FOREIGN, "this is a node of another cluster");
    if (!fetch->has_shards) fetch->id = formatted("%s", head->id);
    backup_list_members(head, &fetch->route, fetch->nodes);
    return true;
}

static bool save_file(struct transfer *transfer, const char *name) {
    struct fetch *fetch = transfer->fetch;
    struct dump_scan scan = {.read = pass_piece, .context = transfer};
    transfer->name = name;
    transfer->path = formatted("%s/%s", fetch->folder, name);
    transfer->fd = open(transfer->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (transfer->fd < 0) return write_failed(transfer);
    if (dump_scan_head(&scan) && accept_head(transfer, &scan.head) && dump_scan_rest(&scan) &&
        fsync(transfer->fd) != 0)
        write_failed(transfer);
    if (close(transfer->fd) != 0) write_failed(transfer);
    if (fetch->error != NULL) return false;
    const char *problem = backup_contents_add(&fetch->contents, &scan, &fetch->route);
    return problem == NULL ||
           node_failed(transfer, FAILURE_REFUSED, formatted("its %s %s", name, problem));
}

static void set_name(struct fetch *fetch, int64_t time_ms, const char *id) {
    char text[32] = "";
    struct tm time;
    if (gmtime_r(&(time_t){time_ms / 1000}, &time) != NULL)
        strftime(text, sizeof(text), "%Y%m%dT%H%M%SZ", &time);
    fetch->time_ms = time_ms;
    fetch->name = formatted("backup-%s-%s", text, id);
}

/* --- One group -------------------------------------------------------------------------------- */

/* The node sends empty lines until its snapshot is ready, and then the size or an error. */
static bool read_size(struct transfer *transfer) {
    char text[ERROR_TEXT_SIZE] = "";
    size_t size = 0;
    for (struct bytes byte; size < sizeof(text) - 1;) {
        if (!read_stream(transfer, 1, &byte)) return false;
        if (byte.data[0] == '\n' && size > 0) break;
        if (byte.data[0] != '\n' && byte.data[0] != '\r') text[size++] = byte.data[0];
    }
    struct bytes line = bytes_of(text, size);
    if (text_skip(&line, "-")) return node_failed(transfer, failure_of_error_reply(line), text + 1);
    if (text_skip(&line, "$")) transfer->size = text_number(line);
    return transfer->size >= 0 || node_failed(transfer, FAILURE_FOREIGN, "unexpected reply");
}

/* The ID begins with the milliseconds, to order the backups of one second. */
static bool fetch_group(struct transfer *transfer) {
    struct timespec now;
    uint32_t random = 0;
    clock_gettime(CLOCK_REALTIME, &now);
    if (getrandom(&random, sizeof(random), 0) < 0) random = (uint32_t)now.tv_nsec;
    int ms = (int)(now.tv_nsec / 1000000);
    set_name(transfer->fetch, (int64_t)now.tv_sec * 1000 + ms, formatted("%03d-%08x", ms, random));
    connection_set_timeout(transfer->connection, SILENCE_MS);
    connection_send_words(transfer->connection, WORDS("REPLCONF", "rdb-only", "1"));
    if (!has_type(transfer, receive_by(transfer, INT64_MAX), REDIS_REPLY_STATUS)) return false;
    connection_send_words(transfer->connection, WORDS("SYNC"));
    bool is_saved = read_size(transfer) && save_file(transfer, "dump.rdb");
    transfer->fetch->was_interrupted =
        transfer->written > 0 || connection_failure(transfer->connection) != FAILURE_NONE;
    return is_saved;
}

/* --- Shards ----------------------------------------------------------------------------------- */

/* A field that is absent, or has another type, reads as empty or 0. */
static const redisReply *field(const redisReply *map, const char *name, int type) {
    static char empty[1];
    static const redisReply absent = {.str = empty};
    for (size_t i = 0; i + 1 < map->elements; i += 2)
        if (text_is(bytes_of(map->element[i]->str, map->element[i]->len), name) &&
            map->element[i + 1]->type == type)
            return map->element[i + 1];
    return &absent;
}

static const char *text_of(const redisReply *map, const char *name) {
    return field(map, name, REDIS_REPLY_STRING)->str;
}

static bool take_address(struct bytes *list, struct address *address) {
    for (struct bytes word; text_split(list, ' ', &word);)
        if (backup_parse_node(address, word)) return true;
    return false;
}

/* Returns whether there is no use in trying another node. `is_listed`: the node has the file, so
 * its error is the one to report. */
static bool try_node(struct fetch *fetch, struct endpoint endpoint, const char *id,
                     bool is_listed) {
    const char *earlier = fetch->error;
    enum failure failure = fetch->failure;
    struct transfer transfer;
    fetch->error = NULL;
    if (connect_to(&transfer, fetch, endpoint)) {
        transfer.backup_id = id;
        save_file(&transfer, formatted("shard-%zu.rdb", fetch->contents.file_count));
    }
    disconnect(&transfer);
    if (fetch->error == NULL || fetch->failure == FAILURE_NONE) return true;
    if (!is_listed && earlier != NULL) {
        fetch->error = earlier;
        fetch->failure = failure;
    }
    return false;
}

/* A password that was meant for a socket does not go over the network. */
static bool try_listed_nodes(struct fetch *fetch, struct bytes nodes, const char *id) {
    for (struct address address; take_address(&nodes, &address);) {
        struct endpoint endpoint = fetch->route.socket != NULL
                                       ? (struct endpoint){address}
                                       : target_endpoint(fetch->request->target, &address);
        if (try_node(fetch, endpoint, id, true)) return true;
    }
    return false;
}

/* READ returns the file of the node's own shard. If there is only one, the first node can deliver
 * it too, although no announced address may lead there. Behind a socket, it may be the only node
 * that admits us, so it gets time to finish its snapshot. */
static void fetch_only_shard(struct fetch *fetch, struct endpoint first, struct bytes nodes,
                             const char *id) {
    bool is_done = (first.socket != NULL && try_node(fetch, first, id, false)) ||
                   try_listed_nodes(fetch, nodes, id);
    int64_t deadline_ms = connection_now_ms() + (first.socket != NULL ? OWN_FILE_PATIENCE_MS : 0);
    while (!is_done && !try_node(fetch, first, id, false) && request_pause(deadline_ms))
        continue;
}

static bool fetch_shards(struct transfer *transfer, const redisReply *reply) {
    struct fetch *fetch = transfer->fetch;
    const redisReply *shards = field(reply, "shards", REDIS_REPLY_ARRAY);
    const char *id = text_of(reply, "id");
    fetch->has_shards = fetch->was_interrupted = true;
    set_name(fetch, field(reply, "time", REDIS_REPLY_INTEGER)->integer, id);
    for (size_t i = 0; i < shards->elements; i++) {
        const redisReply *shard = shards->element[i];
        buffer_append_format(&fetch->manifest, "shard-%zu.rdb %s %s\n", i, text_of(shard, "shard"),
                             text_of(shard, "slots"));
        struct bytes nodes = bytes_of_text(text_of(shard, "nodes"));
        for (struct address node; fetch->route.socket == NULL && take_address(&nodes, &node);)
            buffer_append(fetch->nodes, &node, sizeof(node));
    }
    if (fnmatch(BACKUP_NAME_PATTERN, fetch->name, FNM_PATHNAME) != 0 || shards->elements == 0)
        return node_failed(transfer, FAILURE_FOREIGN, "unexpected reply");
    if (transfer->is_shown) fputs("\r\033[K", stderr);
    progress("Backup %s of %zu shards held writes for %lld ms", id, shards->elements,
             field(reply, "pause_ms", REDIS_REPLY_INTEGER)->integer);
    for (size_t i = 0; i < shards->elements; i++) {
        struct bytes nodes = bytes_of_text(text_of(shards->element[i], "nodes"));
        if (shards->elements == 1)
            fetch_only_shard(fetch, transfer->endpoint, nodes, id);
        else
            try_listed_nodes(fetch, nodes, id);
        if (fetch->contents.file_count == i)
            return node_failed(transfer, FAILURE_REFUSED, "it names no node for a shard's file");
    }
    return true;
}

/* Any user may send HELLO. A refusal, as at maxclients, is a sign of life too. */
static bool is_hung(const struct endpoint *endpoint) {
    struct connection *connection = connection_open(endpoint, SILENCE_MS);
    connection_call(connection, SILENCE_MS, WORDS("HELLO"));
    enum failure failure = connection_failure(connection);
    connection_close(connection);
    return failure == FAILURE_TIMEOUT;
}

/* The node sends nothing until all shards have a snapshot, which may take any time. */
static const redisReply *request_backup(struct transfer *transfer) {
    connection_set_timeout(transfer->connection, INT_MAX);
    connection_send_words(transfer->connection, WORDS("CLUSTER", "BACKUP"));
    for (bool has_waited = false;; has_waited = true) {
        const redisReply *reply = receive_by(transfer, connection_now_ms() + PROBE_INTERVAL_MS);
        if (reply == NULL && transfer->fetch->error == NULL && is_hung(&transfer->endpoint))
            node_failed(transfer, FAILURE_TIMEOUT, "the node has stopped responding");
        transfer->fetch->was_interrupted = has_waited && reply == NULL;
        if (reply != NULL || transfer->fetch->error != NULL) return reply;
    }
}

bool fetch_files(struct fetch *fetch) {
    struct endpoint endpoint = target_endpoint(fetch->request->target, &fetch->route.address);
    struct transfer transfer;
    fetch->tick_ms = connection_now_ms();
    const redisReply *reply =
        connect_to(&transfer, fetch, endpoint) ? request_backup(&transfer) : NULL;
    bool is_done =
        reply != NULL && reply->type == REDIS_REPLY_ERROR &&
                strstr(reply->str, "cluster support disabled") != NULL
            ? fetch_group(&transfer)
            : has_type(&transfer, reply, REDIS_REPLY_ARRAY) && fetch_shards(&transfer, reply);
    disconnect(&transfer);
    return is_done;
}

void fetch_clear(struct fetch *fetch) {
    backup_contents_clear(&fetch->contents);
    buffer_clear(&fetch->manifest);
}
