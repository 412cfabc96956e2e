/* rejoin.c: see rejoin.h. */
#include "src/replica/cluster/rejoin.h"

#include "src/replica/cluster/cluster_internal.h"

const char *rejoin_obstacle_text(enum rejoin_obstacle obstacle) {
#define REJOIN_TEXT(name, text) text,
    static const char *const texts[] = {REJOIN_OBSTACLES(REJOIN_TEXT)};
#undef REJOIN_TEXT
    return texts[obstacle];
}

static bool is_voter(const struct member *member) {
    return member != NULL && (member->flags & MEMBER_VOTER) != 0;
}

/* --- the rate limit --------------------------------------------------------------------------- */

static const uint64_t burst_us = (uint64_t)REJOIN_BURST * REJOIN_INTERVAL_US;

/* A leaky bucket. It follows the log, so it also counts the nodes that other members admit, but
 * only those after this one. It thus slows down a node that is wiped in a loop, and not a rolling
 * wipe, whose members are all new. */
void rejoin_count_ids(struct replica *replica) {
    if (!raft_members_are_committed(replica->raft)) return;
    struct id_rate *rate = &replica->membership->id_rate;
    uint32_t last_id = raft_members(replica->raft)->last_id;
    bool is_new = rate->last_id != 0 && rate->last_id != last_id &&
                  raft_members_index(replica->raft) > replica->config.raft.joined_index;
    rate->last_id = last_id;
    if (!is_new) return;
    uint64_t now_us = replica->now.now_us;
    uint64_t level_us =
        (rate->empty_us > now_us ? rate->empty_us - now_us : 0) + REJOIN_INTERVAL_US;
    rate->empty_us = now_us + (level_us < burst_us ? level_us : burst_us);
}

/* --- the decision ----------------------------------------------------------------------------- */

/* The members that the node has displaced from its address. A learner was an earlier newcomer. */
struct holders {
    const struct member *voter, *learner;
    bool has_other_replacement; /* one of them replaces, or is replaced by, a member elsewhere */
};

static struct holders find_holders(const struct members *members, const struct member *node) {
    struct holders holders = {0};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (memcmp(member->uuid, node->uuid, MEMBER_UUID_SIZE) == 0) return (struct holders){0};
        const struct member *replaced = members_find(members, member->replaces);
        bool is_here = member_is_at(member, node);
        if (replaced != NULL && member_is_at(replaced, node) != is_here)
            holders.has_other_replacement = true;
        if (is_here) *(is_voter(member) ? &holders.voter : &holders.learner) = member;
    }
    return holders;
}

static enum rejoin_obstacle find_obstacle(const struct replica *replica,
                                          const struct rejoin_request *request,
                                          const struct holders *holders, uint64_t now_us) {
    if (!request->is_on_for_node) return REJOIN_OBSTACLE_OFF_ON_NODE;
    if (!request->is_on_for_member) return REJOIN_OBSTACLE_OFF_ON_MEMBER;
    if (!request->is_confirmed) return REJOIN_OBSTACLE_UNCONFIRMED;
    if (holders->voter != NULL &&
        replica_knows_as_witness(replica, holders->voter->id) != request->is_witness)
        return REJOIN_OBSTACLE_OTHER_ROLE;
    if (holders->has_other_replacement) return REJOIN_OBSTACLE_OTHER_REPLACEMENT;
    if (replica->membership->id_rate.empty_us + REJOIN_INTERVAL_US > now_us + burst_us)
        return REJOIN_OBSTACLE_RATE;
    return REJOIN_OBSTACLE_NONE;
}

static struct rejoin_step decide(const struct replica *replica,
                                 const struct rejoin_request *request, uint64_t now_us) {
    const struct members *members = raft_members(replica->raft);
    struct holders holders = find_holders(members, &request->node);
    bool is_held = holders.voter != NULL || holders.learner != NULL;
    if (!is_held || (!request->is_on_for_node && !request->is_on_for_member))
        return (struct rejoin_step){.action = REJOIN_JOIN};
    enum rejoin_obstacle obstacle = find_obstacle(replica, request, &holders, now_us);
    if (obstacle != REJOIN_OBSTACLE_NONE)
        return (struct rejoin_step){.action = REJOIN_JOIN, .obstacle = obstacle};
    if (members->joint || !raft_members_are_committed(replica->raft))
        return (struct rejoin_step){.action = REJOIN_WAIT};
    if (holders.learner != NULL)
        return (struct rejoin_step){.action = REJOIN_REMOVE, .lost = holders.learner->id};
    return (struct rejoin_step){.action = REJOIN_REPLACE, .lost = holders.voter->id};
}

struct rejoin_step rejoin_advance(struct replica *replica, const struct rejoin_request *request,
                                  struct replica_moment moment) {
    CHECK(replica->state == REPLICA_RUNNING);
    struct rejoin_step step = decide(replica, request, moment.now_us);
    if (step.action == REJOIN_WAIT) return step;
    struct replica_change change = {.kind = REPLICA_ADD, .member = request->node};
    change.member.replaces = step.lost;
    if (step.action == REJOIN_REMOVE)
        change = (struct replica_change){.kind = REPLICA_REMOVE, .id = step.lost};
    step.ticket = replica_change_members(replica, &change, moment);
    /* The leader may promote a lost learner meanwhile, and a voter must be replaced instead. */
    if (step.action != REJOIN_JOIN) replica_pin_change(replica, step.ticket);
    return step;
}

bool rejoin_is_established_voter(const struct replica *replica) {
    const struct raft *raft = replica->raft;
    uint32_t id = replica->config.raft.id;
    uint64_t commit = raft_commit_index(raft);
    return commit >= replica->config.raft.joined_index &&
           is_voter(members_find(raft_members_at(raft, commit), id)) &&
           is_voter(members_find(raft_members(raft), id));
}
