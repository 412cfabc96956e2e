/* requests.c: the leader's contact with gateways. It opens their origins, sends their results, and
 * notices when they fall silent. */
#include "src/replica/consensus/fullest_member.h"
#include "src/replica/remote/listening.h"
#include "storages/core/keyspace/waiters.h"

enum {
    SILENT_HELLOS = 3, /* that are missed before an origin's blocked clients are skipped */
    /* Followers keep acknowledged results until there are this many, or for this long. */
    UNLOGGED_BYTES = 256 << 10,
    UNLOGGED_US = 5 * 1000 * 1000,
    WAITING_POLL_US = 2000,
};

static struct remote_origin *led_origin(struct replica *replica, const struct origin *open) {
    struct remote_origin *origin = results_origin(replica, open);
    if (origin->term == replica->leading_term) return origin;
    origin->term = replica->leading_term;
    origin->logged = open->last; /* All entries of earlier terms are applied. */
    origin->heard_us = origin->acknowledged_us = replica->now.now_us;
    origin->echo_us = origin->held_us = origin->barrier = origin->barrier_echo_us = 0;
    origin->is_heard = origin->owes_status = origin->is_closing = false;
    origin->was_throttled = origin->has_turn = false;
    results_rewind(origin);
    return origin;
}

/* --- statuses --------------------------------------------------------------------------------- */

static void count_copies(const struct replica *replica, struct remote_status *status) {
    uint32_t voters = members_voters(raft_members(replica->raft));
    uint32_t own = 1u << replica->config.raft.id, syncing = replica_syncing_peers(replica) & ~own;
    if (journal_is_synced(replica->journal)) syncing |= own;
    int majority = __builtin_popcount(voters) / 2 + 1;
    int unsynced = __builtin_popcount(voters & ~syncing);
    status->copies = (uint8_t)majority;
    status->synced_copies = (uint8_t)(majority > unsynced ? majority - unsynced : 0);
}

static void send_status(struct replica *replica, const struct remote_peer *to,
                        struct remote_status *status) {
    status->term = replica->leading_term;
    count_copies(replica, status);
    if (replica_write_refusal(replica) != NULL) status->flags |= STATUS_FULL;
    if (replica_obstacle(replica) == OBSTACLE_STALLED) status->flags |= STATUS_STALLED;
    if (replica->now.now_us < replica->free_memory.lacks_room_until_us)
        status->flags |= STATUS_NO_ROOM;
    if (replica_is_current_leader(replica)) status->flags |= STATUS_CURRENT;
    if (status->through != replica->applied_index) status->flags &= (uint8_t)~STATUS_CURRENT;
    struct remote_message message = remote_begin_message(replica, to);
    remote_status_put(status, message.out);
    message.tail = status->blocks;
    remote_end_message(replica, message);
}

static void answer_without_origin(struct replica *replica, const struct remote_peer *to,
                                  const struct remote_request *request, uint8_t flags) {
    struct remote_status status = {
        .nonce = request->nonce, .flags = flags, .echo_us = request->sent_us};
    send_status(replica, to, &status);
}

/* Returns true if more results may be ready to follow. */
static bool send_results(struct replica *replica, const struct origin *open,
                         struct remote_origin *origin, uint8_t flags) {
    struct remote_status status = {.nonce = open->nonce,
                                   .flags = flags,
                                   .origin = origin->id,
                                   .logged = origin->logged,
                                   .echo_us = origin->echo_us,
                                   .rewinds = origin->rewinds};
    if ((flags & STATUS_CURRENT) != 0) status.echo_us = origin->barrier_echo_us;
    origin->owes_status = false;
    if (origin->received < origin->lost_through) {
        status.flags |= STATUS_LOST;
        status.through = origin->lost_through;
    } else {
        status.blocks = results_take_unsent(replica, origin, &status);
    }
    send_status(replica, &origin->peer, &status);
    return status.blocks.size > 0 && results_have_unsent(origin);
}

/* --- requests --------------------------------------------------------------------------------- */

static void note_request(struct replica *replica, struct remote_origin *origin,
                         const struct remote_peer *from, const struct remote_request *request) {
    bool is_first = !origin->is_heard;
    origin->is_heard = true;
    origin->heard_us = replica->now.now_us;
    origin->peer = *from;
    origin->room_class = request->flags >> REQUEST_ROOM_SHIFT;
    if (request->sent_us > origin->echo_us) origin->echo_us = request->sent_us;
    origin->unlogged_bytes += results_acknowledge(replica, origin, request->received);
    if (is_first || request->rewinds > origin->rewinds) {
        origin->rewinds = request->rewinds;
        results_rewind(origin);
    }
    origin->owes_status |= is_first || request->type == REMOTE_HELLO;
    replica->remote->has_news = true;
}

static void open_origin(struct replica *replica, const struct remote_peer *from,
                        const struct remote_request *request) {
    struct remote *remote = remote_of(replica);
    for (struct waiting_request *waiting = remote->openings; waiting != NULL;
         waiting = waiting->next)
        if (waiting->request.nonce == request->nonce) return;
    struct remote_request hello = *request;
    hello.records = (struct bytes){0};
    if (waiting_add(replica, &remote->openings, from, &hello) != NULL)
        remote_propose_open(replica, request->nonce);
}

/* Whether the gateway has seen more than this log has. Either this node no longer leads, or the end
 * of the log is lost, as after a power failure of a single node that does not sync every write. */
static bool is_ahead_of_log(const struct replica *replica, const struct origin *open,
                            const struct remote_request *request) {
    return open == NULL || request->received > replica->applied_index ||
           request->awaited > open->last + 1;
}

static void doubt_origin(struct replica *replica, const struct remote_peer *from,
                         const struct remote_request *request) {
    struct remote_request hello = *request;
    hello.records = (struct bytes){0};
    struct waiting_request *waiting =
        waiting_add(replica, &remote_of(replica)->doubts, from, &hello);
    if (waiting != NULL) waiting->barrier = replica_barrier_begin(replica);
}

static void tend_doubts(struct replica *replica) {
    for (struct waiting_request **at = &replica->remote->doubts; *at != NULL;) {
        struct waiting_request *waiting = *at;
        bool is_lost = replica_barrier_is_passed(replica, waiting->barrier);
        if (is_lost && shards_are_led(replica))
            answer_without_origin(replica, &waiting->from, &waiting->request, STATUS_LOST);
        if (is_lost || !shards_are_led(replica))
            waiting_remove(replica, at);
        else
            at = &waiting->next;
    }
}

/* Returns the request's origin, or NULL after it has answered as far as it can. */
static struct remote_origin *find_origin(struct replica *replica, const struct remote_peer *from,
                                         const struct remote_request *request) {
    const struct origin *open = origins_find_remote(&replica->origins, request->nonce);
    if (request->origin == 0 && open == NULL) {
        if ((request->flags & REQUEST_WANTS_ORIGIN) != 0) open_origin(replica, from, request);
        if (request->type == REMOTE_HELLO) answer_without_origin(replica, from, request, 0);
        return NULL;
    }
    if (request->origin == 0) return led_origin(replica, open);
    if (open != NULL && open->id != request->origin) open = NULL;
    bool was_closed = open == NULL && (request->origin & ~ORIGIN_REMOTE) <= replica->applied_index;
    if (!is_ahead_of_log(replica, open, request)) return led_origin(replica, open);
    if (was_closed || replica_is_current_leader(replica))
        answer_without_origin(replica, from, request, STATUS_LOST);
    else
        doubt_origin(replica, from, request);
    return NULL;
}

static void redirect(struct replica *replica, const struct remote_peer *to, uint64_t nonce) {
    const struct shard_config *config = &replica->config.shards;
    if (to->node != 0 || replica->leading) return;
    struct shard_members members;
    config->list_members(config->context, &members);
    for (uint32_t i = 0; i < members.count; i++) {
        if (!members.at[i].is_leader) continue;
        struct remote_message message = remote_begin_message(replica, to);
        wire_put_u8(message.out, REMOTE_REDIRECT);
        buffer_append_u64(message.out, nonce);
        shard_address_put(&members.at[i].address, message.out);
        remote_end_message(replica, message);
    }
}

bool remote_receive_request(struct replica *replica, const struct remote_peer *from,
                            struct bytes message) {
    struct remote_request request;
    if (!remote_request_read(message, &request)) return false;
    if (!shards_are_led(replica)) {
        redirect(replica, from, request.nonce);
        return true;
    }
    struct remote_origin *origin = find_origin(replica, from, &request);
    if (origin != NULL) note_request(replica, origin, from, &request);
    if (request.type == REMOTE_READS) return remote_accept_reads(replica, from, &request);
    if (request.type != REMOTE_BATCH || origin == NULL || request.origin == 0) return true;
    return remote_accept_batch(replica, origin, &request);
}

/* --- the turn --------------------------------------------------------------------------------- */

static bool has_remote_origins(const struct replica *replica) {
    for (uint32_t i = 0; i < replica->origins.count; i++)
        if (origin_is_remote(replica->origins.at[i].id)) return true;
    return false;
}

/* A gateway may have died with the former leader, and its clients must not be served. */
void remote_note_elected(struct replica *replica) {
    if (!has_remote_origins(replica)) return;
    remote_propose_heard(replica, (struct bytes){0});
    replica->remote->has_news = true; /* With a full disk, no entry starts the timers. */
}

/* A request whose entry was lost is dropped after a while, and its repeat proposes another one. */
static void tend_openings(struct replica *replica) {
    for (struct waiting_request **at = &replica->remote->openings; *at != NULL;) {
        struct waiting_request *waiting = *at;
        const struct origin *open = origins_find_remote(&replica->origins, waiting->request.nonce);
        bool is_led = shards_are_led(replica);
        if (open != NULL && is_led)
            note_request(replica, led_origin(replica, open), &waiting->from, &waiting->request);
        if (open != NULL || !is_led ||
            replica->now.now_us - waiting->since_us >= replica->config.shards.report_us)
            waiting_remove(replica, at);
        else
            at = &waiting->next;
    }
}

static void wake_at(struct remote *remote, uint64_t at_us) {
    if (at_us < remote->due_us) remote->due_us = at_us;
}

/* A gateway's caches stay valid only while it gets STATUS_CURRENT. Returns true once a read index
 * is applied that was requested after the request with `barrier_echo_us` had arrived. */
static bool confirms_changes(struct replica *replica, const struct origin *open,
                             struct remote_origin *origin) {
    if (origin->barrier != 0 && replica_barrier_is_passed(replica, origin->barrier)) {
        origin->barrier = 0;
        return true;
    }
    bool is_due = origin->echo_us >= origin->barrier_echo_us + replica->config.shards.retry_us / 2;
    if (origin->barrier == 0 && is_due && (open->taps & TAP_CHANGES) != 0 &&
        !replica_is_current_leader(replica)) {
        origin->barrier = replica_barrier_begin(replica);
        origin->barrier_echo_us = origin->echo_us;
    }
    if (origin->barrier != 0) wake_at(replica->remote, replica->now.now_us + WAITING_POLL_US);
    return false;
}

static void tend_origin(struct replica *replica, const struct origin *open,
                        struct remote_origin *origin) {
    uint64_t now_us = replica->now.now_us;
    uint8_t flags = confirms_changes(replica, open, origin) ? STATUS_CURRENT : 0;
    if (origin->was_throttled) {
        origin->has_turn =
            disk_space_seal_us(replica) <= now_us && !journal_is_full(replica->journal);
        origin->was_throttled = !origin->has_turn;
        if (origin->has_turn) flags |= STATUS_RESEND;
        wake_at(replica->remote, now_us + WAITING_POLL_US);
    }
    bool is_sendable = results_have_unsent(origin) && origin->received >= origin->lost_through;
    bool is_due = origin->is_heard && (flags != 0 || origin->owes_status || is_sendable);
    for (; is_due; flags &= STATUS_CURRENT)
        is_due = send_results(replica, open, origin, flags);
    if (origin->unlogged_bytes >= UNLOGGED_BYTES ||
        (origin->unlogged_bytes > 0 && now_us - origin->acknowledged_us >= UNLOGGED_US))
        remote_propose_acknowledgement(replica, origin);
    /* Results may hold replies that clients still wait for, or elements to be given back. */
    uint64_t limit_us =
        results_are_kept(origin) ? replica->config.sealed_wait_us : replica->config.silence_us;
    uint64_t alive_us = replica->availability.members[origin->peer.node].busy_us;
    if (alive_us < origin->heard_us) alive_us = origin->heard_us;
    if (!origin->is_closing && replica_has_waited(replica, alive_us, limit_us))
        remote_propose_close(replica, origin);
}

static bool is_heard(const struct replica *replica, const struct remote_origin *origin) {
    return origin->is_heard && replica->now.now_us - origin->heard_us <=
                                   SILENT_HELLOS * replica->config.shards.retry_us;
}

static void log_who_is_heard(struct replica *replica) {
    struct buffer ids = {0};
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        const struct origin *open = &replica->origins.at[i];
        if (origin_is_remote(open->id) && is_heard(replica, led_origin(replica, open)))
            buffer_append_u64(&ids, open->id);
    }
    remote_propose_heard(replica, buffer_bytes(&ids));
    buffer_clear(&ids);
}

void remote_tend(struct replica *replica) {
    struct remote *remote = replica->remote;
    if (remote->reads != NULL) remote_tend_reads(replica);
    if (remote->openings != NULL) tend_openings(replica);
    if (remote->doubts != NULL) tend_doubts(replica);
    if (!remote->has_news && replica->now.now_us < remote->due_us) return;
    remote->has_news = false;
    remote->due_us = UINT64_MAX;
    const struct waiters *waiters = storages_waiters(replica->storages);
    bool differs = false;
    uint8_t least_class = 0;
    for (uint32_t i = 0; i < replica->origins.count && replica->leading; i++) {
        const struct origin *open = &replica->origins.at[i];
        if (!origin_is_remote(open->id)) continue;
        wake_at(remote, replica->now.now_us + replica->config.shards.retry_us / 2);
        if (!shards_are_led(replica)) return;
        struct remote_origin *origin = led_origin(replica, open);
        tend_origin(replica, open, origin);
        if (gateway_room_bytes(origin->room_class) < gateway_room_bytes(least_class))
            least_class = origin->room_class;
        bool is_skipped = waiters_is_silent(waiters, open->id);
        differs |=
            is_heard(replica, origin) ? is_skipped : !is_skipped && waiters_count(waiters) > 0;
    }
    if (replica->leading) fullest_member_note_gateways(replica, least_class);
    if (differs && remote->heard_index <= replica->applied_index) log_who_is_heard(replica);
}

uint64_t remote_deadline_us(const struct replica *replica) {
    const struct remote *remote = replica->remote;
    if (remote->loopback != NULL || remote->has_news) return 0;
    uint64_t poll_us = remote->reads == NULL ? UINT64_MAX : replica->ticked_us + WAITING_POLL_US;
    return poll_us < remote->due_us ? poll_us : remote->due_us;
}
