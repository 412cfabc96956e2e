/* psync.c: see psync.h. */
#include "src/server/psync/psync.h"

#include "base/memory.h"
#include "base/printable.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/halt_status.h"
#include "src/server/client/appearance.h"
#include "src/server/persistence/saver.h"
#include "src/server/psync/handover.h"
#include "src/server/psync/link.h"
#include "src/server/state/process_memory.h"
#include "storages/core/structures/pause.h"
#include "storages/core/structures/source_state.h"

enum { OFFSET_SAMPLES = 256, RENEW_AGAIN_US = 200 * 1000 };

struct offset_sample {
    uint64_t index, offset;
};

struct psync {
    struct own_command renewal;
    uint64_t renewed_us;
    struct own_command getack;
    bool wants_getack;
    uint64_t leaderless_us; /* since when this node has had no leader; 0: it has one */

    struct offset_sample samples[OFFSET_SAMPLES]; /* a ring, of the stream `sampled_id` */
    uint64_t sample_count;
    char sampled_id[EFFECTS_ID_SIZE + 1];
};

void psync_open(struct server *server) {
    server->psync = memory_allocate_zeroed(sizeof(*server->psync));
    server->psync_links = memory_allocate_zeroed(sizeof(*server->psync_links));
    fork_guard_init(&server->psync_links->fork_guard, &server->config);
    server->handover = handover_create(server);
}

void psync_close(struct server *server, bool is_clean) {
    if (server->psync == NULL) return;
    struct psync_links *links = server->psync_links;
    CHECK(links->first == NULL);
    fork_guard_close(&links->fork_guard, is_clean);
    own_command_cancel(&links->fork_guard.command);
    own_command_cancel(&server->psync->renewal);
    own_command_cancel(&server->psync->getack);
    handover_destroy(server->handover);
    memory_release(links);
    memory_release(server->psync);
}

static const struct effects_state *effects_of(const struct server *server) {
    return storages_effects_state(replica_storages(server->replica));
}

/* --- WAIT ------------------------------------------------------------------------------------- */

uint64_t psync_stream_offset(const struct server *server) {
    return effects_of(server)->offset;
}

void psync_request_acknowledgements(struct server *server) {
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next)
        server->psync->wants_getack |= link->state == LINK_ONLINE && link->request.is_psync;
}

uint32_t psync_count_acknowledged(const struct server *server, uint64_t offset) {
    uint32_t count = 0;
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next)
        count +=
            link_is_listed(link) && link->has_acknowledged && link->acknowledged_offset >= offset;
    return count;
}

uint32_t psync_count_current(const struct server *server, uint64_t lag_s) {
    uint64_t now_us = clock_us();
    uint32_t count = 0;
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next)
        count += link_is_listed(link) && link->state == LINK_ONLINE &&
                 (now_us - link->acknowledged_us) / 1000000 <= lag_s;
    return count;
}

/* One GETACK serves all waiting clients. During a pause the offset must stay still for FAILOVER,
 * and the periodic ACKs have to do. */
static void send_getack(struct server *server) {
    struct psync *psync = server->psync;
    if (psync->getack.is_open && own_command_poll(&psync->getack) == OWN_COMMAND_RUNNING) return;
    if (psync->wants_getack &&
        storages_pause(replica_storages(server->replica))->mode == PAUSE_NONE)
        own_command_send(server, &psync->getack, "RAFT EFFECTS GETACK");
    psync->wants_getack = false;
}

/* --- each iteration --------------------------------------------------------------------------- */

/* Returns true if it has released memory, for which a link may be waiting. */
static bool tend_copy(struct server *server) {
    struct psync_links *links = server->psync_links;
    if (links->transfer_count == 0) links->uses_copy = !saver_release_copy(server->saver);
    uint64_t before = server->copy_bytes;
    server->copy_bytes = saver_copy_bytes(server->saver);
    if (server->copy_bytes != before) process_memory_measure(server);
    return server->copy_bytes < before;
}

bool psync_tend(struct server *server) {
    struct psync_links *links = server->psync_links;
    bool has_more = false;
    if (UNLIKELY(links->fork_guard.needs_new_id))
        has_more = fork_guard_tend(&links->fork_guard, server, clock_us());
    if (UNLIKELY(server->psync->wants_getack || server->psync->getack.is_open)) send_getack(server);
    if (UNLIKELY(links->first != NULL)) {
        uint64_t now_us = clock_us();
        for (struct psync_link *link = links->first; link != NULL; link = link->next)
            has_more |= link_tend(link, now_us);
    }
    if (UNLIKELY(links->uses_copy)) has_more |= tend_copy(server);
    return handover_tend(server->handover) || has_more;
}

/* --- cron ------------------------------------------------------------------------------------- */

/* NULL, or why this node's stream has stopped growing. Its replicas must not look connected then.
 */
static const char *why_stalled(struct server *server, uint64_t now_us) {
    struct psync *psync = server->psync;
    if (replica_serves(server->replica))
        psync->leaderless_us = 0;
    else if (psync->leaderless_us == 0)
        psync->leaderless_us = now_us;
    if (replica_is_removed(server->replica)) return "this node was removed from its cluster";
    if (replica_rolls_back(server->replica)) return NULL;
    if (replica_is_unloaded(server->replica)) return "this node is loading a snapshot";
    if (replica_is_sidelined(server->replica))
        return replica_lacks_space(server->replica) ? "this node's disk is full"
                                                    : "this node's disk is stalled";
    if (replica_state(server->replica) != REPLICA_RUNNING || replica_is_halted(server->replica))
        return "this node has stopped applying the Raft log";
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    bool is_partitioned = psync->leaderless_us != 0 && now_us - psync->leaderless_us >= limit_us;
    return is_partitioned ? "this node has no leader" : NULL;
}

static void renew_effects(struct server *server, uint64_t now_us) {
    struct psync *psync = server->psync;
    if (psync->renewal.is_open || now_us - psync->renewed_us < RENEW_AGAIN_US ||
        source_is_followed(storages_source(replica_storages(server->replica))) ||
        !resync_needs_renewal(effects_of(server), CONFIG_NUMBER(&server->config, REPL_BACKLOG_TTL),
                              CONFIG_NUMBER(&server->config, REPL_PING_REPLICA_PERIOD),
                              replica_log_ms(server->replica)))
        return;
    psync->renewed_us = now_us;
    link_enable_effects(server, &psync->renewal);
}

static void sample_offset(struct server *server) {
    struct psync *psync = server->psync;
    const struct effects_state *effects = effects_of(server);
    if (!effects->is_on) return;
    if (strcmp(psync->sampled_id, effects->id) != 0) psync->sample_count = 0;
    memcpy(psync->sampled_id, effects->id, sizeof(psync->sampled_id));
    uint64_t last = (psync->sample_count + OFFSET_SAMPLES - 1) % OFFSET_SAMPLES;
    if (psync->sample_count > 0 && psync->samples[last].offset == effects->offset) return;
    psync->samples[psync->sample_count++ % OFFSET_SAMPLES] =
        (struct offset_sample){replica_applied_index(server->replica), effects->offset};
}

void psync_cron(struct server *server) {
    struct psync *psync = server->psync;
    uint64_t now_us = clock_us();
    effects_set_backlog_size(storages_effects(replica_storages(server->replica)),
                             (uint64_t)CONFIG_NUMBER(&server->config, REPL_BACKLOG_SIZE));
    sample_offset(server);
    if (psync->renewal.is_open) (void)own_command_poll(&psync->renewal);

    const char *stall = why_stalled(server, now_us);
    bool has_stream = false;
    for (struct psync_link *link = server->psync_links->first; link != NULL; link = link->next) {
        /* An open file can still be sent to a client that wants nothing else. */
        bool needs_node = link->cursor != NULL || link->state < LINK_OPENING;
        if (!link_is_listed(link) || !needs_node) continue;
        if (stall != NULL)
            link_fail(link, "%s", stall);
        else if (appearance_hides_shards(server, link->client))
            link_fail(link, "it uses a standalone port, and would get the keys of only one shard");
        if (link->cursor == NULL) continue;
        backlog_cursor_set_lag_max(link->cursor, link_lag_max(server));
        has_stream = true;
    }
    if (has_stream) renew_effects(server, now_us);
}

/* --- INFO and ROLE ---------------------------------------------------------------------------- */

uint64_t psync_offset_at(const struct server *server, uint64_t index) {
    const struct psync *psync = server->psync;
    const struct effects_state *effects = effects_of(server);
    const struct source_state *source = storages_source(replica_storages(server->replica));
    if (!effects->is_on) return source_is_followed(source) ? source->offset : index;
    if (index >= replica_applied_index(server->replica)) return effects->offset;
    uint64_t count = strcmp(psync->sampled_id, effects->id) == 0 ? psync->sample_count : 0;
    for (uint64_t age = 1; age <= count && age <= OFFSET_SAMPLES; age++) {
        const struct offset_sample *sample = &psync->samples[(count - age) % OFFSET_SAMPLES];
        if (sample->index <= index) return sample->offset;
    }
    return 0;
}

uint32_t psync_replica_count(const struct server *server) {
    uint32_t count = 0;
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next)
        count += link_is_listed(link);
    return count;
}

void psync_print_replicas(const struct server *server, uint32_t first, struct buffer *out) {
    uint64_t now_us = clock_us();
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next) {
        if (!link_is_listed(link)) continue;
        uint64_t lag_s =
            link->state == LINK_ONLINE ? (now_us - link->acknowledged_us) / 1000000 : 0;
        buffer_append_format(out, "slave%u:ip=%s,port=%u,state=%s,offset=%llu,lag=%llu\r\n",
                             first++, link->replconf.host, link->replconf.port,
                             link_state_name(link), (unsigned long long)link->acknowledged_offset,
                             (unsigned long long)lag_s);
    }
}

uint32_t psync_reply_replicas(const struct server *server, struct reply *reply) {
    uint32_t count = 0;
    for (const struct psync_link *link = server->psync_links->first; link != NULL;
         link = link->next) {
        if (!link_is_listed(link) || link->state != LINK_ONLINE) continue;
        reply_array(reply, 3);
        reply_bulk_text(reply, link->replconf.host);
        reply_bulk_integer(reply, link->replconf.port);
        reply_bulk_integer(reply, (int64_t)link->acknowledged_offset);
        count++;
    }
    return count;
}

void psync_print_last_failure(const struct server *server, struct buffer *out) {
    const struct link_failure *last = &server->psync_links->last_failure;
    if (last->reason[0] == '\0') return;
    buffer_append_format(out, "%s:%u ", last->host, last->port);
    printable_append(out, bytes_of_text(last->reason));
}
