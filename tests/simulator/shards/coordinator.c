/* coordinator.c: one run with several shards, from the seed to the verdict. */
#include "tests/simulator/shards/coordinator.h"

#include "base/memory.h"
#include "storages/core/cluster/shard_planted.h"
#include "tests/simulator/memory/memory.h"
#include "tests/simulator/shards/backups.h"
#include "tests/simulator/shards/catalogs.h"
#include "tests/simulator/shards/channels.h"
#include "tests/simulator/shards/claims.h"
#include "tests/simulator/shards/goals.h"
#include "tests/simulator/shards/limits.h"
#include "tests/simulator/shards/restores.h"
#include "tests/simulator/shards/splitting.h"
#include "tests/simulator/shards/standalone_errors.h"
#include "tests/simulator/witnesses.h"

enum { STEPS_MAX = 6000000, LOOK_US = 5000, SNAPSHOT_LOG_MIN = 3000 };

/* --- setting up ----------------------------------------------------------------------------- */

/* Steps and pieces are tiny, so that a few keys need many of both. */
static void configure_shards(struct world *world, struct shard_config *config) {
    config->list_members = links_list_members;
    config->planted = world->options->planted_shards;
    config->step_keys = 1u << world_below(world, 6);
    config->pace_percent = 60;
    config->step_bytes = 256u << world_below(world, 8);
    config->piece_bytes = 64u << world_below(world, 7);
    config->portion_bytes = config->piece_bytes / 2;
    config->report_us = world_paced_us(world, 1500, 2);
    config->retry_us = world_paced_us(world, 200, 2);
    config->step_timeout_us = world_paced_us(world, 1000, 3);
    config->job_timeout_us = config->step_timeout_us * world_between(world, 2, 12);
    config->hold_us = world_paced_us(world, 100, 6);
    config->sparse_bytes = goals_sparse_bytes(world->options->seed);
    if (random_mix(world->options->seed ^ 0x52) % 2 == 0) config->relay_bytes = 256;
}

void coordinator_configure(struct world *world) {
    struct replica_config *config = &world->replica_config;
    config->shards.requires_login = catalogs_hold_back;
    memset(config->cluster, 'a' + (int)world->group, sizeof(config->cluster));
    config->raft.election_us = world->coordinator->election_us * world_between(world, 10, 15) / 10;
    config->raft.heartbeat_us = config->raft.election_us / 4; /* Heartbeats are most of the cost. */
    config->raft.lease_margin_us = config->raft.election_us / 10;
    config->raft.disk_stall_us = config->raft.election_us * 10;
    config->raft.busy_max_us = config->raft.election_us * 25 / 2;
    config->silence_us = world_paced_us(world, 6000, 3);
    if (world_chance(world, 500)) config->give_up_wait_us = world_paced_us(world, 1000, 4);
    if (config->snapshot.log_min < SNAPSHOT_LOG_MIN) config->snapshot.log_min = SNAPSHOT_LOG_MIN;
    configure_shards(world, &config->shards);
    standalone_configure(world);
    /* Log time starts at the wall clock, so the groups' log times differ as well. */
    int64_t skew_ms = (int64_t)world_below(world, 16u << world_below(world, 20));
    world->wall_skew_ms = world_chance(world, 500) ? skew_ms : -skew_ms;
}

/* A group of one node is the cheapest to run. */
static uint32_t choose_node_count(struct random *random) {
    uint64_t chosen = random_below(random, 100);
    if (chosen < 3) return 5;
    return chosen < 45 ? 1 : 3;
}

/* A node that fails excuses missing jobs, which would hide those that a handover loses. */
static void keep_nodes_alive(struct world *world) {
    static const enum fault harmless[] = {
        FAULT_delays,      FAULT_duplicates,   FAULT_reorderings,   FAULT_slow_disks,
        FAULT_clock_jumps, FAULT_clock_drifts, FAULT_disconnections};
    bool was_on[FAULT_COUNT];
    memcpy(was_on, world->fault_on, sizeof(was_on));
    memset(world->fault_on, 0, sizeof(world->fault_on));
    for (size_t i = 0; i < COUNT_OF(harmless); i++)
        world->fault_on[harmless[i]] = was_on[harmless[i]];
}

static void set_up(struct coordinator *coordinator, const struct world_options *options,
                   struct world_result *result) {
    enum { UUIDS_PER_GROUP = 1000 };
    struct random random;
    random_init(&random, random_mix(options->seed ^ 0x5368617264));
    coordinator->group_count = random_below(&random, 100) < 65 ? 2 : 3;
    if (claims_are_wanted(options)) coordinator->group_count = GROUPS_MAX;
    coordinator->lost = NO_GROUP;
    coordinator->election_us = 25000 + random_below(&random, 25000);
    coordinator->meets_mutually = random_below(&random, 100) < 15;
    coordinator->evicts = random_below(&random, 100) < 40;
    coordinator->publishes = random_below(&random, 100) < 20 ||
                             (options->planted_shards & SHARD_PLANTED_SILENT_GAP) != 0;
    coordinator->trouble_per_mille = 30u << random_below(&random, 5);
    coordinator->favors_jobs = random_below(&random, 100) < 20;
    bool has_witnesses = roles_seed_has_witnesses(options);
    bool spares_nodes = random_below(&random, 100) < 70;
    struct world *first = &coordinator->groups[0];
    coordinator->standalone = standalone_create(options);
    coordinator->standalone_errors = standalone_errors_create();
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        struct world *world = &coordinator->groups[group];
        struct world_options *own = &coordinator->options[group];
        *own = *options;
        own->has_restores = restores_are_wanted(options);
        own->seed = random_next(&random);
        own->witnesses = has_witnesses ? SEEDS_ALL : SEEDS_NONE;
        if (own->nodes == 0)
            own->nodes = (coordinator->favors_jobs || has_witnesses) && group == 0
                             ? 3
                             : choose_node_count(&random);
        world->options = own;
        world->result = result;
        world->coordinator = coordinator;
        world->group = group;
        world->member_plan.next_uuid = (uint64_t)group * UUIDS_PER_GROUP;
        world_set_up(world, first);
        /* A step needs two groups at once, and a run is short. */
        world->fault_gap_us *= coordinator->group_count;
        if (world->memory == NULL) world->damaged_max = (world->node_count - 1) / 2;
        if (coordinator->favors_jobs && spares_nodes) keep_nodes_alive(world);
        standalone_limit_faults(world);
    }

    if (claims_are_wanted(options)) coordinator->claims = claims_create(first);
    if (restores_are_wanted(options)) {
        coordinator->restores = restores_create(first);
        coordinator->pipes = pipes_create(first);
    }
    coordinator->catalogs = catalogs_create(first);
    coordinator->limits = limits_create(first);
    coordinator->channels = channels_create();
    coordinator->goals = goals_create(options);
    coordinator->links = links_create(first);
    coordinator->operators = operators_create(first);
    coordinator->ownership = ownership_create(coordinator);
    coordinator->routing = routing_create();
    coordinator->dates = dates_create(first);
    coordinator->relay = relay_create(first);
    coordinator->backups = backups_create(first);
}

static void tear_down(struct coordinator *coordinator) {
    for (uint32_t group = coordinator->group_count; group-- > 0;)
        world_tear_down(&coordinator->groups[group]);
    catalogs_destroy(coordinator->catalogs);
    memory_release(coordinator->limits);
    memory_release(coordinator->channels);
    memory_release(coordinator->goals);
    claims_destroy(coordinator->claims);
    restores_destroy(coordinator->restores);
    pipes_destroy(coordinator->pipes);
    links_destroy(coordinator->links);
    operators_destroy(coordinator->operators);
    ownership_destroy(coordinator->ownership);
    memory_release(coordinator->routing);
    dates_destroy(coordinator->dates);
    memory_release(coordinator->relay);
    backups_destroy(coordinator->backups);
    standalone_destroy(coordinator->standalone);
    memory_release(coordinator->standalone_errors);
}

/* --- faults --------------------------------------------------------------------------------- */

static void start_faults(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        struct world *world = &coordinator->groups[group];
        world_at(world, world->now_us + world_below(world, 2 * world->fault_gap_us),
                 (struct event){.kind = EVENT_FAULT});
    }
    world_at(&coordinator->groups[0], 0, (struct event){.kind = EVENT_SHARD_FAULT});
}

void coordinator_stall_follower(struct world *world) {
    uint32_t leader = world_leader(world), follower = clients_node_of_worker(world);
    if (standalone_choices(world)->is_gentle) return;
    if (world->healed || world->is_calm || leader == 0 || follower == 0 || follower == leader)
        return;
    bool is_inbound = world_chance(world, 700);
    struct link *link =
        is_inbound ? &world->links[leader][follower] : &world->links[follower][leader];
    link->bulk_lost_until_us = world->now_us + world_paced_us(world, 700, 2);
    world_trace(world, follower, "the bulk connection of n%u stalls", follower);
    world->result->figures.followers_stalled++;
}

void coordinator_disturb(struct world *source, struct world *target) {
    if (source->healed || !world_chance(source, source->coordinator->trouble_per_mille)) return;
    uint64_t at_us = source->now_us + (10u << world_below(source, 10));
    struct event fault = {.kind = EVENT_FAULT, .value = 1};
    switch (world_below(source, 6)) {
    case 0:
    case 1:
        world_at(source, at_us, fault);
        break;
    case 2:
        world_at(target, at_us, fault);
        break;
    case 3:
        links_strike(source, target);
        break;
    case 4:
        coordinator_stall_follower(source);
        break;
    default:
        clients_disconnect_worker(source);
        break;
    }
}

/* --- running -------------------------------------------------------------------------------- */

/* The node of a group that is due first. Only the group's own events and turns change that. */
struct next_turn {
    struct node *node;
    uint64_t at_us;
};

/* One event or one turn, in the group that is due first. */
static void go_on(struct coordinator *coordinator, struct next_turn turns[GROUPS_MAX]) {
    uint32_t chosen = NO_GROUP;
    uint64_t due_us = UINT64_MAX;
    bool is_turn = false;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const struct world *world = &coordinator->groups[group];
        uint64_t event_us = world->event_count > 0 ? world->events[0].at_us : UINT64_MAX;
        if (group == coordinator->lost || (event_us >= due_us && turns[group].at_us >= due_us))
            continue;
        chosen = group;
        is_turn = turns[group].at_us < event_us;
        due_us = is_turn ? turns[group].at_us : event_us;
    }
    CHECK(chosen != NO_GROUP);
    struct world *world = &coordinator->groups[chosen];
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (coordinator->groups[group].now_us < due_us) coordinator->groups[group].now_us = due_us;
    if (is_turn)
        node_run(world, turns[chosen].node);
    else
        world_run_event(world);
    turns[chosen].node = world_next_node(world, &turns[chosen].at_us);
}

/* Returns whether `is_done` came true in time. It is called every LOOK_US. */
static bool run_for(struct coordinator *coordinator, uint64_t span_us,
                    bool (*is_done)(struct coordinator *coordinator)) {
    struct world *first = &coordinator->groups[0];
    struct next_turn turns[GROUPS_MAX] = {0};
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        turns[group].node = world_next_node(&coordinator->groups[group], &turns[group].at_us);
    uint64_t end_us = first->now_us + span_us, look_us = 0;
    while (first->now_us < end_us && !first->result->violated) {
        go_on(coordinator, turns);
        if (first->result->figures.steps >= STEPS_MAX)
            world_violation(first, "the nodes never come to rest");
        if (is_done == NULL || first->now_us < look_us) continue;
        if (is_done(coordinator)) return !first->result->violated;
        look_us = first->now_us + LOOK_US;
    }
    return false;
}

static bool has_what_is_awaited(struct coordinator *coordinator) {
    return coordinator->awaited != NULL && coordinator->awaited(&coordinator->groups[0]);
}

bool coordinator_run_for(struct coordinator *coordinator, uint64_t span_us,
                         bool (*is_done)(struct world *first)) {
    coordinator->awaited = is_done;
    return run_for(coordinator, span_us, has_what_is_awaited);
}

static bool has_two_shards(struct coordinator *coordinator) {
    return coordinator->groups[0].result->figures.shards_joined > 0;
}

static bool have_all_met(struct coordinator *coordinator) {
    return operators_have_met(coordinator);
}

static bool is_handing_over(struct coordinator *coordinator) {
    return ownership_has_open_step(&coordinator->groups[0]);
}

static bool clients_have_replies(struct coordinator *coordinator) {
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (!clients_are_done(&coordinator->groups[group])) return false;
    return true;
}

/* NULL if the group is at rest. */
static const char *unfinished(struct world *world) {
    if (world->group == world->coordinator->lost) return NULL;
    if (world->coordinator->split.has_begun) return splitting_unsettled(world->coordinator);
    for (uint32_t id = 1; id <= world->node_count; id++) {
        struct replica *replica = world->nodes[id].replica;
        if (replica == NULL) continue;
        if (node_lacks_disk_space(&world->nodes[id]))
            return "a node has not noticed that its disk has space again";
        if (replica_inflight_batches(replica) > 0 || replica_inflight_bytes(replica) > 0)
            return "a node has writes in flight";
        if (!standalone_gateway_rests(&world->nodes[id])) return "a gateway has writes in flight";
    }
    bool has_claims = world->coordinator->claims != NULL;
    const char *reason = has_claims ? claims_unfinished(world) : ownership_unfinished(world);
    if (reason == NULL && !has_claims) reason = catalogs_unfinished(world);
    if (reason == NULL && !has_claims) reason = goals_unfinished(world);
    if (reason == NULL) reason = witness_checks_unfinished(world);
    if (reason != NULL || checks_converged(world)) return reason;
    return "its nodes do not all serve, or do not agree";
}

static bool have_finished(struct coordinator *coordinator) {

    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (unfinished(&coordinator->groups[group]) != NULL) return false;
    return true;
}

static bool is_at_rest(struct coordinator *coordinator) {
    return clients_have_replies(coordinator) && have_finished(coordinator);
}

/* A liveness check. Returns false if the run ends here. */
static bool await(struct coordinator *coordinator, bool (*is_done)(struct coordinator *coordinator),
                  const char *complaint) {
    uint64_t patience_us = 0;
    bool is_hopeless = false;
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        patience_us += world_patience_us(&coordinator->groups[group]);
        is_hopeless |= coordinator->groups[group].is_hopeless;
    }
    if (run_for(coordinator, patience_us, is_done)) return true;
    if (is_hopeless) return false; /* A majority of a group has lost data. */
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        const char *reason = unfinished(&coordinator->groups[group]);
        if (reason != NULL)
            world_violation(&coordinator->groups[group], "%s: %s", complaint, reason);
    }
    world_violation(&coordinator->groups[0], "%s", complaint);
    return false;
}

static void heal(struct coordinator *coordinator, bool leaves_ailments) {
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        struct world *world = &coordinator->groups[group];
        bool may_ail = world->node_count > 1 && !world->fault_on[FAULT_members] &&
                       !damage_is_open(world) && !(world->is_calm && world->scapegoat == 0) &&
                       !standalone_choices(world)->is_gentle;
        faults_heal(world, leaves_ailments && may_ail);
        if (!leaves_ailments) clients_spread(world);
    }
}

static void judge(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        ownership_judge(&coordinator->groups[group]);
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        crashing_judge(&coordinator->groups[group]);
    granting_judge(first);
    limits_judge(first);
    channels_judge(first);
    relay_judge(first);
    static void (*const judges[])(struct world *) = {
        clients_judge, counting_judge,  caching_judge,   jobs_judge,
        streams_judge, appending_judge, standalone_judge};
    for (size_t i = 0; i < COUNT_OF(judges) && !first->result->violated; i++)
        judges[i](first);
}

/* Runs until a handover is likely to be open. False if not all groups are in the cluster. */
static bool resume(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    for (uint32_t group = 0; group < coordinator->group_count; group++) {
        if (!ownership_is_listed(&coordinator->groups[group])) return false;
    }
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->groups[group].healed = false;
    start_faults(coordinator);
    operators_resume(coordinator);
    clients_resume_operators(first);
    (void)run_for(coordinator, world_paced_us(first, 500, 2), NULL);
    (void)run_for(coordinator, 2 * coordinator->election_us, is_handing_over);
    return true;
}

/* Runs for this many of the longest interval between reports. */
static void run_for_reports(struct coordinator *coordinator, uint64_t count) {
    uint64_t report_us = 0;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (coordinator->groups[group].replica_config.shards.report_us > report_us)
            report_us = coordinator->groups[group].replica_config.shards.report_us;
    (void)run_for(coordinator, count * report_us, NULL);
}

static void split(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    splitting_note_nodes(coordinator);
    if (!resume(coordinator)) return;
    splitting_begin(coordinator);
    (void)run_for(coordinator, world_between(first, 1, 10) * coordinator->election_us, NULL);
    heal(coordinator, false);
    if (!await(coordinator, splitting_is_complete, "FORGET FORCE does not succeed")) return;
    run_for_reports(coordinator, world_below(first, 2));
    splitting_end_cut(coordinator);
    if (!await(coordinator, splitting_is_settled, "the cluster does not recover from a split"))
        return;
    run_for_reports(coordinator, 1);
    (void)await(coordinator, splitting_is_settled, "the recovery from a split does not last");
}

static void lose_any_shard(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    struct world *lost = &coordinator->groups[world_below(first, coordinator->group_count)];
    world_trace(lost, 0, "is lost");
    coordinator->lost = lost->group;
    ownership_note_loss(lost);
    first->result->figures.shards_lost++;
    (void)run_for(coordinator, world_between(first, 1, 20) * coordinator->election_us, NULL);
}

/* After the verdict on the clients, because keys are lost here. While slots move, one group stops
 * permanently. The others forget it with FORCE, and must end with one owner for each slot. */
static void lose_a_shard(struct coordinator *coordinator) {
    if (!resume(coordinator)) return;
    lose_any_shard(coordinator);
    heal(coordinator, false);
    operators_finish(coordinator);
    if (!await(coordinator, have_finished, "the cluster does not recover from a lost shard"))
        return;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (group != coordinator->lost) ownership_judge(&coordinator->groups[group]);
}

static bool has_reached_goal(struct coordinator *coordinator) {
    return goals_are_reached(coordinator) && have_finished(coordinator);
}

/* After the verdict on the clients, because the data has to stand still for that on the goal. */
static void pursue_goal(struct coordinator *coordinator) {
    static const char complaint[] = "a rebalance or drain does not end";
    struct world *first = &coordinator->groups[0];
    goals_begin(coordinator);
    clients_resume_operators(first);
    if (!await(coordinator, goals_have_data, "the operators cannot write")) return;
    (void)run_for(coordinator, coordinator->election_us, NULL);
    if (!await(coordinator, have_finished, "the operators' writes do not end")) return;
    goals_pursue(coordinator);
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->groups[group].healed = false;
    start_faults(coordinator);
    (void)run_for(coordinator, world_between(first, 5, 40) * coordinator->election_us,
                  goals_are_reached);
    heal(coordinator, false);
    bool has_grown = goals_stop_writing(coordinator);
    if (!await(coordinator, has_reached_goal, complaint)) return;
    if (has_grown || limits_are_used(coordinator)) goals_ask_anew(coordinator);
    if (!await(coordinator, has_reached_goal, complaint)) return;
    goals_judge(coordinator);
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        ownership_judge(&coordinator->groups[group]);
}

/* Its caches and subscribers keep a gateway's origins open. */
static bool may_have_standalone_listeners(const struct coordinator *coordinator) {
    const struct world *first = &coordinator->groups[0];
    for (uint32_t client = 0; client < CLIENTS_MAX; client++)
        if (standalone_has_client(first, client) &&
            (clients_caches(first, client) || channels_are_used(coordinator)))
            return true;
    return false;
}

/* A gateway stops sending after one period of silence, and a shard closes its origin after another.
 * That takes long, so it is checked only if the periods are short. */
static void await_idle_gateways(struct coordinator *coordinator) {
    enum { SILENCE_US_MAX = 600 * 1000 };
    struct world *first = &coordinator->groups[0];
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (coordinator->groups[group].replica_config.silence_us > SILENCE_US_MAX) return;
    if (may_have_standalone_listeners(coordinator)) return;
    first->result->figures.idle_checks++;
    standalone_hurry_closing(coordinator);
    (void)await(coordinator, standalone_origins_are_closed, "remote origins stay open");
}

static void live(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    uint64_t election_us = coordinator->election_us;
    bool meets_under_faults = world_chance(first, 250);
    if (meets_under_faults) start_faults(coordinator);
    (void)run_for(coordinator, 20 * election_us, has_two_shards);
    if (!meets_under_faults) start_faults(coordinator);
    (void)run_for(coordinator, world_between(first, 6, 16) * election_us, NULL);
    if (world_chance(first, 200)) {
        heal(coordinator, true);
        (void)run_for(coordinator, 8 * election_us, NULL);
    }
    if (first->result->violated) return;
    heal(coordinator, false);
    operators_finish(coordinator);
    if (!await(coordinator, operators_are_done, "a MEET or the last migration does not succeed"))
        return;
    if (!await(coordinator, backups_are_done, "the last backup does not succeed")) return;
    clients_stop(first);
    if (!await(coordinator, is_at_rest, "the cluster does not come to rest")) return;
    clients_ask_all(first);
    if (!await(coordinator, is_at_rest, "the last commands are not answered")) return;
    judge(coordinator);
    if (!first->result->violated && first->options->has_standalone)
        await_idle_gateways(coordinator);
    if (!first->result->violated && goals_are_wanted(coordinator) && world_chance(first, 750)) {
        pursue_goal(coordinator);
        return;
    }
    uint32_t loss_per_mille = coordinator->group_count > 2 ? 120 : 20;
    if (!first->result->violated && world_chance(first, loss_per_mille)) lose_a_shard(coordinator);
    if (!first->result->violated && coordinator->lost == NO_GROUP && world_chance(first, 35))
        split(coordinator);
}

static bool restore_a_shard(struct coordinator *coordinator, struct world *lost) {
    struct world *first = &coordinator->groups[0];
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->groups[group].healed = false;
    start_faults(coordinator);
    world_trace(lost, 0, "is lost");
    coordinator->lost = lost->group;
    (void)run_for(coordinator, world_between(first, 5, 30) * coordinator->election_us, NULL);
    heal(coordinator, false);
    first->result->figures.shards_restored++;
    return await(coordinator, have_finished, "the lost shard is not restored");
}

/* Members stay, because only an ordinary run reconnects shards that have replaced all of theirs. */
static void live_by_claims(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->groups[group].fault_on[FAULT_members] = false;
    clients_stop(first);
    clients_resume_operators(first);
    (void)run_for(coordinator, world_below(first, 8) * coordinator->election_us, NULL);
    start_faults(coordinator);
    (void)run_for(coordinator, world_between(first, 8, 24) * coordinator->election_us, NULL);
    heal(coordinator, false);
    claims_calm_down(coordinator);
    if (!await(coordinator, have_finished, "the claims are not settled")) return;
    first->result->figures.clusters_formed_by_claims++;
    struct world *winner = claims_winner(coordinator);
    if (world_chance(first, 750) && !restore_a_shard(coordinator, winner)) return;
    claims_finish(coordinator);
    (void)await(coordinator, have_finished, "the vacant slots are not opened");
}

/* The other clients never begin, because a restore would delete what they check. */
static void live_with_restores(struct coordinator *coordinator) {
    struct world *first = &coordinator->groups[0];
    uint64_t election_us = coordinator->election_us;
    clients_stop(first);
    clients_resume_operators(first);
    operators_resume(coordinator);
    heal(coordinator, false);
    if (!await(coordinator, have_all_met, "a MEET does not succeed")) return;
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        coordinator->groups[group].healed = false;
    (void)run_for(coordinator, world_between(first, 1, 4) * election_us, NULL);
    start_faults(coordinator);
    restores_begin(coordinator);
    (void)run_for(coordinator, world_between(first, 8, 20) * election_us, NULL);
    if (world_chance(first, 400) && run_for(coordinator, 10 * election_us, restores_have_loaded))
        lose_any_shard(coordinator);
    heal(coordinator, false);
    operators_finish(coordinator);
    restores_finish(coordinator);
    if (!await(coordinator, restores_are_done, "the repeated restore does not succeed")) return;
    if (!await(coordinator, have_finished, "the cluster does not come to rest")) return;
    restores_judge(coordinator);
    for (uint32_t group = 0; group < coordinator->group_count; group++)
        if (group != coordinator->lost) ownership_judge(&coordinator->groups[group]);
}

void coordinator_run(const struct world_options *options, struct world_result *result) {
    struct coordinator *coordinator = memory_allocate_zeroed(sizeof(*coordinator));
    set_up(coordinator, options, result);
    if (options->has_memory)
        memory_stages_run(&coordinator->groups[0]);
    else if (coordinator->restores != NULL)
        live_with_restores(coordinator);
    else
        (coordinator->claims != NULL ? live_by_claims : live)(coordinator);
    result->figures.virtual_us = coordinator->groups[0].now_us;
    tear_down(coordinator);
    memory_release(coordinator);
    result->finished = true;
}
