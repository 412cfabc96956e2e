/* world.h: a whole cluster, its network, disks, clocks and clients, in virtual time.
 *
 * One seed decides everything: equal seeds give equal traces, event for event. Time is in
 * microseconds of the world; each node has a monotonic clock of its own rate and a wall clock that
 * may jump.
 *
 *   world.c    the order of events, the way from the first one to the verdict
 *   node.c     one process: turns cut into single effects, between any two of which it may stop
 *   network.c  packets and links
 *   faults.c   which misfortune when; healing
 *   damage.c   what befalls the files of a process that is down, or of one that runs
 *   power.c    what a power failure would leave of a node that does not sync each write
 *   members.c  the operator: adds, removes and replaces nodes
 *   wipes.c    lost data directories, and the nodes that replace them by themselves
 *   clients.c  what clients ask, and the history of what they were told; beside it more
 *              workloads: appending.c, caching.c, counting.c, granting.c, jobs.c, presence.c,
 *              publishing.c, replicating.c, searching.c, streams.c
 *   crashing.c commands that kill the node that applies them
 *   cluster_mode.c  turns cluster-enabled on and off
 *   pausing.c  sends CLIENT PAUSE and CLIENT UNPAUSE
 *   hanging.c  what must hold while a disk hangs
 *   slow_entries.c  entries that count as slow, so that leaders announce their commits
 *   due_keys.c  no key is served after the leader's clock has reached its expiry
 *   witnesses.h  seeds with witnesses: roles.c, witness_checks.c, witness_stages.c
 *   checks.c   what must hold after each step
 *   agents/    clients that connect through the agent (agents.h)
 *   memory/    the runs in which clients fill the nodes' memory (memory.h)
 *   shards/    runs several worlds as the shards of one cluster (coordinator.h)
 *
 * Nothing here knows which bug is planted. */
#pragma once

#include "base/random.h"
#include "resp/parse_reply.h"
#include "src/replica/state/replica.h"
#include "tests/simulator/disk.h"
#include "tests/simulator/history.h"

enum { NODES_MAX = RAFT_NODES_MAX, MEMBERS_MIN = 1, MEMBERS_MAX = 6, CLIENTS_MAX = 12 };
enum { GROUPS_MAX = 3 };

/* The kinds of faults; a seed has a random subset of them. */
#define FAULTS(X)                                                                                  \
    X(delays)                                                                                      \
    X(drops)                                                                                       \
    X(duplicates)                                                                                  \
    X(reorderings)                                                                                 \
    X(partitions)                                                                                  \
    X(one_way_cuts)                                                                                \
    X(replays)                                                                                     \
    X(mangled_packets)                                                                             \
    X(misdirections)                                                                               \
    X(link_resets)                                                                                 \
    X(slow_disks)                                                                                  \
    X(kills)                                                                                       \
    X(power_losses)                                                                                \
    X(blackouts)                                                                                   \
    X(clean_stops)                                                                                 \
    X(pauses)                                                                                      \
    X(busy_spells)                                                                                 \
    X(clock_jumps)                                                                                 \
    X(clock_drifts)                                                                                \
    X(disk_errors)                                                                                 \
    X(full_disks)                                                                                  \
    X(bit_flips)                                                                                   \
    X(truncations)                                                                                 \
    X(lost_names)                                                                                  \
    X(misplaced_writes)                                                                            \
    X(decays)                                                                                      \
    X(disconnections)                                                                              \
    X(members)                                                                                     \
    X(sieges)                                                                                      \
    X(hung_disks)                                                                                  \
    X(role_changes)                                                                                \
    X(frozen_clocks)
#define FAULT_ENUMERATOR(name) FAULT_##name,
enum fault { FAULTS(FAULT_ENUMERATOR) FAULT_COUNT };
#undef FAULT_ENUMERATOR

/* What stays with one node although all else is mended: those that are well have to serve all the
 * same. */
#define AILMENTS(X) X(none) X(dead) X(flaps) X(deaf) X(mute) X(slow_disk) X(full_disk) X(hung_disk)
#define AILMENT_ENUMERATOR(name) AILMENT_##name,
enum ailment { AILMENTS(AILMENT_ENUMERATOR) AILMENT_COUNT };
#undef AILMENT_ENUMERATOR

/* What a run, or many, have met. */
#define FIGURES(X)                                                                                 \
    X(steps)                                                                                       \
    X(virtual_us)                                                                                  \
    X(packets)                                                                                     \
    X(elections)                                                                                   \
    X(operations)                                                                                  \
    X(acknowledged)                                                                                \
    X(acknowledged_writes)                                                                         \
    X(groups)                                                                                      \
    X(unknown)                                                                                     \
    X(resends_answered)                                                                            \
    X(not_executed)                                                                                \
    X(batches_resent)                                                                              \
    X(batches_duplicate)                                                                           \
    X(batches_given_up)                                                                            \
    X(commands_withdrawn)                                                                          \
    X(batches_deferred)                                                                            \
    X(batches_revoked)                                                                             \
    X(reads_lease)                                                                                 \
    X(reads_index)                                                                                 \
    X(reads_in_batch)                                                                              \
    X(script_uses_proposed)                                                                        \
    X(ticks_proposed)                                                                              \
    X(operators_asked)                                                                             \
    X(verifications)                                                                               \
    X(commits_announced)                                                                           \
    X(busy_heard)                                                                                  \
    X(interrupted_turns)                                                                           \
    X(calm_seeds)                                                                                  \
    X(nodes_added)                                                                                 \
    X(nodes_replaced)                                                                              \
    X(nodes_removed)                                                                               \
    X(snapshots_begun)                                                                             \
    X(snapshots_made)                                                                              \
    X(snapshots_failed)                                                                            \
    X(snapshots_loaded)                                                                            \
    X(snapshots_kept)                                                                              \
    X(snapshots_received)                                                                          \
    X(snapshots_installed)                                                                         \
    X(reloads)                                                                                     \
    X(rollbacks)                                                                                   \
    X(snapshot_parts_sent)                                                                         \
    X(snapshot_parts_resumed)                                                                      \
    X(log_cuts)                                                                                    \
    X(objects_checked)                                                                             \
    X(configurations)                                                                              \
    X(undecided)                                                                                   \
    X(digests_compared)                                                                            \
    X(lost_sectors)                                                                                \
    X(files_reused)                                                                                \
    X(overlapped_writes)                                                                           \
    X(background_syncs)                                                                            \
    X(unsynced_power_losses)                                                                       \
    X(inline_appends)                                                                              \
    X(jobs_taken)                                                                                  \
    X(jobs_lost)                                                                                   \
    X(entries_taken)                                                                               \
    X(entries_claimed)                                                                             \
    X(entries_acknowledged)                                                                        \
    X(entries_followed)                                                                            \
    X(slot_refusals)                                                                               \
    X(slot_indexes_checked)                                                                        \
    X(client_pauses)                                                                               \
    X(evictions_asked)                                                                             \
    X(counted)                                                                                     \
    X(exec_conditions_held)                                                                        \
    X(exec_conditions_failed)                                                                      \
    X(cached)                                                                                      \
    X(invalidated)                                                                                 \
    X(rights_changed)                                                                              \
    X(rights_used)                                                                                 \
    X(rights_missed)                                                                               \
    X(transactions)                                                                                \
    X(messages_published)                                                                          \
    X(publish_direct)                                                                              \
    X(messages_heard)                                                                              \
    X(subscription_events)                                                                         \
    X(rosters_compared)                                                                            \
    X(leader_events)                                                                               \
    X(member_events)                                                                               \
    X(full_syncs)                                                                                  \
    X(partial_syncs)                                                                               \
    X(effect_bytes_compared)                                                                       \
    X(apply_crashes)                                                                               \
    X(skips_automatic)                                                                             \
    X(skips_forced)                                                                                \
    X(halts_behind_a_peer)                                                                         \
    X(tolerances_checked)                                                                          \
    X(repairs)                                                                                     \
    X(votes_lost_together)                                                                         \
    X(packets_refused)                                                                             \
    X(packets_harmless)
/* The same for runs with several shards. */
#define SHARD_FIGURES(X)                                                                           \
    X(shards_joined)                                                                               \
    X(mutual_meetings)                                                                             \
    X(shards_reconnected)                                                                          \
    X(shards_forgotten)                                                                            \
    X(forgets_refuted)                                                                             \
    X(shards_lost)                                                                                 \
    X(splits)                                                                                      \
    X(splits_with_two_owners)                                                                      \
    X(orders_accepted)                                                                             \
    X(goals_reached)                                                                               \
    X(shards_drained)                                                                              \
    X(clusters_formed_by_claims)                                                                   \
    X(claims_beaten_after_join)                                                                    \
    X(restores_completed)                                                                          \
    X(restores_reloaded)                                                                           \
    X(restores_only_resumed)                                                                       \
    X(restorers_killed)                                                                            \
    X(shards_restored)                                                                             \
    X(migrations_succeeded)                                                                        \
    X(migrations_failed)                                                                           \
    X(migrations_cancelled)                                                                        \
    X(steps_frozen)                                                                                \
    X(steps_given)                                                                                 \
    X(steps_aborted)                                                                               \
    X(steps_side_by_side)                                                                          \
    X(oversized_refused)                                                                           \
    X(oversized_moved)                                                                             \
    X(refused_by_maxmemory)                                                                        \
    X(refused_by_process)                                                                          \
    X(takes_delayed)                                                                               \
    X(changes_confirmed)                                                                           \
    X(changes_passed_on)                                                                           \
    X(changes_unconfirmed)                                                                         \
    X(homes_moved)                                                                                 \
    X(homes_inherited)                                                                             \
    X(catalogs_found_equal)                                                                        \
    X(catalogs_unified)                                                                            \
    X(keys_moved)                                                                                  \
    X(loads_during_steps)                                                                          \
    X(leaders_during_steps)                                                                        \
    X(object_evictions)                                                                            \
    X(backups_completed)                                                                           \
    X(dates_expired)                                                                               \
    X(messages_relayed)                                                                            \
    X(sharded_messages_heard)                                                                      \
    X(subscriptions_moved)                                                                         \
    X(moved_replies)                                                                               \
    X(moved_waiters)                                                                               \
    X(tryagain_replies)                                                                            \
    X(shard_messages)                                                                              \
    X(shard_messages_lost)                                                                         \
    X(shard_messages_repeated)                                                                     \
    X(shard_messages_late)                                                                         \
    X(shard_messages_replayed)                                                                     \
    X(shard_messages_astray)                                                                       \
    X(shard_link_cuts)                                                                             \
    X(followers_stalled)
/* The same for seeds with witnesses. */
#define WITNESS_FIGURES(X)                                                                         \
    X(witness_seeds)                                                                               \
    X(witness_elections)                                                                           \
    X(witness_compactions)                                                                         \
    X(witness_installs)                                                                            \
    X(witness_scrubs)                                                                              \
    X(witness_scrub_errors)                                                                        \
    X(witness_refusals)                                                                            \
    X(witness_reads_refused)                                                                       \
    X(witness_promises)                                                                            \
    X(witnesses_joined)                                                                            \
    X(witnesses_removed)                                                                           \
    X(last_data_node_kept)                                                                         \
    X(became_witness)                                                                              \
    X(became_witness_blocked)                                                                      \
    X(became_data_node)                                                                            \
    X(successions)                                                                                 \
    X(successions_priority_0)                                                                      \
    X(successions_halted)                                                                          \
    X(successions_restarted)                                                                       \
    X(witness_copies_loaded)                                                                       \
    X(digests_diverged)
/* The same for runs with --standalone. */
#define STANDALONE_FIGURES(X)                                                                      \
    X(gentle_seeds)                                                                                \
    X(standalone_replies)                                                                          \
    X(origins_lost)                                                                                \
    X(idle_checks)                                                                                 \
    X(commands_ordered)                                                                            \
    X(split_commands)                                                                              \
    X(split_objects) X(scans_completed) X(cluster_flushes) X(database_transactions)
/* The same for runs with --search. */
#define SEARCH_FIGURES(X) X(queries_checked) X(queries_in_transactions) X(queries_waited)
/* The same for runs with --memory. */
#define MEMORY_FIGURES(X)                                                                          \
    X(evictions_for_maxmemory)                                                                     \
    X(evictions_for_member)                                                                        \
    X(evictions_for_absent)                                                                        \
    X(keys_evicted) X(writes_refused) X(values_delivered) X(flushes_when_full)
/* The same for runs with --wipes. */
#define WIPE_FIGURES(X)                                                                            \
    X(wipes)                                                                                       \
    X(wipes_of_learners)                                                                           \
    X(wipes_while_joint)                                                                           \
    X(wipes_of_majorities) X(directories_returned) X(lost_learners_removed) X(rejoins)
/* The same for seeds with an agent. */
#define AGENT_FIGURES(X)                                                                           \
    X(agent_seeds) X(agent_rounds) X(agent_moves) X(agent_failures) X(single_faults)
struct figures {
#define FIGURE(name) uint64_t name;
    FIGURES(FIGURE)
    SHARD_FIGURES(FIGURE)
    WITNESS_FIGURES(FIGURE)
    SEARCH_FIGURES(FIGURE)
    STANDALONE_FIGURES(FIGURE)
    MEMORY_FIGURES(FIGURE)
    WIPE_FIGURES(FIGURE)
    AGENT_FIGURES(FIGURE)
#undef FIGURE
    uint64_t faults[FAULT_COUNT];
    uint64_t ailments[AILMENT_COUNT];
};

enum seed_choice { SEEDS_SOME, SEEDS_ALL, SEEDS_NONE };

struct world_options {
    uint64_t seed;
    uint32_t nodes;                         /* 0: the seed decides */
    uint32_t planted_raft, planted_replica; /* for the replicas only */
    uint32_t planted_shards;                /* enum shard_planted */
    uint32_t planted_witness;               /* enum witness_planted */
    uint32_t planted_journal;               /* enum journal_planted */
    uint32_t planted_search;                /* enum search_planted */
    uint32_t planted_gateway;               /* enum gateway_planted */
    uint32_t planted_restore;               /* enum source_planted */
    uint32_t planted_memory;                /* enum memory_planted */
    uint32_t planted_agent;                 /* enum agent_planted */
    enum seed_choice witnesses, agents;
    bool has_memory;     /* memory/memory.h */
    bool has_search;     /* searching.c */
    bool has_wipes;      /* wipes.c */
    bool has_sieges;     /* in every seed that is not calm */
    bool has_slow_nodes; /* most faults are pauses, and every ailment is a slow disk */
    bool forces_skips;   /* a command is skipped that a partitioned node has applied */
    bool has_shards;     /* several Raft groups */
    bool has_restores;   /* in every seed: shards/restores.h */
    bool has_standalone; /* and clients that do not follow slots: shards/standalone.h */
    bool trace;          /* a line an event on standard output */
};

/* One run's outcome; plain memory, so that it can be shared between processes. */
struct world_result {
    bool finished, violated;
    char violation[512];
    uint64_t trace_hash;
    struct figures figures;
    /* The longest that it took until all that were well served again, and in per cent of the
     * election time-out. */
    uint64_t recovery_us, recovery_percent;
};

void world_run(const struct world_options *options, struct world_result *result);

/* --- the parts, for each other -------------------------------------------------------------- */

enum event_kind {
    EVENT_PACKET,        /* to, from, chunk */
    EVENT_LINK,          /* to: the node that is told; from: the peer; value: 1 up, 0 down */
    EVENT_TO_NODE,       /* connection, chunk; NULL: the client has closed */
    EVENT_TO_CLIENT,     /* connection, chunk; NULL: the node has closed */
    EVENT_CLIENT,        /* to: a client's next act */
    EVENT_START,         /* to: a node's process */
    EVENT_FAULT,         /* the next misfortune; value: 1 if another one is not to be planned */
    EVENT_FLAP,          /* a link of the ailing node's comes or goes; to: its peer */
    EVENT_FAULT_IS_OVER, /* value: which; to, from: whose */
    EVENT_SIEGE,         /* the next act of one; value: which; to: the leader; from: its rival */
    EVENT_WATCHDOG,      /* to: whose looks at its loop; value: the boot it belongs to */
    EVENT_OPERATOR,      /* looks after members */
    EVENT_AGENT,         /* its tick */
    EVENT_SHARD_MESSAGE, /* to: a node; from: a group; chunk */
    EVENT_RESTORE,       /* the next act of those in shards/restores.h */
    EVENT_SHARD_FAULT,   /* the next fault of the links between groups */
};

struct event {
    uint64_t at_us, order;
    enum event_kind kind;
    uint32_t to, from;
    uint64_t value; /* of a packet: its sender's uuid; 0: not told */
    struct connection *connection;
    struct chunk *chunk;
    bool is_hostile; /* of a packet: the sender never sent it so; it may be refused */
};

struct connection {
    struct world *world;
    uint32_t id;
    uint32_t client, node;             /* CLIENTS_MAX and 0 stand for the agent */
    bool open;                         /* at the node; false for ever once it is gone there */
    struct session *session;           /* NULL: nothing was read yet, or not open */
    struct buffer arrived;             /* sent by the client, not yet read by the node */
    bool closed_by_client;             /* the node may not have noticed yet */
    uint64_t to_node_us, to_client_us; /* when the last bytes arrive: it is in order */
    struct farewell *farewell;         /* jobs.c: its client has left, and waited for something */
    uint64_t probe_value;              /* pausing.c: the last acknowledged one; 0: none */
    struct agent_channel *channel;     /* agents.c: its end of the connection, while that is open */
    uint32_t delayed;                  /* agents.c: how many arrivals a partition holds back */
};

enum { INBOX_SHARD_MESSAGE = -2, INBOX_MEET = -3 };
struct inbox_item {
    uint32_t from;
    int link;            /* 1 up, 0 down, -1: a packet; or INBOX_… */
    uint64_t uuid;       /* of the sender, as its connection has proved it; 0: not told */
    struct chunk *chunk; /* of a packet */
    bool is_hostile;
};

enum phase {
    PHASE_IDLE,
    PHASE_EVENTS,
    PHASE_EARLY_EFFECTS,
    PHASE_EARLY_APPEND,
    PHASE_TURN_END,
    PHASE_INLINE_APPEND,
    PHASE_EFFECTS
};
enum doom {
    DOOM_NONE,
    DOOM_PAUSE,
    DOOM_FREEZE, /* a pause that none of its clocks shows, as in a virtual machine */
    DOOM_BUSY,
    DOOM_KILL,
    DOOM_POWER_LOSS,
    DOOM_BLACKOUT,
    DOOM_STOP
};
enum doom_place { DOOM_ANYWHERE, DOOM_AT_DISK, DOOM_AT_EVENT, DOOM_PLACES };

/* hanging.c: one node's disk, as another node could know it. */
struct hang_view {
    uint64_t since_us;             /* hung and able to report it; 0: not */
    uint64_t led_term, last_index; /* of the observer when it first led beyond the grace period */
};

struct node {
    struct world *world;
    uint32_t id;
    bool exists;                 /* false: not yet, or not any more */
    uint64_t uuid;               /* of its directory */
    uint64_t log_retain;         /* how much of its log it keeps behind snapshots */
    struct raft_position joined; /* see raft_config */
    struct replica *replica;     /* NULL: down */
    uint32_t protocol;           /* that its process announces */
    struct simulated_disk *disk;
    struct simulated_disk_config disk_config;
    uint64_t operation; /* the last one that an operator asked of it; all up to it may be open */

    enum phase phase;
    uint32_t events_left; /* of this turn */
    uint64_t ready_us;    /* busy or paused until then */
    enum doom doom;       /* what happens after doom_in more effects */
    uint32_t doom_in;
    enum doom_place doom_place; /* which effects these are */
    uint64_t pause_us;
    uint64_t turn_began_us; /* by the world's clock */
    bool owes_tick;         /* the last turn was long */
    bool has_appended;      /* inline, so the next iteration is due at once */
    bool has_long_turns;
    uint64_t waited_at_index; /* announced, and not applied by the end of the last turn; or 0 */
    uint32_t commands_left;   /* until this turn counts as long */
    uint64_t busy_until_us;   /* inside one long turn until then */
    uint64_t held_until_us;   /* the same, or it stood still */
    struct replica_presence presence; /* as of the last turn's end */
    bool stopping;                    /* was asked to end by itself */
    uint64_t handing_over_term;       /* the last in which it has told another one to campaign */
    bool damage_is_due;               /* when it is down next: this kind of it */
    enum fault damage;
    bool is_damaged;        /* its disk was hit; until it has lost nothing any more */
    uint64_t fed_index;     /* of the snapshot that last came to it */
    uint64_t spoiled_index; /* of the last received snapshot that was a candidate for corruption */
    bool vote_goes;         /* both copies of it are about to be hit */
    bool lost_vote;         /* they were; until it is written again */
    bool was_damaged;       /* at any time */
    /* What was hit while its process runs: that file, until it is gone; id 0: none. */
    char decayed_name[DISK_NAME_SIZE];
    uint64_t decayed_id;
    uint64_t submitted, taken; /* disk requests; events within a turn */

    struct inbox_item *inbox;
    size_t inbox_first, inbox_count, inbox_capacity;
    /* Bytes that were read when the process stopped, and the moment taken right afterwards. */
    struct connection *read_connection;
    size_t read_size;
    struct replica_moment read_moment;

    struct apply_marker marker; /* outlives the process, but not a loss of power */
    bool has_crashed;           /* in the call that it is in: it ends with this marker */
    struct apply_marker marker_at_crash;
    uint64_t crashed_us; /* when a crashing command last killed it; 0: never */
    uint64_t halt_traced;

    /* A snapshot that this process is writing. */
    struct snapshot_writer *snapshot_writer; /* NULL: the whole state has been read */
    uint64_t snapshot_digest;                /* of the state that it is of */
    struct buffer snapshot;                  /* the whole file; empty: none */
    size_t snapshot_written;
    char snapshot_name[DISK_NAME_SIZE];
    struct bytes snapshot_piece; /* on its way */

    uint64_t clock_offset_us, clock_rate; /* rate: of CLOCK_RATE_ONE */
    int64_t wall_offset_ms;
    /* Its clock stands still in this period, and has lost `frozen_us` in earlier ones. */
    uint64_t frozen_from_us, frozen_until_us, frozen_us;
    bool link_up[NODES_MAX + 1]; /* as this process sees it */
    uint64_t boots, boot_seed;

    struct hang_view hang_views[NODES_MAX + 1];

    /* Seeds with witnesses. */
    bool is_witness;           /* its process, or the last one */
    bool changes_role;         /* at its next start */
    bool has_run;              /* some process of it has finished its start-up */
    bool had_blocked_clients;  /* when its process ended */
    struct skip promise;       /* crashing.c: the one that it gave as a witness; index 0: none */
    uint64_t checked_snapshot; /* the index of this process's snapshot */

    /* checks.c */
    uint64_t parses_at_index; /* the applied index while a client's bytes are passed in; else 0 */
    bool recovered;           /* has been compared with what was durable when the process ended */
    uint64_t durable_index, durable_term;
    uint64_t settled_index, settled_term; /* committed and durable, when no restart was open */
    struct members members; /* in force there after the last step, or when its process ended */
    bool members_are_known; /* of this process */
    uint64_t members_index;
    uint64_t members_term; /* of the entry there */
    uint64_t checked_commit, checked_last, checked_last_term, checked_applied, led_term;
    uint64_t looked_for_releases; /* publishing.c: in its log, up to there */
    /* clients.c: an acknowledged write that was asked for after the last healing */
    bool serves_again;
    bool is_dead; /* and stays so */
};

enum { CLOCK_RATE_ONE = 10000 };

struct link {
    bool cut, reorders;
    uint32_t drop_per_mille, duplicate_per_mille;
    uint64_t cut_until_us, delay_min_us, delay_max_us;
    uint64_t bulk_lost_until_us; /* of its two connections only the one for control lives */
    uint64_t last_us[2];         /* control and bulk: when the last packet arrives */
};

/* What the operator is at who changes the members: one change at a time, asked for until its
 * outcome is known. */
struct member_plan {
    bool is_open, is_busy;     /* busy: never rests */
    bool takes_last_data_node; /* so it has to be refused */
    struct replica_change change;
    uint32_t asked; /* node */
    uint64_t asked_boot, ticket;
    uint64_t next_uuid;
    uint32_t leaving;       /* nodes that it wants gone, as bits 1 << id */
    uint32_t newly_leaving; /* of those: by the change that is open */
};

/* witnesses.h. Sets of nodes are bits 1 << id. */
struct witnesses {
    bool is_used;              /* in this seed */
    uint32_t without_priority; /* the node with raft-priority 0, or 0 */

    uint64_t commit_index, healed_index; /* now, and at the last healing */
    struct buffer log_bytes; /* a uint64_t for each committed entry: the log's size up to there */
    uint64_t largest_entry;
    uint64_t stamp_ms; /* of the last committed entry */
    bool knows_stamp;
    uint32_t wrong_clocks; /* the nodes whose wall clocks have jumped */
    bool time_is_excused;  /* such clocks may have set log time */

    bool had_succession;
    uint32_t survivor; /* the only data node that stays up to date before it */
    uint32_t halted;   /* the nodes that have halted since that one was lost */
    uint32_t diverged; /* the node that reports a wrong digest, or 0 */
};

struct world {
    const struct world_options *options;
    struct world_result *result;
    struct coordinator *coordinator; /* NULL: this is the only group */
    uint32_t group;                  /* from 0 */
    int64_t wall_skew_ms;            /* of all its nodes */
    struct random random;
    uint64_t now_us, order;
    struct event *events; /* a binary heap */
    size_t event_count, event_capacity;

    uint32_t node_count;              /* the highest id so far */
    struct node nodes[NODES_MAX + 1]; /* by id */
    struct members founders;
    struct member_plan member_plan;
    struct link links[NODES_MAX + 1][NODES_MAX + 1];
    struct command_registry *registry;
    struct replica_config replica_config; /* what all nodes share */
    uint64_t upgrade_us; /* a node that starts before this time announces LEVEL_FLOOR */

    bool fault_on[FAULT_COUNT];
    uint64_t fault_gap_us;
    uint64_t lull_until_us; /* clients ask for nothing until then */
    /* Nothing happens that is a reason to elect another leader: one node that does not lead has all
     * the trouble, and whoever is busy is so for less than busy_max_us. */
    bool is_calm;
    bool has_single_faults; /* agents/single_faults.c, in place of the usual schedule */
    uint32_t scapegoat;     /* that node; 0: not chosen yet */
    bool healed;
    uint32_t healings;     /* how often */
    enum ailment ailment;  /* of that node, while the others are well */
    uint64_t slow_disk_us; /* what a write there may take, if that is its ailment */
    uint32_t ailing;       /* 0: none */
    uint32_t looked_at;    /* the leader that should stay one */
    uint32_t damaged_max;  /* at a time */
    bool is_hopeless;      /* there were once more than can be supplied */
    bool has_hung;         /* some disk, at any time */
    bool was_alone;        /* some node was once the only voter */

    struct past *past; /* network.c: packets of all times */
    struct clients *clients;
    struct appending *appending;
    struct counting *counting;
    struct crashing *crashing; /* NULL: not in this seed */
    struct caching *caching;
    struct granting *granting;
    struct jobs *jobs;
    struct streams *streams;
    struct publishing *publishing;
    struct presence *presence;
    struct replicating *replicating; /* NULL: not in this seed */
    struct searching *searching;     /* NULL without --search */
    struct wipes *wipes;             /* NULL without --wipes */
    struct node_memory *memory;      /* NULL without --memory */
    struct filling *filling;         /* likewise */
    struct agents *agents;           /* NULL: not in this seed */
    struct witnesses witnesses;
    struct checks *checks;
    uint64_t log_ms; /* the latest stamp of an entry that any node has ever applied */
};

/* world.c */
uint64_t world_below(struct world *world, uint64_t bound);
uint64_t world_between(struct world *world, uint64_t low, uint64_t high); /* inclusive */
bool world_chance(struct world *world, uint32_t per_mille);
/* A span at the cluster's own pace, long enough to matter and short enough to meet others: from
 * per_mille of the election timeout up to that doubled so often, each doubling as likely. */
uint64_t world_paced_us(struct world *world, uint32_t per_mille, uint32_t doublings);
void world_at(struct world *world, uint64_t at_us, struct event event);
PRINTF_LIKE(2, 3) void world_violation(struct world *world, const char *format, ...);
/* Enters an event into the trace: its numbers into the hash, its line if lines are wanted. */
PRINTF_LIKE(3, 4)
void world_trace(struct world *world, uint64_t number, const char *format, ...);

/* For a caller that runs several worlds. Those after the first share its registry and clients. */
void world_set_up(struct world *world, const struct world *first);
void world_tear_down(struct world *world);
/* The node that is due first, and when; NULL and UINT64_MAX if all wait. */
struct node *world_next_node(struct world *world, uint64_t *due_us);
void world_run_event(struct world *world);             /* the first one */
uint64_t world_patience_us(const struct world *world); /* for a stage after the healing */
/* The time to send the largest snapshot, which is seconds with the smallest parts. */
uint64_t world_transfer_us(const struct world *world);

/* For stages. Returns whether `done` came true in time; true if it is NULL. */
bool world_run_until(struct world *world, uint64_t end_us, bool (*done)(struct world *world));
/* The liveness check after a healing. Returns false if the run ends here. */
bool world_comes_back(struct world *world);

/* A node with an empty disk. */
void world_make_node(struct world *world, uint32_t id, uint64_t uuid, struct raft_position joined);
/* One that exists, by chance; or the i-th, counted round and round. */
uint32_t world_count_nodes(const struct world *world);
uint32_t world_any_node(struct world *world);
uint32_t world_any_data_node(struct world *world);
uint32_t world_nth_node(const struct world *world, uint32_t i);
/* When all nodes agree: the one that is furthest, and what it answers to a command that reads (its
 * words parted by single spaces). *text holds the bytes that the answer points to. */
struct replica *world_newest(const struct world *world);
struct reply_value *world_look(const struct world *world, const char *words, struct buffer *text);

/* members.c */
void members_strike(struct world *world);
void members_tend(struct world *world);
bool members_node_runs(const struct node *node);
/* Creates the node with this uuid if `asked` has it in a committed configuration; else NULL. */
const struct member *members_admit(struct world *world, const struct node *asked, uint64_t uuid);
void members_start(struct world *world, uint32_t id); /* that node, once it has its role */
/* Nothing is under way, the nodes that exist are the members, and all of them vote. */
bool members_are_settled(const struct world *world);
/* The same, and this node knows for good: a node that has lost its vote asks those that it knows
 * for their terms, and they have to be there. */
bool members_are_settled_for(const struct world *world, const struct node *node);
/* Its origin may be closed at any time, without that those who listen on it can know. */
bool members_may_leave(const struct world *world, uint32_t node);
/* In a line: the members, and which nodes there are. */
void members_describe(const struct world *world, struct buffer *out);

/* wipes.c */
void wipes_create(struct world *world);
void wipes_strike(struct world *world);
void wipes_tend(struct world *world);
void wipes_when_voters_change(struct world *world, uint32_t newcomers);
/* These do nothing without --wipes. */
void wipes_node_stopped(struct world *world, const struct node *node);
void wipes_heal(struct world *world);
bool wipes_are_open(const struct world *world); /* a machine is lost, or about to be */

/* node.c */
bool world_defers(const struct world *world); /* Nodes run out of memory in this seed. */
void node_start(struct world *world, struct node *node);
void node_kill(struct world *world, struct node *node, bool power_loss);
void world_black_out(struct world *world); /* The power is gone everywhere at once. */
/* Its clock runs again from this time on, at the latest. */
void node_thaw(struct node *node, uint64_t world_us);
uint64_t node_clock_us(const struct world *world, const struct node *node); /* its monotonic one */
/* The first moment of the world at which that clock shows `us`. */
uint64_t node_world_us(const struct node *node, uint64_t us);
uint64_t world_wall_ms(const struct world *world); /* what a correct wall clock shows */
/* The present, by both its clocks. */
struct replica_moment node_moment(const struct world *world, const struct node *node);
/* When the node has something to do; UINT64_MAX: it waits for others. */
uint64_t node_due_us(struct world *world, const struct node *node);
/* The version that the handshake of these two chooses. */
uint32_t node_protocol_with(const struct node *node, const struct node *peer);
/* Its watchdog speaks, if the loop is inside a long turn (SAFETY 16). */
void node_watchdog(struct world *world, const struct event *event);
/* Its next effects, until the end of a turn or until it stops. */
void node_run(struct world *world, struct node *node);
bool node_lacks_disk_space(const struct node *node); /* It runs, and has not found any since. */
void node_put(struct node *node, struct inbox_item item);
void node_clear(struct world *world, struct node *node);
uint32_t world_leader(const struct world *world); /* of the highest term; 0: none */

/* network.c */
void network_calm(struct world *world); /* every link as it is without faults */
void network_send(struct world *world, uint32_t from, struct replica_packet *packet);
/* One of the past comes once more, whole or mangled, or goes where it was not sent. */
void network_strike(struct world *world, enum fault fault);
void network_clear(struct world *world);
void network_packet_arrives(struct world *world, struct event *event);
/* Tells `to` about its link to `from`, if that is still true by then. */
void network_link_changes(struct world *world, const struct event *event);
void network_calm_node(struct world *world, uint32_t id); /* its links to all others */
void network_node_started(struct world *world, uint32_t id);
void network_node_stopped(struct world *world, uint32_t id);

/* faults.c */
const char *faults_name(enum fault fault);
void faults_choose(struct world *world);
void faults_next(struct world *world, const struct event *event);
void faults_end(struct world *world, const struct event *event);
/* Ends all faults; but for what ails one node, if `leaves_one`. */
void faults_heal(struct world *world, bool leaves_one);
/* One node of a cluster that is well falls ill. */
void faults_fall_ill(struct world *world);
void faults_keep_down(struct world *world, uint32_t id); /* until the next healing */
void faults_isolate(struct world *world, uint32_t id, uint64_t us);
void faults_hang_disk(struct world *world, struct node *node);
void faults_hang_one(struct world *world); /* a disk, until the next healing */
void faults_flap(struct world *world, const struct event *event);
/* There is a new leader, or a leader begins a change of the members: trouble likes such moments. */
void faults_when_power_changes(struct world *world);
/* Some parts of a snapshot have come to this node: likewise. */
void faults_when_fed(struct world *world, struct node *node);
/* This node has begun, as the leader, to change the voters; nobody has heard of it: likewise. */
void faults_when_voters_change(struct world *world, const struct node *leader);
void faults_siege(struct world *world, const struct event *event);

/* damage.c */
/* Plans it for the node's next end, if so many may be damaged. */
bool damage_plan(struct world *world, struct node *node, enum fault fault);
/* A bit flips in a file of a node that runs, if so many may be damaged. */
void damage_decay(struct world *world, struct node *node);
void damage_strike(struct world *world, struct node *node); /* The node is down now. */
uint32_t damage_count(const struct world *world);           /* nodes that are, or are about to be */
bool damage_of_votes(const struct world *world); /* some node has lost its vote, or is about to */
/* Some node has lost something, be it the vote alone, or is about to. */
bool damage_is_open(const struct world *world);
void damage_note_repair(struct world *world, struct node *node);
/* It runs, and neither votes nor leads until what it has lost is there again. */
bool damage_is_mute(const struct node *node);
/* The number of the log record up to which a power loss would take nothing. */
uint64_t damage_last_durable_record(struct simulated_disk *disk);

/* clients.c */
struct clients *clients_create(struct world *world);
void clients_destroy(struct clients *clients);
void clients_act(struct world *world, uint32_t client);
struct connection *clients_connect(struct world *world, uint32_t client, uint32_t node);
struct chunk *clients_chunk(struct bytes data);
/* `kind` is EVENT_TO_NODE or EVENT_TO_CLIENT. Without any bytes, the connection is closed. */
void clients_transmit(struct connection *connection, enum event_kind kind, struct bytes data);
/* One that is open at the agent and at a node, or NULL. */
struct connection *clients_any_link(struct world *world);
/* Since when a client of the agent has waited for any reply, apart from the workers; or UINT64_MAX.
 */
uint64_t clients_agent_wait_began_us(const struct world *world);
void clients_bytes_at_node(struct world *world, struct event *event);
void clients_bytes_at_client(struct world *world, struct event *event);
/* A connection of this node with something to read, or NULL. */
struct connection *clients_readable(struct world *world, uint32_t node);
void clients_output(struct session *session);
/* Where a client is, or goes next. */
bool clients_caches(const struct world *world, uint32_t client);
bool clients_follows_events(const struct world *world, uint32_t client);
uint32_t clients_node_of(const struct world *world, uint32_t client);
/* The client's session, if this job is the last thing that the client has sent; otherwise NULL. */
const struct session *clients_session_of_job(const struct world *world, uint32_t client,
                                             uint64_t due);
/* Once a node of each group has applied a level, every later command runs at that level or above.
 */
bool clients_have_reached_level(const struct world *world, uint32_t level);
bool clients_only_reads(const struct world *world,
                        uint32_t client); /* and does not wait for replies */
bool clients_may_be_standalone(const struct world *world, uint32_t client); /* by its role */
/* Its client has not left it. */
bool clients_has_connection(const struct connection *connection);
/* The node has closed it. */
void clients_forget(struct world *world, struct connection *connection);
void clients_node_stopped(struct world *world, uint32_t node);
void clients_disconnect_one(struct world *world);
/* From now on every node has clients. */
void clients_spread(struct world *world);
void clients_stop(struct world *world); /* They finish what they have begun. */
bool clients_are_done(const struct world *world);
/* Asks every node for every object; then clients_are_done() again. */
void clients_ask_all(struct world *world);
void clients_resume_operators(struct world *world); /* with several shards, after the verdict */
void clients_judge(struct world *world);            /* The verdict on the history. */
/* The slot of an object that is in use. */
uint16_t clients_busy_slot(struct world *world);
/* Both choose one of the clients that send blocking commands to this group, if there is one. */
void clients_disconnect_worker(struct world *world);
uint32_t clients_node_of_worker(struct world *world); /* 0: none */
uint32_t clients_any_filler(struct world *world);     /* with --memory: one that is no operator */
/* When the oldest request without a reply was sent, apart from the operators'; or UINT64_MAX. */
uint64_t clients_oldest_request_us(struct world *world);
/* The history's time, which goes on with each call. */
uint64_t clients_moment(struct world *world);

/* appending.c: transactions are known by a number */
void appending_create(struct world *world);
void appending_destroy(struct world *world);
bool appending_is_wanted(struct world *world); /* now, by chance */
/* Writes a transaction of *count commands between MULTI and EXEC. */
uint64_t appending_ask(struct world *world, const struct connection *connection, struct buffer *out,
                       uint32_t *count);
/* The answer to its EXEC; false: that answers nothing like it. */
bool appending_take(struct world *world, uint64_t transaction, const struct reply_value *value);
/* All lists of generation `number` at one moment. */
uint64_t appending_ask_all(struct world *world, const struct connection *connection,
                           struct buffer *out, uint32_t number, uint32_t *count);
uint32_t appending_generations(const struct world *world);
void appending_judge(struct world *world);

/* counting.c: what a client does between its WATCH and its EXEC stands in a row: nothing else of it
 * may begin a transaction meanwhile */
void counting_create(struct world *world);
void counting_destroy(struct world *world);
bool counting_is_wanted(struct world *world, uint32_t client); /* now, by chance */
bool counting_is_open(const struct world *world, uint32_t client);
/* Writes what comes next; returns how many replies it will have. */
uint32_t counting_ask(struct world *world, uint32_t client, struct buffer *out);
bool counting_take(struct world *world, uint32_t client, uint32_t left,
                   const struct reply_value *value);
/* What was begun is not gone on with: UNWATCH comes next. */
void counting_give_up(struct world *world, uint32_t client);
void counting_client_lost(struct world *world, uint32_t client);
void counting_judge(struct world *world);

/* jobs.c: who waits for what others push. Each reply has a number, those of one request count down
 * to its last; JOBS_NONE: it is none of these. */
#define JOBS_NONE UINT64_MAX
void jobs_create(struct world *world);
void jobs_destroy(struct world *world);
bool jobs_are_wanted(struct world *world); /* now, by chance */
bool jobs_have_workers(const struct world *world);
/* Somebody waits, maybe without an end: more has to be pushed. */
bool jobs_are_awaited(const struct world *world);
/* The number of the request's first reply. */
uint64_t jobs_ask_push(struct world *world, uint32_t client, struct buffer *out);
uint64_t jobs_ask_take(struct world *world, uint32_t client, bool is_worker, struct buffer *out);
bool jobs_is_last(uint64_t due);
bool jobs_take(struct world *world, uint64_t due, const struct reply_value *value);
/* The connection is no more, by the client's own doing or the node's. */
void jobs_lost(struct world *world, uint64_t due, bool by_client);
/* What the client has left of a reply, and the numbers of all that it waits for; they pass on. */
void jobs_leave(struct world *world, struct connection *connection, struct bytes replies,
                uint64_t *due, uint32_t due_count);
void jobs_hear_late(struct world *world, const struct connection *connection, struct bytes bytes);
void jobs_leave_is_noticed(struct world *world, const struct connection *connection);
/* Its process is gone, or its place in the log. */
void jobs_node_forgets(struct world *world, uint32_t node);
/* The jobs' slot has moved without this node, so it cannot give back what its clients leave. */
void jobs_node_was_unheard(struct world *world, uint32_t node);
#define JOBS_HASH_TAG "{jobs}" /* of all their keys, with several shards */
void jobs_note_proposals(struct world *world, const struct node *node); /* after each effect */
void jobs_tend(struct world *world, const struct node *node);           /* at a turn's end */
void jobs_judge(struct world *world);

/* streams.c: a stream, its group of consumers, and who follows it; each request has one reply */
void streams_create(struct world *world);
void streams_destroy(struct world *world);
bool streams_are_wanted(struct world *world); /* now, by chance */
bool streams_have_workers(const struct world *world);
/* Somebody waits, maybe without an end: more has to be added. */
bool streams_are_awaited(const struct world *world);
uint64_t streams_ask(struct world *world, uint32_t client, bool is_worker, struct buffer *out);
uint64_t streams_ask_add(struct world *world, uint32_t client, struct buffer *out);
bool streams_take(struct world *world, uint64_t number, const struct reply_value *value);
void streams_lost(struct world *world, uint64_t number);
void streams_judge(struct world *world);

/* crashing.c: tend, hear, kill and note_decisions only in seeds that have it */
void crashing_create(struct world *world);
void crashing_tend(struct world *world, struct node *node); /* at a turn's beginning */
/* One more, beyond those of the seed's own schedule. */
void crashing_send(struct world *world, struct node *node);
void crashing_hear(struct world *world, struct node *node, struct session *session);
void crashing_kill(struct world *world, struct node *node);
void crashing_note_decisions(struct world *world, struct node *node);
/* Between a command and a forced skip of it, some other node may have had another state. */
bool crashing_excuses_digest(const struct node *node);
/* A forced skip has removed a command that some node had applied. The guard of a watched
 * transaction counts the changes before it, so it may then hold on one of the two states only. */
bool crashing_has_rewritten(const struct world *world);
uint64_t crashing_patience_us(const struct world *world);
void crashing_await_force(struct world *world); /* Prolongs the faults for --forced-skips. */
void crashing_judge(struct world *world);
void crashing_destroy(struct world *world);

/* replicating.c: tend and hear only in seeds that have it */
void replicating_create(struct world *world);
void replicating_destroy(struct world *world);
void replicating_tend(struct world *world, struct node *node); /* at a turn's beginning */
void replicating_hear(struct world *world, struct node *node, struct session *session);

/* cluster_mode.c */
bool cluster_mode_is_used(const struct world *world); /* in this seed */
bool cluster_mode_wants_switch(struct world *world);  /* now, at random */
void cluster_mode_write_switch(struct buffer *out, bool is_on);
void cluster_mode_check(struct world *world, const struct node *node); /* at a turn's beginning */

/* searching.c */
void searching_create(struct world *world);
void searching_destroy(struct world *world);
bool searching_is_wanted(struct world *world); /* now, at random */
/* Returns the request's number, which each of its replies is taken with. */
uint64_t searching_ask(struct world *world, struct buffer *out, uint32_t *replies);
bool searching_take(struct world *world, uint64_t number, const struct reply_value *value);
void searching_note_node(struct world *world, struct replica *replica); /* before it is destroyed */

/* pausing.c */
extern const struct command_family pausing_family;
bool pausing_is_wanted(struct world *world); /* now, at random: a pause or a probe */
void pausing_write(struct world *world, struct buffer *out);
void pausing_write_probe(const struct connection *connection, uint64_t value, struct buffer *out);
/* Checks the reply to a probe, or to an EXEC of one; false if it is wrong. */
bool pausing_take_probe(struct connection *connection, uint64_t value,
                        const struct reply_value *reply);

/* evicting.c */
bool evicting_is_wanted(struct world *world);                  /* now, by chance */
void evicting_write(struct bytes victims, struct buffer *out); /* RAFT EVICT */
void evicting_ask(struct world *world, struct bytes key, struct buffer *out);
void evicting_age_scripts(struct world *world);

/* publishing.c: two channels; whoever listens does nothing else on its connection */
void caching_create(struct world *world);
void caching_destroy(struct world *world);
void caching_begin(struct replica *replica, struct session *session); /* on a new connection */
/* Through the agent, commands do that. Each has a reply. */
enum { CACHING_GREETINGS = 2 };
void caching_greet(struct buffer *out);
void caching_run_hello(struct command_call *call);
void caching_run_tracking(struct command_call *call);
bool caching_has_clients(const struct world *world);
bool caching_is_wanted(struct world *world); /* now, by chance: to raise a counter */
uint32_t caching_raise(struct world *world, struct buffer *out);
bool caching_take_raised(struct world *world, uint32_t counter, const struct reply_value *value);
/* False: it knows, or has asked. */
bool caching_ask(struct world *world, uint32_t client, struct buffer *out, uint32_t *counter);
bool caching_take(struct world *world, uint32_t client, uint32_t counter,
                  const struct reply_value *value);
bool caching_hear(struct world *world, uint32_t client, const struct reply_value *value);
void caching_client_lost(struct world *world, uint32_t client);
void caching_look(struct world *world, uint32_t client); /* at what it keeps, at any time */
void caching_judge(struct world *world);

/* granting.c: users who lose and get rights; each reply has a number, those of one request follow
 * each other. Guests do nothing but what their user may. */
#define GRANTING_NONE UINT64_MAX
void granting_create(struct world *world);
void granting_destroy(struct world *world);
bool granting_has_guests(const struct world *world);
bool granting_is_wanted(struct world *world); /* now, by chance: an operator's act */
/* The number of the request's first reply. */
uint64_t granting_ask(struct world *world, uint32_t client, struct buffer *out);
uint64_t granting_work(struct world *world, uint32_t client, struct buffer *out); /* or none */
bool granting_is_last(const struct world *world, uint64_t number); /* of all so far */
bool granting_take(struct world *world, uint64_t number, const struct reply_value *value);
void granting_lost(struct world *world, uint64_t number);
void granting_client_lost(struct world *world, uint32_t client);
void granting_judge(struct world *world);

void publishing_create(struct world *world);
void publishing_destroy(struct world *world);
bool publishing_is_wanted(struct world *world); /* now, by chance */
bool publishing_has_listeners(const struct world *world);
/* Two clients keep changing their subscriptions, so a leader's messages alternate between the log
 * and direct delivery. */
bool publishing_is_busy(const struct world *world);
uint64_t publishing_ask(struct world *world, const struct connection *connection,
                        struct buffer *out);
bool publishing_take(struct world *world, uint64_t message, const struct reply_value *value);
/* From now on this node may cease to be a member. */
void publishing_node_leaves(struct world *world, uint32_t node);
/* After each step of a node: as leader it may have given up another's clients. */
void publishing_note_releases(struct world *world, struct node *node);
/* What a listener does next: it subscribes, and now and then it leaves. */
void publishing_listen(struct world *world, uint32_t client, struct buffer *out);
/* Something that a listener was sent; false: it is nothing for one. */
bool publishing_hear(struct world *world, uint32_t client, const struct reply_value *value);
/* The node's end of its connection is gone; it learns of that, behind what was on its way. */
void publishing_connection_ends(struct world *world, uint32_t client);
void publishing_client_lost(struct world *world, uint32_t client);
void publishing_judge(struct world *world);

/* presence.c: some listeners follow subscription, leader and member events instead */
void presence_create(struct world *world);
void presence_destroy(struct world *world);
bool presence_has_client(const struct world *world, uint32_t client); /* if it is a listener */
void presence_begin(struct world *world, uint32_t client, struct session *session);
void presence_ask(struct world *world, uint32_t client, struct buffer *out);
/* A reply or a push; false if it is wrong. */
bool presence_take(struct world *world, uint32_t client, const struct reply_value *value);
void presence_client_lost(struct world *world, uint32_t client);
/* Called once for each entry, in log order. `image` is NULL if it has left memory. `leader`: of
 * the entry's term. */
void presence_note_committed(struct world *world, const char *image, uint32_t leader);

/* due_keys.c */
const struct replica_observer *due_keys_observer(void);

/* slow_entries.c */
void slow_entries_configure(struct node *node, struct replica_config *config);
void slow_entries_check(struct world *world, struct node *node); /* after each turn's end */

/* hanging.c */
void hanging_register_commands(
    struct command_registry *registry);           /* storages_register(), watched */
void hanging_set_running_node(struct node *node); /* NULL: none */
uint64_t hanging_grace_us(const struct world *world);
void hanging_check(struct world *world, struct node *node); /* after each step */

/* checks.c */
/* Cuts the power of a copy of the node's disk, and checks what is left (power.c). */
void power_fail_copy(struct world *world, struct node *node);

struct checks *checks_create(void);
void checks_destroy(struct checks *checks);
void checks_node(struct world *world, struct node *node);
void checks_node_started(struct node *node);
void checks_node_stops(struct node *node); /* The process ends, whatever the reason. */
void checks_vote(struct world *world, const struct raft_message *message); /* as it is sent */
/* All nodes run, and have applied the same and the same state. */
bool checks_converged(struct world *world);
