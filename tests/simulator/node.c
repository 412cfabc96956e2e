/* node.c: a process as the server's loop would run it, in single effects: an event taken in, the
 * turn's end, a disk request handed over, a packet, a client's replies. Between any two of them it
 * may be held up or die. */
#include "base/hash.h"
#include "base/memory.h"
#include "raft/journal/journal_parts.h"
#include "src/replica/state/free_memory.h"
#include "tests/simulator/agents/agents.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/backups.h"
#include "tests/simulator/shards/coordinator.h"
#include "tests/simulator/shards/limits.h"
#include "tests/simulator/shards/restores.h"
#include "tests/simulator/shards/standalone.h"
#include "tests/simulator/witnesses.h"
#include "tests/simulator/world.h"

/* Of disk requests: the replica's own are in front of it. */
static const uint64_t DRIVERS_REQUEST = 3ull << 62;

/* --- clocks --------------------------------------------------------------------------------- */

static uint64_t lost_us(const struct node *node, uint64_t world_us) {
    uint64_t until_us = world_us < node->frozen_until_us ? world_us : node->frozen_until_us;
    return node->frozen_us +
           (until_us > node->frozen_from_us ? until_us - node->frozen_from_us : 0);
}

static uint64_t clock_of(const struct node *node, uint64_t world_us) {
    world_us -= lost_us(node, world_us);
    return node->clock_offset_us + world_us * node->clock_rate / CLOCK_RATE_ONE;
}

uint64_t node_world_us(const struct node *node, uint64_t us) {
    if (us == UINT64_MAX) return UINT64_MAX;
    if (us <= node->clock_offset_us) return 0;
    return ((us - node->clock_offset_us) * CLOCK_RATE_ONE + node->clock_rate - 1) /
               node->clock_rate +
           lost_us(node, UINT64_MAX);
}

static void freeze(struct world *world, struct node *node) {
    node->frozen_us = lost_us(node, world->now_us);
    node->frozen_from_us = world->now_us;
    node->frozen_until_us = world->now_us + node->pause_us;
    node->wall_offset_ms -= (int64_t)(node->pause_us / 1000);
    witness_checks_clock_jumps(world, node);
    world_trace(world, node->id, "n%u: its clocks stop", node->id);
}

void node_thaw(struct node *node, uint64_t world_us) {
    if (node->frozen_until_us > world_us) node->frozen_until_us = world_us;
}

uint64_t world_wall_ms(const struct world *world) {
    return (uint64_t)(1700000000000 + (int64_t)(world->now_us / 1000) + world->wall_skew_ms);
}

struct replica_moment node_moment(const struct world *world, const struct node *node) {
    int64_t wall_ms = (int64_t)world_wall_ms(world) + node->wall_offset_ms;
    return (struct replica_moment){clock_of(node, world->now_us), (uint64_t)wall_ms};
}

uint64_t node_clock_us(const struct world *world, const struct node *node) {
    return clock_of(node, world->now_us);
}

/* --- life ----------------------------------------------------------------------------------- */

/* Commands take no time here, so a turn becomes long after a random number of them. */
static bool has_used_up_turn(void *driver, const struct session *session) {
    (void)session;
    struct node *node = driver;
    if (node->commands_left == 0) return true;
    node->commands_left--;
    return false;
}

static void configure_long_turns(const struct world *world, struct node *node,
                                 struct replica_config *config) {
    node->commands_left = UINT32_MAX;
    node->has_long_turns = random_mix(world->options->seed ^ 0x7099) % 4 == 0;
    if (!node->has_long_turns) return;
    config->driver = node;
    config->turn_is_long = has_used_up_turn;
}

void node_start(struct world *world, struct node *node) {
    if (node->replica != NULL || node->is_dead || !node->exists) return;
    struct replica_config config = world->replica_config;
    config.raft.id = node->id;
    config.raft.seed = random_mix(node->boot_seed + 4 * node->boots);
    config.seed = random_mix(node->boot_seed + 4 * node->boots + 1);
    config.hash_seed = random_mix(node->boot_seed + 4 * node->boots + 2);
    config.nonce = random_mix(node->boot_seed + 4 * node->boots + 3);
    config.node_uuid[0] = node->uuid;
    config.snapshot.log_retain = node->log_retain;
    config.raft.joined_index = node->joined.index;
    config.raft.joined_term = node->joined.term;
    if (node->boots == 0) apply_marker_reset(&node->marker, true);
    config.apply_marker = &node->marker;
    config.shards.context = node;
    roles_configure(world, node, &config);
    configure_long_turns(world, node, &config);
    slow_entries_configure(node, &config);
    if (world->memory != NULL) node_memory_configure(node, &config);
    node->protocol = world->now_us < world->upgrade_us ? LEVEL_FLOOR : config.protocol;
    node->boots++;
    node->phase = PHASE_IDLE;
    node->ready_us = world->now_us;
    node_thaw(node, node->ready_us);
    node->doom = DOOM_NONE;
    node->stopping = false;
    node->busy_until_us = 0;
    node->presence = (struct replica_presence){0};
    node->read_connection = NULL;
    node->replica = replica_create(&config, node_moment(world, node));
    checks_node_started(node);
    network_node_started(world, node->id);
    world_trace(world, node->id, "n%u starts", node->id);
}

static void add_statistics(struct world *world, struct node *node) {
    const struct replica_statistics *statistics = replica_statistics(node->replica);
    struct figures *figures = &world->result->figures;
    searching_note_node(world, node->replica);
    figures->elections += statistics->elections;
    figures->batches_resent += statistics->batches_resent;
    figures->batches_duplicate += statistics->batches_duplicate;
    figures->batches_given_up += statistics->batches_given_up;
    figures->batches_revoked += statistics->batches_revoked;
    figures->batches_deferred += statistics->batches_deferred;
    figures->commands_withdrawn += statistics->commands_withdrawn;
    figures->publish_direct += statistics->publish_direct;
    figures->reads_lease += statistics->reads_lease;
    figures->reads_index += statistics->reads_index;
    figures->reads_in_batch += statistics->reads_in_batch;
    figures->script_uses_proposed += statistics->script_uses_proposed;
    figures->ticks_proposed += statistics->ticks_proposed;
    figures->verifications += statistics->verifications;
    figures->commits_announced += statistics->commits_announced;
    figures->busy_heard += statistics->busy_heard;
    figures->snapshots_kept += statistics->snapshots_kept;
    figures->snapshots_received += statistics->snapshots_received;
    figures->snapshots_installed += statistics->snapshots_installed;
    figures->reloads += statistics->reloads;
    figures->rollbacks += statistics->rollbacks;
    figures->snapshot_parts_sent += statistics->snapshot_parts_sent;
    figures->snapshot_parts_resumed += statistics->snapshot_parts_resumed;
    figures->log_cuts += statistics->log_cuts;
    const struct journal *journal = replica_journal(node->replica);
    if (journal != NULL) figures->overlapped_writes += journal_figures(journal).overlaps;
    struct replica_snapshot_status snapshot = replica_snapshot_status(node->replica);
    if (node->is_witness) {
        struct witness_status witness = replica_witness_status(node->replica);
        figures->witness_compactions += statistics->log_cuts;
        figures->witness_installs += statistics->snapshots_installed;
        figures->witness_scrubs += witness.scrubs;
        figures->witness_scrub_errors += witness.scrub_errors;
    }
    figures->snapshots_made += snapshot.made;
    figures->snapshots_failed += snapshot.failed;
    figures->snapshots_loaded += snapshot.loaded > 0 && snapshot.loaded == snapshot.load_total;
}

static void clear_inbox(struct node *node) {
    for (size_t i = 0; i < node->inbox_count; i++)
        chunk_release(node->inbox[node->inbox_first + i].chunk);
    node->inbox_first = node->inbox_count = 0;
}

/* It goes with the process that wrote it. */
static void drop_snapshot(struct node *node) {
    snapshot_writer_destroy(node->snapshot_writer);
    node->snapshot_writer = NULL;
    node->snapshot.size = 0;
}

/* It may have acknowledged writes that are not synced. */
static bool defers_syncs(const struct node *node) {
    return node->world->replica_config.sync != JOURNAL_SYNC_ALWAYS;
}

void node_kill(struct world *world, struct node *node, bool power_loss) {
    if (node->replica == NULL) return;
    if (defers_syncs(node)) {
        power_fail_copy(world, node);
        power_loss = false;
    }
    world_trace(world, node->id, "n%u %s", node->id, power_loss ? "loses power" : "is killed");
    if (power_loss) {
        simulated_disk_power_loss(node->disk);
    } else {
        simulated_disk_kill(node->disk);
    }
    if (node->has_crashed) node->marker = node->marker_at_crash;
    if (power_loss) apply_marker_reset(&node->marker, false);
    node->has_crashed = false;
    if (node->stopping) node->serves_again = false; /* A stop may outlast the healing. */
    add_statistics(world, node);
    checks_node_stops(node);
    roles_node_stops(node);
    if (node->damage_is_due || node->vote_goes) damage_strike(world, node);
    clients_node_stopped(world, node->id);
    pipes_node_stops(world, node);
    replica_destroy(node->replica);
    node->replica = NULL;
    drop_snapshot(node);
    node->decayed_id = 0; /* Its next start finds it. */
    clear_inbox(node);
    network_node_stopped(world, node->id);
    bool is_supervised = !world->healed && world_chance(world, 250); /* started again at once */
    uint64_t away_us = world->healed   ? world_between(world, 0, 20 * 1000)
                       : is_supervised ? world_between(world, 100, 2000)
                                       : world_paced_us(world, 20, 9);
    world_at(world, world->now_us + away_us, (struct event){.kind = EVENT_START, .to = node->id});
    wipes_node_stopped(world, node);
}

void world_black_out(struct world *world) {
    for (uint32_t id = 1; id <= world->node_count; id++)
        node_kill(world, &world->nodes[id], true);
}

void node_clear(struct world *world, struct node *node) {
    if (node->replica != NULL) {
        add_statistics(world, node);
        pipes_node_stops(world, node);
        replica_destroy(node->replica);
    }
    clear_inbox(node);
    memory_release(node->inbox);
    drop_snapshot(node);
    buffer_clear(&node->snapshot);
    if (node->disk == NULL) return;
    struct simulated_disk_figures figures = simulated_disk_figures(node->disk);
    world->result->figures.lost_sectors += figures.lost_sectors;
    world->result->figures.files_reused += figures.reuses;
    simulated_disk_destroy(node->disk);
}

bool node_lacks_disk_space(const struct node *node) {
    const struct journal *journal = replica_journal(node->replica);
    return (journal != NULL && journal->creation.retry.was_refused) ||
           replica_disk_is_full(node->replica) || replica_write_refusal(node->replica) != NULL;
}

uint32_t world_leader(const struct world *world) {
    uint32_t leader = 0;
    uint64_t term = 0;
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica == NULL || replica_raft(replica) == NULL) continue;
        const struct raft *raft = replica_raft(replica);
        if (raft_role(raft) != RAFT_LEADER || raft_term(raft) < term) continue;
        term = raft_term(raft);
        leader = id;
    }
    return leader;
}

/* --- events in ------------------------------------------------------------------------------ */

void node_put(struct node *node, struct inbox_item item) {
    if (node->inbox_first + node->inbox_count == node->inbox_capacity) {
        if (node->inbox_first > 0) {
            memmove(node->inbox, node->inbox + node->inbox_first, node->inbox_count * sizeof(item));
            node->inbox_first = 0;
        } else {
            node->inbox_capacity = node->inbox_capacity * 2 + 64;
            node->inbox = memory_resize(node->inbox, node->inbox_capacity * sizeof(item));
        }
    }
    node->inbox[node->inbox_first + node->inbox_count++] = item;
}

static bool tick_is_due(const struct world *world, const struct node *node) {
    return replica_deadline_us(node->replica) <= clock_of(node, world->now_us);
}

static bool disk_is_due(const struct world *world, const struct node *node) {
    return simulated_disk_deadline_us(node->disk) <= world->now_us;
}

/* Its id is a later node's by now: the connection has been closed (peers.c). */
static bool is_strangers(const struct node *node, const struct inbox_item *item) {
    const struct raft *raft = replica_raft(node->replica);
    if (raft == NULL || item->uuid == 0) return false;
    const struct member *member = members_find(raft_members(raft), item->from);
    uint64_t uuid = 0;
    if (member != NULL) memcpy(&uuid, member->uuid, sizeof(uuid));
    return uuid > item->uuid; /* They are given out in order. */
}

uint32_t node_protocol_with(const struct node *node, const struct node *peer) {
    return node->protocol == LEVEL_NEWEST && peer->protocol == LEVEL_NEWEST ? LEVEL_NEWEST
                                                                            : LEVEL_FLOOR;
}

static void take_inbox(struct world *world, struct node *node) {
    struct inbox_item item = node->inbox[node->inbox_first++];
    node->inbox_count--;
    if (item.link == INBOX_SHARD_MESSAGE) {
        links_deliver(world, node, &item);
        return;
    }
    if (item.link == INBOX_MEET) {
        operator_meet(world, node);
        return;
    }
    if (item.link >= 0) {
        if (item.link == 1)
            replica_peer_speaks(node->replica, item.from,
                                node_protocol_with(node, &world->nodes[item.from]));
        replica_peer_link(node->replica, item.from, item.link == 1, node_moment(world, node));
        return;
    }
    if (is_strangers(node, &item)) {
        chunk_release(item.chunk);
        return;
    }
    struct bytes packet = bytes_of(item.chunk->data, item.chunk->used);
    world_trace(world, hash_bytes(packet, node->id), "n%u takes a packet of n%u", node->id,
                item.from);
    enum error error =
        replica_peer_packet(node->replica, item.from, packet, item.chunk, node_moment(world, node));
    if (item.is_hostile) {
        world->result->figures.packets_refused += error != ERROR_NONE;
        world->result->figures.packets_harmless += error == ERROR_NONE;
    } else if (error != ERROR_NONE) {
        world_violation(world, "n%u refuses a packet of n%u: %s", node->id, item.from,
                        error_text(error));
    }
    chunk_release(item.chunk);
}

/* Bytes are read first, then the clock: between the two the process may already be stopped. */
static void read_client(struct world *world, struct node *node, struct connection *connection) {
    if (connection->closed_by_client && connection->arrived.size == 0) {
        world_trace(world, connection->id, "n%u: client %u is gone", node->id, connection->client);
        if (connection->session != NULL) {
            clients_output(connection->session); /* It was on its way. */
            replica_client_close(node->replica, connection->session);
        }
        clients_forget(world, connection);
        return;
    }
    if (connection->session == NULL) {
        connection->session =
            replica_client_open(node->replica, connection, node_moment(world, node));
        standalone_begin(connection);
        if (clients_caches(world, connection->client))
            caching_begin(node->replica, connection->session);
        if (clients_follows_events(world, connection->client))
            presence_begin(world, connection->client, connection->session);
    }
    if (connection->closed_by_client)
        replica_client_departs(node->replica, connection->session, DEPARTURE_HUNG_UP);
    size_t size = connection->arrived.size;
    if (size > 1 && world_chance(world, 100)) size = world_between(world, 1, size);
    size_t room = size;
    char *at = session_input_room(connection->session, &room);
    memcpy(at, connection->arrived.data, size);
    buffer_consume(&connection->arrived, size);
    node->read_connection = connection;
    node->read_size = size;
    node->read_moment = node_moment(world, node);
}

static void hand_over_read(struct world *world, struct node *node) {
    struct connection *connection = node->read_connection;
    node->read_connection = NULL;
    world_trace(world, node->read_size, "n%u reads %zu bytes of client %u", node->id,
                node->read_size, connection->client);
    node->parses_at_index = replica_applied_index(node->replica);
    replica_client_received(node->replica, connection->session, node->read_size, node->read_moment);
    node->parses_at_index = 0;
}

/* The snapshot's file grows by a piece, as long or short as a write may be; the last is synced. */
static void write_snapshot(struct world *world, struct node *node) {
    size_t size = world_between(world, 1, 1 + node->snapshot.size / 2);
    node->snapshot_piece = bytes_slice(buffer_bytes(&node->snapshot), node->snapshot_written, size);
    struct disk_request request = {.number = DRIVERS_REQUEST,
                                   .call = DISK_WRITE,
                                   .sync = node->snapshot_written + node->snapshot_piece.size ==
                                           node->snapshot.size,
                                   .offset = node->snapshot_written,
                                   .spans = &node->snapshot_piece,
                                   .span_count = 1};
    memcpy(request.name, node->snapshot_name, sizeof(request.name));
    simulated_disk_submit(node->disk, &request, world->now_us);
    node->submitted++;
}

static void note_snapshot_written(struct world *world, struct node *node, enum error error) {
    node->snapshot_written += node->snapshot_piece.size;
    if (error == ERROR_NONE && node->snapshot_written < node->snapshot.size) {
        write_snapshot(world, node);
        return;
    }
    uint64_t size = node->snapshot.size;
    node->snapshot.size = 0;
    replica_snapshot_written(node->replica, error, size, node_moment(world, node));
}

/* WAITAOF, joining nodes and the marks in the log rely on this number. */
static void check_background_sync(struct world *world, struct node *node, uint64_t before) {
    if (replica_state(node->replica) != REPLICA_RUNNING) return;
    uint64_t synced = journal_synced_number(replica_journal(node->replica));
    if (synced <= before || damage_count(world) > 0) return;
    world->result->figures.background_syncs++;
    uint64_t durable = damage_last_durable_record(node->disk);
    if (durable < synced)
        world_violation(world, "n%u counts record %llu as synced, but only %llu is durable",
                        node->id, (unsigned long long)synced, (unsigned long long)durable);
}

static void complete_request(struct world *world, struct node *node,
                             struct disk_completion completion) {
    if (completion.number == DRIVERS_REQUEST) {
        world_trace(world, completion.number, "n%u: a piece of the snapshot is written: %s",
                    node->id, error_text(completion.error));
        note_snapshot_written(world, node, completion.error);
        return;
    }
    world_trace(world, completion.number, "n%u: disk request %llu is done%s%s", node->id,
                (unsigned long long)completion.number, completion.error == ERROR_NONE ? "" : ": ",
                completion.error == ERROR_NONE ? "" : error_text(completion.error));
    uint64_t synced =
        defers_syncs(node) ? journal_synced_number(replica_journal(node->replica)) : UINT64_MAX;
    replica_disk_completed(node->replica, &completion, node_moment(world, node));
    if (synced != UINT64_MAX) check_background_sync(world, node, synced);
    if (synced != UINT64_MAX && world_chance(world, 5)) power_fail_copy(world, node);
}

static void take_disk(struct world *world, struct node *node) {
    struct disk_completion completion;
    if (simulated_disk_poll(node->disk, world->now_us, &completion))
        complete_request(world, node, completion);
}

/* The driver does not believe timers that come late in their turn: the next one begins with what
 * the others have said meanwhile (SAFETY 16). */
static bool turn_is_long(const struct world *world, const struct node *node) {
    return world->now_us - node->turn_began_us >= world->replica_config.raft.heartbeat_us;
}

/* One event of those that are there; the timers come last, but for a while they may come first.
 * False: there is none. */
static bool take_event(struct world *world, struct node *node) {
    if (node->read_connection != NULL) {
        hand_over_read(world, node);
        return true;
    }
    struct connection *connection = clients_readable(world, node->id);
    bool disk = disk_is_due(world, node), packet = node->inbox_count > 0;
    bool tick = tick_is_due(world, node) && !turn_is_long(world, node);
    if (packet && node->owes_tick) tick = false;
    if (!packet) node->owes_tick = false;
    uint32_t kinds = (connection != NULL) + disk + packet;
    if (kinds == 0 || (tick && world_chance(world, 150))) {
        if (!tick) return false;
        world_trace(world, node->id, "n%u: timers", node->id);
        replica_tick(node->replica, node_moment(world, node));
        node->events_left = 1;
        return true;
    }
    uint32_t chosen = (uint32_t)world_below(world, kinds);
    if (connection != NULL && chosen-- == 0) {
        read_client(world, node, connection);
        if (node->read_connection != NULL) node->events_left++; /* the other half of this one */
    } else if (disk && chosen-- == 0) {
        take_disk(world, node);
    } else {
        take_inbox(world, node);
    }
    return true;
}

/* --- effects out ---------------------------------------------------------------------------- */

static const struct disk_request *next_request(struct world *world, struct node *node) {
    const struct disk_request *request = replica_next_disk(node->replica);
    if (request == NULL) return NULL;
    world_trace(world, request->number ^ (uint64_t)request->call << 60,
                "n%u: disk request %llu: %s at %llu", node->id, (unsigned long long)request->number,
                request->name, (unsigned long long)request->offset);
    node->submitted++;
    return request;
}

static bool submit(struct world *world, struct node *node) {
    const struct disk_request *request = next_request(world, node);
    if (request != NULL) simulated_disk_submit(node->disk, request, world->now_us);
    return request != NULL;
}

/* As in the server, which also leaves some writes to its thread. */
static bool may_append_inline(struct world *world, const struct node *node) {
    return replica_state(node->replica) == REPLICA_RUNNING && defers_syncs(node) &&
           replica_members(node->replica)->count == 1 && world_chance(world, 800);
}

/* The completion precedes all other effects of the iteration. Returns whether there was one. */
static bool append_inline(struct world *world, struct node *node) {
    const struct disk_request *request = next_request(world, node);
    struct disk_completion completion;
    if (request == NULL) return false;
    if (!simulated_disk_append_inline(node->disk, request, &completion)) {
        simulated_disk_submit(node->disk, request, world->now_us);
        return false;
    }
    world->result->figures.inline_appends++;
    complete_request(world, node, completion);
    checks_node(world, node);
    return true;
}

static bool send_packet(struct world *world, struct node *node) {
    struct replica_packet *packet = replica_next_packet(node->replica);
    if (packet == NULL) return world->coordinator != NULL && links_send(world, node);
    network_send(world, node->id, packet);
    return true;
}

static bool write_output(struct world *world, struct node *node) {
    struct session *session = replica_next_dirty(node->replica);
    if (session == NULL) return false;
    if (pipes_hear(world, node, session)) return true;
    if (session->owner == NULL && world->memory != NULL) {
        node_memory_hear(world, node, session);
        return true;
    }
    if (session->owner == NULL) {
        (world->crashing != NULL ? crashing_hear : replicating_hear)(world, node, session);
        return true;
    }
    /* An agent's link is dirty after each attempt to resume it. */
    bool is_idle_link = session->agent != NULL && session_sendable_size(session) == 0;
    clients_output(session);
    if (!is_idle_link) replica_client_sent(node->replica, session, node_moment(world, node));
    if (session_may_end(session)) {
        struct connection *connection = session->owner;
        world_at(world, connection->to_client_us,
                 (struct event){.kind = EVENT_TO_CLIENT, .connection = connection});
        replica_client_close(node->replica, session);
        clients_forget(world, connection);
    }
    return true;
}

/* The state of one moment is read while the node goes on. */
static bool begin_snapshot(struct world *world, struct node *node) {
    if (!backups_tend(world, node) && !replica_snapshot_is_due(node->replica)) return false;
    struct snapshot_options options = {.redis_version = BYTES("7.0.15"),
                                       .compress = world_chance(world, 500)};
    node->snapshot_digest = replica_full_digest(node->replica);
    node->snapshot_writer = replica_snapshot_begin(node->replica, &options, node->snapshot_name);
    world_trace(world, node->snapshot_digest, "n%u begins a snapshot", node->id);
    world->result->figures.snapshots_begun++;
    return true;
}

/* A piece a turn, as large or small as it comes; then the bytes go to the disk in their own time.
 */
static void read_on(struct world *world, struct node *node) {
    if (node->snapshot_writer == NULL || world_chance(world, 300)) return;
    size_t size = 1 + world_below(world, world_chance(world, 100) ? 1 << 20 : 3000);
    if (!snapshot_writer_next(node->snapshot_writer, &node->snapshot, size)) return;
    CHECK(snapshot_writer_own_digest(node->snapshot_writer) == node->snapshot_digest);
    snapshot_writer_destroy(node->snapshot_writer);
    node->snapshot_writer = NULL;
    world_trace(world, node->snapshot.size, "n%u has read its snapshot of %zu bytes", node->id,
                node->snapshot.size);
    node->snapshot_written = 0;
    write_snapshot(world, node);
}

/* The digest of the state at one moment, told at once. */
static bool verify(struct world *world, struct node *node) {
    if (!replica_verify_is_due(node->replica)) return false;
    replica_verify_begin(node->replica);
    uint64_t digest = replica_full_digest(node->replica);
    if (node->id == world->witnesses.diverged) digest = ~digest;
    world_trace(world, digest, "n%u verifies its state", node->id);
    replica_verify_done(node->replica, ERROR_NONE, digest, node_moment(world, node));
    return true;
}

enum { EARLY_EFFECTS = 2, EFFECTS = 5 };

/* One of the first `count`; false if none of them has anything to do. */
static bool carry_out_one(struct world *world, struct node *node, uint32_t count) {
    static bool (*const effects[EFFECTS])(struct world *, struct node *) = {
        submit, send_packet, write_output, begin_snapshot, verify};
    uint32_t first = (uint32_t)world_below(world, count);
    for (uint32_t i = 0; i < count; i++) {
        if (effects[(first + i) % count](world, node)) return true;
    }
    return false;
}

/* What is still asked when all is well again would unseat a leader that is well, too. */
static void forget_operations(struct node *node) {
    for (; node->operation > 0; node->operation--)
        replica_operation_forget(node->replica, node->operation);
}

/* What an operator may ask of a cluster in any state, on any node; where nothing but faults is to
 * be a reason for elections, nobody does. */
static void operate(struct world *world, struct node *node) {
    if (world->healed) {
        forget_operations(node);
        return;
    }
    if (world->is_calm || node->is_witness || !world_chance(world, 2)) return;
    if (replica_state(node->replica) != REPLICA_RUNNING) return;
    static const enum replica_operation_kind kinds[] = {REPLICA_TRANSFER, REPLICA_TRANSFER,
                                                        REPLICA_KEEP, REPLICA_VERIFY};
    struct replica_operation operation = {.kind = kinds[world_below(world, COUNT_OF(kinds))],
                                          .node =
                                              (uint32_t)world_below(world, world->node_count + 1)};
    if (operation.kind == REPLICA_TRANSFER) operation.timeout_us = world_paced_us(world, 60, 5);
    world_trace(world, (uint64_t)operation.kind, "n%u is asked for operation %d on n%u", node->id,
                operation.kind, operation.node);
    node->operation = replica_operate(node->replica, &operation);
    world->result->figures.operators_asked++;
}

/* --- running -------------------------------------------------------------------------------- */

/* With a third of the seeds, nodes keep running out of memory and evict, so commands are deferred
 * but never refused. Runs with an injected bug are left alone: their seeds are chosen to find it.
 */
bool world_defers(const struct world *world) {
    const struct world_options *options = world->options;
    return options->seed % 3 == 0 && (options->planted_raft | options->planted_replica |
                                      options->planted_journal | options->planted_witness) == 0;
}

/* The members differ in size, report late, and are at times nearly full or full. */
static void report_free_memory(struct world *world, struct node *node) {
    if (!world->healed && world_chance(world, 300)) return;
    struct free_memory_measurement measurement = {.process_bytes = (uint64_t)(4 + node->id) << 30};
    measurement.free_bytes = (int64_t)measurement.process_bytes - (1 << 30);
    if (!world->healed && world_chance(world, 30)) {
        int64_t headroom = (int64_t)world_below(world, 2000) - 1000;
        measurement.free_bytes =
            memory_threshold(measurement.process_bytes, MEMORY_FULL) + headroom;
        /* A smaller member that is down would count as exhausted otherwise. */
        measurement.buffer_bytes = measurement.process_bytes / 2;
        measurement.is_releasing = true;
    }
    measurement.delivery_reserve = (uint64_t)node->id << 10; /* It is not replicated. */
    replica_report_free_memory(node->replica, &measurement, node_moment(world, node));
}

static void report_memory(struct world *world, struct node *node) {
    if (world->coordinator != NULL) limits_report_memory(world, node);
    if (!world_defers(world)) return;
    struct replica_memory memory = {.room_bytes = world_chance(world, 100) ? -(1 << 20) : 0,
                                    .overshoot_bytes = 1 << 30,
                                    .evicts = world->healed ||
                                              !standalone_choices(world)->refuses_writes};
    /* A shard without any room would refuse every migration. */
    bool has_room = world->coordinator != NULL && memory.room_bytes == 0 &&
                    (world->healed || world_chance(world, 700));
    if (has_room) memory.room_bytes = 1 << 20;
    replica_report_memory(node->replica, &memory);
    /* The memory limit in the log keeps changing too, and is never reached. */
    uint64_t process_bytes = (uint64_t)(4 + node->id) << 30;
    uint64_t data_bytes = !world->healed && world_chance(world, 2) ? process_bytes / 4 : 0;
    struct replica_process process = {process_bytes, process_bytes / 2, data_bytes};
    replica_report_process(node->replica, &process, node_moment(world, node));
    /* A full member leaves no room for a migration or a source, which then fail. */
    if (world->coordinator == NULL && world->replicating == NULL) report_free_memory(world, node);
}

static void begin_long_turn(struct world *world, struct node *node) {
    node->commands_left = world_chance(world, 300) ? (uint32_t)world_below(world, 6) : UINT32_MAX;
    if (!replica_has_interrupted(node->replica)) return;
    world->result->figures.interrupted_turns++;
    replica_go_on(node->replica, node_moment(world, node));
}

static void step(struct world *world, struct node *node) {
    switch (node->phase) {
    case PHASE_IDLE:
        node->owes_tick |= turn_is_long(world, node);
        node->turn_began_us = world->now_us;
        if (node->has_long_turns) begin_long_turn(world, node);
        if (world->memory != NULL) node_memory_begin_turn(world, node);
        operate(world, node);
        cluster_mode_check(world, node);
        if (world->crashing != NULL) crashing_tend(world, node);
        if (world->replicating != NULL) replicating_tend(world, node);
        if (world->witnesses.is_used) witness_checks_tend(world, node);
        node->events_left = (uint32_t)world_between(world, 1, 16);
        node->phase = PHASE_EVENTS;
        break;
    case PHASE_EVENTS:
        if (node->events_left == 0 || !take_event(world, node)) {
            node->phase = PHASE_EARLY_EFFECTS;
        } else {
            node->events_left--;
            node->taken++;
            if (node->read_connection == NULL) checks_node(world, node);
        }
        break;
    case PHASE_EARLY_EFFECTS:
        if (carry_out_one(world, node, EARLY_EFFECTS)) break;
        node->phase = may_append_inline(world, node) ? PHASE_EARLY_APPEND : PHASE_TURN_END;
        if (node->phase == PHASE_EARLY_APPEND)
            replica_turn_seal(node->replica, node_moment(world, node));
        break;
    case PHASE_EARLY_APPEND:
        (void)append_inline(world, node);
        node->phase = PHASE_TURN_END;
        break;
    case PHASE_TURN_END:
        if (world->memory == NULL) report_memory(world, node);
        pipes_tend(world, node);
        replica_turn_end(node->replica, node_moment(world, node));
        checks_node(world, node);
        slow_entries_check(world, node);
        node->has_appended = false;
        node->phase = may_append_inline(world, node) ? PHASE_INLINE_APPEND : PHASE_EFFECTS;
        break;
    case PHASE_INLINE_APPEND:
        node->has_appended = append_inline(world, node);
        node->phase = PHASE_EFFECTS;
        break;
    case PHASE_EFFECTS:
        if (carry_out_one(world, node, EFFECTS)) break;
        node->phase = PHASE_IDLE;
        read_on(world, node);
        jobs_tend(world, node);
        agents_note_node(world, node);
        if (world->memory != NULL) node_memory_end_turn(world, node);
        node->presence = replica_presence(node->replica);
        break;
    }
}

/* A process whose log failed ends; so does one that its log refuses, which only faults excuse. */
static void notice_trouble(struct world *world, struct node *node) {
    if (replica_state(node->replica) != REPLICA_DAMAGED) return;
    if (world->witnesses.diverged != 0) return; /* witness_stages.c checks which nodes stop. */
    world_trace(world, node->id, "n%u stops: %s", node->id, replica_trouble(node->replica));
    const uint64_t *faults = world->result->figures.faults;
    bool is_excused = faults[FAULT_disk_errors] + faults[FAULT_full_disks] > 0 ||
                      (world->ailing == node->id && world->ailment == AILMENT_full_disk);
    if (!is_excused && !world->is_hopeless) {
        world_violation(world, "n%u stops: %s", node->id, replica_trouble(node->replica));
    }
    node_kill(world, node, false);
}

/* --- long turns ----------------------------------------------------------------------------- */

static void watch_again(struct world *world, const struct node *node) {
    world_at(world, world->now_us + world->replica_config.raft.heartbeat_us,
             (struct event){.kind = EVENT_WATCHDOG, .to = node->id, .value = node->boots});
}

/* The turn that it is in takes long. */
static void become_busy(struct world *world, struct node *node) {
    world_trace(world, node->pause_us, "n%u is busy for %llu us", node->id,
                (unsigned long long)node->pause_us);
    node->ready_us = node->busy_until_us = world->now_us + node->pause_us;
    node->held_until_us = node->ready_us;
    watch_again(world, node);
}

static void say_busy(struct world *world, const struct node *node, uint32_t to, uint64_t busy_us) {
    struct replica_packet *packet = memory_allocate_zeroed(sizeof(*packet));
    packet->to = to;
    replica_write_busy(&packet->head, &node->presence, to, busy_us);
    packet->size = packet->head.size;
    network_send(world, node->id, packet);
}

void node_watchdog(struct world *world, const struct event *event) {
    const struct node *node = &world->nodes[event->to];
    bool is_same = node->replica != NULL && node->boots == event->value;
    if (!is_same || world->now_us >= node->busy_until_us) return;
    uint64_t busy_us = (world->now_us - node->turn_began_us) * node->clock_rate / CLOCK_RATE_ONE;
    if (busy_us > world->replica_config.raft.busy_max_us) return;
    for (uint32_t peer = 1; peer <= world->node_count && node->presence.term > 0; peer++)
        if (peer != node->id) say_busy(world, node, peer, busy_us);
    watch_again(world, node);
}

static void meet_doom(struct world *world, struct node *node) {
    enum doom doom = node->doom;
    node->doom = DOOM_NONE;
    switch (doom) {
    case DOOM_NONE:
        break;
    case DOOM_FREEZE:
    case DOOM_PAUSE:
        if (doom == DOOM_FREEZE) freeze(world, node);
        world_trace(world, node->pause_us, "n%u stands still for %llu us", node->id,
                    (unsigned long long)node->pause_us);
        node->ready_us = node->held_until_us = world->now_us + node->pause_us;
        break;
    case DOOM_BUSY:
        become_busy(world, node);
        break;
    case DOOM_KILL:
    case DOOM_POWER_LOSS:
        node_kill(world, node, doom == DOOM_POWER_LOSS);
        break;
    case DOOM_BLACKOUT:
        world_black_out(world);
        break;
    case DOOM_STOP:
        world_trace(world, node->id, "n%u is asked to stop", node->id);
        node->stopping = true;
        replica_stop(node->replica, node_moment(world, node));
        break;
    }
}

/* Ends by itself once its log is closed, as the server does at a turn's end. */
static bool has_stopped(struct world *world, struct node *node) {
    if (!node->stopping || node->phase != PHASE_IDLE || !replica_is_stopped(node->replica))
        return false;
    node_kill(world, node, false);
    return true;
}

void node_run(struct world *world, struct node *node) {
    do {
        uint64_t submitted = node->submitted, taken = node->taken;
        hanging_set_running_node(node);
        step(world, node);
        hanging_set_running_node(NULL);
        world->result->figures.steps++;
        if (node->has_crashed) {
            crashing_kill(world, node);
            return;
        }
        notice_trouble(world, node);
        if (node->replica == NULL || world->result->violated) return;
        bool counts = node->doom_place == DOOM_ANYWHERE ||
                      (node->doom_place == DOOM_AT_DISK && node->submitted > submitted) ||
                      (node->doom_place == DOOM_AT_EVENT && node->taken > taken);
        if (node->doom != DOOM_NONE && counts && node->doom_in-- == 0) {
            meet_doom(world, node);
            return;
        }
    } while (node->phase != PHASE_IDLE);
    if (has_stopped(world, node)) return;
    node->ready_us = world->now_us + world_between(world, 5, 40);
}

uint64_t node_due_us(struct world *world, const struct node *node) {
    if (node->replica == NULL) return UINT64_MAX;
    if (node->phase != PHASE_IDLE) return node->ready_us;
    uint64_t due_us = node_world_us(node, replica_deadline_us(node->replica));
    uint64_t disk_us = simulated_disk_deadline_us(node->disk);
    if (disk_us < due_us) due_us = disk_us;
    uint64_t memory_us = world->memory == NULL ? UINT64_MAX : node_memory_due_us(world, node);
    if (memory_us < due_us) due_us = memory_us;
    uint64_t pipes_us = pipes_due_us(world, node);
    if (pipes_us < due_us) due_us = pipes_us;
    if (node->inbox_count > 0 || node->has_appended || clients_readable(world, node->id) != NULL)
        due_us = 0;
    return due_us > node->ready_us ? due_us : node->ready_us;
}
