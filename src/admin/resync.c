/* resync.c: see resync.h. */
#include "src/admin/resync.h"

#include "src/admin/terminal.h"

/* The statistics include the calls of scripts. */
static bool has_run_vadd(struct remote *redis) {
    const redisReply *reply = remote_call(redis, WORDS("INFO", "commandstats"));
    if (reply == NULL) fail(remote_advice(redis), "%s: %s", remote_name(redis), redis->error);
    return text_contains(bytes_of(reply->str, reply->len), "cmdstat_VADD:");
}

/* Also true if the node cannot tell. */
static bool has_vector_set(struct remote *node, const char *database) {
    if (remote_call(node, WORDS("SELECT", database)) == NULL) return true;
    const char *cursor = "0";
    do {
        const redisReply *reply =
            remote_call(node, WORDS("SCAN", cursor, "COUNT", "10000", "TYPE", "vectorset"));
        if (reply == NULL || reply->elements != 2 || reply->element[1]->elements > 0) return true;
        cursor = formatted("%.*s", (int)reply->element[0]->len, reply->element[0]->str);
    } while (strcmp(cursor, "0") != 0);
    return false;
}

/* CONFIG RESETSTAT, a restart or a failover hides a VADD from the statistics, but not its key. */
enum resync resync_plan(const struct invocation *invocation, struct move *move) {
    if (invocation_option(invocation, "--skip-resync") != NULL) return RESYNC_SKIPPED;
    if (has_run_vadd(&move->redis)) return RESYNC_NEEDED;
    if (!text_contains(move->redis.info, "name=vectorset,")) return RESYNC_NEEDLESS;
    for (struct bytes rest = move->node->info, line, name; text_split(&rest, '\n', &line);)
        if (text_split(&line, ':', &name) && text_skip(&name, "db") && text_number(name) >= 0 &&
            has_vector_set(move->node, formatted("%.*s", SPAN(name))))
            return RESYNC_NEEDED;
    return RESYNC_NEEDLESS;
}

const char *resync_describe(struct move *move) {
    const char *delay = remote_setting(&move->redis, "repl-diskless-sync-delay") ?: "";
    return formatted("Redis 8.8 does not replicate a VADD that replaces an element. Unless you add "
                     "--skip-resync, the cluster deletes its copy and takes another full sync, "
                     "during which Redis refuses writes for about %lld s",
                     (long long)copy_sync_seconds(move->redis.info, bytes_of_text(delay)));
}

void resync_run(struct move *move, enum resync plan) {
    struct remote *redis = &move->redis;
    if (plan == RESYNC_NEEDLESS && has_run_vadd(redis))
        fail("repeat the command", "%s has just begun to run VADD", remote_name(redis));
    if (plan != RESYNC_NEEDED) return;
    /* With DISCARD, the cluster would also accept a Redis that has lost its data. */
    const char *run = formatted("%.*s", SPAN(text_field(redis->info, "run_id")));
    const struct address *source = &redis->endpoint.address;
    if (move_await_copy(move, 0) == COPY_NONE) return;
    progress("Copying the data of %s again", remote_name(redis));
    if (remote_call(move->node, WORDS("REPLICAOF", source->host, formatted("%u", source->port),
                                      "DISCARD")) == NULL)
        fail(request_advice(), "REPLICAOF failed: %s", move->node->error);
    move_await_copy(move, 0);
    if (!remote_refresh(redis) || !text_is(text_field(redis->info, "run_id"), run))
        fail("check its data, and repeat the command",
             "%s has stopped or restarted during the sync", remote_name(redis));
}
