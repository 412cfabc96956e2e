/* source_info.c: see source_info.h. */
#include "src/server/monitor/source_info.h"

#include <inttypes.h>

#include "src/server/replication/source.h"

/* -1 for a time that never was. */
static int64_t seconds_since(const struct server *server, int64_t log_ms) {
    if (log_ms == 0) return -1;
    int64_t now_ms = replica_log_ms(server->replica);
    return now_ms > log_ms ? (now_ms - log_ms) / 1000 : 0;
}

static void print_sync(const struct server *server, const struct source_state *source,
                       struct buffer *out) {
    uint64_t total = source->total_bytes, loaded = source->loaded_bytes;
    buffer_append_format(out,
                         "master_sync_total_bytes:%" PRIu64 "\r\nmaster_sync_read_bytes:%" PRIu64
                         "\r\nmaster_sync_left_bytes:%" PRIu64 "\r\nmaster_sync_perc:%.2f\r\n"
                         "master_sync_last_io_seconds_ago:%" PRId64 "\r\n",
                         total, loaded, total > loaded ? total - loaded : 0,
                         total == 0 ? 0.0 : 100.0 * (double)loaded / (double)total,
                         seconds_since(server, source->heard_ms));
}

void source_info_print(const struct server *server, struct buffer *out) {
    const struct source_state *source = server_source(server);
    bool is_up = source_link_is_currently_up(server->replica);
    bool is_loading = source->phase == SOURCE_LOADING;
    buffer_append_format(out,
                         "role:slave\r\nmaster_host:%s\r\nmaster_port:%u\r\n"
                         "master_link_status:%s\r\nmaster_last_io_seconds_ago:%" PRId64 "\r\n"
                         "master_sync_in_progress:%d\r\nslave_read_repl_offset:%" PRIu64 "\r\n"
                         "slave_repl_offset:%" PRIu64 "\r\n",
                         source->host, source->port, is_up ? "up" : "down",
                         is_up ? seconds_since(server, source->heard_ms) : -1, is_loading,
                         source->offset, source->offset);
    if (is_loading) print_sync(server, source, out);
    int64_t down_ms = source_link_is_up(source) ? source->heard_ms : source->down_ms;
    if (!is_up)
        buffer_append_format(out, "master_link_down_since_seconds:%" PRId64 "\r\n",
                             seconds_since(server, down_ms));
    /* A Sentinel never promotes a replica of priority 0. */
    bool is_announced = CONFIG_IS_ON(&server->config, REPLICA_ANNOUNCED);
    int64_t priority = is_announced && source->phase == SOURCE_STREAMING
                           ? CONFIG_NUMBER(&server->config, REPLICA_PRIORITY)
                           : 0;
    buffer_append_format(out,
                         "slave_priority:%" PRId64 "\r\nslave_read_only:1\r\n"
                         "replica_announced:%d\r\nconnected_slaves:0\r\n",
                         priority, is_announced);
}

void source_info_reply_role(const struct server *server, struct reply *reply) {
    const struct source_state *source = server_source(server);
    bool is_up = source_link_is_currently_up(server->replica);
    const char *state = is_up ? "connected" : "connect";
    reply_array(reply, 5);
    reply_bulk_text(reply, "slave");
    reply_bulk_text(reply, source->host);
    reply_integer(reply, source->port);
    reply_bulk_text(reply, source->phase == SOURCE_LOADING ? "sync" : state);
    reply_integer(reply, is_up ? (int64_t)source->offset : -1);
}
