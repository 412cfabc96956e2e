/* balance_replies.c: see balance_replies.h. */
#include "src/server/shards/balance_replies.h"

#include "src/server/shards/reply_fields.h"
#include "storages/shards/balancing/balance_plan.h"
#include "storages/shards/balancing/balance_view.h"

void balance_print_info(const struct shard_state *state, struct buffer *text) {
    struct balance_view view;
    balance_view_read(state, &view);
    buffer_append_format(text,
                         "cluster_rebalance_state:%s\r\ncluster_rebalance_goal:%llu\r\n"
                         "cluster_rebalance_draining:%u\r\ncluster_rebalance_reason:%s\r\n",
                         view.state, (unsigned long long)view.goal.number, view.draining,
                         view.reason);
}

static void reply_draining(const struct balance_view *view, struct reply *reply) {
    reply_bulk_text(reply, "draining");
    reply_array(reply, view->draining);
    for (uint32_t i = 0; i < view->goal.member_count; i++)
        if (view->goal.members[i].is_draining)
            reply_bulk_text(reply, shard_name_of(&view->goal.members[i].id).text);
}

static void reply_member(const struct balance_goal *goal, const char *name, uint8_t member,
                         struct reply *reply) {
    struct shard_name shard = {0};
    if (goal->state == GOAL_MOVING) shard = shard_name_of(&goal->members[member].id);
    reply_text_field(reply, name, shard.text);
}

/* The goal counts a job when it has ended. */
static void reply_progress(const struct balance_view *view, struct reply *reply) {
    const struct balance_goal *goal = &view->goal;
    const struct balance_shard *source =
        goal->state != GOAL_MOVING
            ? NULL
            : balance_find_shard(&view->cluster, &goal->members[goal->order.source].id);
    struct shard_round running = {0};
    if (source != NULL &&
        catalog_version_compare(source->status->figures.round.order, goal->round) == 0)
        running = source->status->figures.round;
    reply_number_field(reply, "jobs", goal->jobs);
    reply_number_field(reply, "moved_slots", goal->moved_slots + running.moved_slots);
    reply_number_field(reply, "moved_bytes", goal->moved_bytes + running.moved_bytes);
    reply_number_field(reply, "evicted_keys", goal->evicted_keys);
}

/* `shares` may be NULL. It has the indexes of the goal's members. */
static void reply_shards(const struct balance_goal *goal, const struct balance_cluster *cluster,
                         const uint64_t *shares, struct reply *reply) {
    reply_bulk_text(reply, "shards");
    reply_array(reply, cluster->count);
    for (uint32_t i = 0; i < cluster->count; i++) {
        const struct balance_shard *shard = &cluster->shards[i];
        reply_map(reply, shares == NULL ? 4 : 5);
        reply_text_field(reply, "id", shard_name_of(&shard->id).text);
        reply_number_field(reply, "slots", shard->slots);
        reply_number_field(reply, "keys", shard->status->figures.data.keys);
        reply_number_field(reply, "bytes", shard->status->figures.data.bytes);
        if (shares != NULL)
            reply_number_field(reply, "share",
                               shares[goal_find_member(goal, &shard->id) - goal->members]);
    }
}

static const char *const measures[] = {
    [MEASURE_UNDECIDED] = "", [MEASURE_BYTES] = "bytes", [MEASURE_SLOTS] = "slots"};

void balance_reply_status(const struct shard_state *state, struct reply *reply) {
    struct balance_view view;
    balance_view_read(state, &view);
    const struct balance_goal *goal = &view.goal;
    reply_map(reply, 13);
    reply_number_field(reply, "goal", goal->number);
    reply_text_field(reply, "state", view.state);
    reply_text_field(reply, "reason", view.reason);
    reply_number_field(reply, "rebalance", goal->rebalances);
    reply_draining(&view, reply);
    reply_text_field(reply, "measure", measures[goal->measure]);
    reply_member(goal, "source", goal->order.source, reply);
    reply_member(goal, "target", goal->order.target, reply);
    reply_progress(&view, reply);
    reply_shards(goal, &view.cluster, NULL, reply);
}

void balance_reply_plan(const struct command_call *call, const struct balance_request *request) {
    struct balance_goal goal;
    struct balance_cluster cluster;
    struct shard_status statuses[SHARDS_MAX];
    if (!balance_try(call, *request, true, &goal, &cluster)) return;
    for (uint32_t i = 0; i < cluster.count; i++) {
        struct balance_shard *shard = &cluster.shards[i];
        if (!shard->status->is_known && !shard->is_unreachable) {
            reply_error(call->reply, "TRYAGAIN a shard has not reported its size yet");
            return;
        }
        statuses[i] = *shard->status;
        statuses[i].figures.data.slots = (uint16_t)shard->slots; /* The map is newer. */
        shard->status = &statuses[i];
    }
    char reason[SHARD_REASON_SIZE] = "";
    uint64_t shares[SHARDS_MAX] = {};
    cluster.sparse_bytes = BALANCE_SPARSE_BYTES;
    (void)balance_is_obstructed(&goal, &cluster, reason);
    balance_forecast(&goal, &cluster, shares);
    reply_map(call->reply, 3);
    reply_text_field(call->reply, "reason", reason);
    reply_text_field(call->reply, "measure", measures[goal.measure]);
    reply_shards(&goal, &cluster, shares, call->reply);
}
