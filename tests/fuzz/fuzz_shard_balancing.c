/* fuzz_shard_balancing.c: goals, statuses, orders and commands of balancing through the apply of a
 * home with two other shards. Whatever it plans from them must be an entry that it accepts.
 *
 * The input is a sequence of actions: a type, a size (2 bytes) and a body. */
#include "storages/core/keyspace/storages.h"
#include "storages/shards/balance_entries.h"
#include "storages/shards/balancing/balance_plan.h"
#include "storages/shards/balancing/balance_selection.h"
#include "storages/shards/balancing/balance_view.h"
#include "storages/shards/shard_entries.h"

enum { ACTION_ENTRY, ACTION_STATUS, ACTION_REBALANCE, ACTION_DRAIN, ACTION_PLAN, ACTIONS };
enum { ACTIONS_MAX = 24, SHARDS = 3 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void run_command(const struct shard_apply *apply, const struct bytes *args, uint32_t count) {
    struct reply reply = {.protocol = 2};
    struct command_call call = {.command = command_resolve(apply->registry, args, count, &reply),
                                .storages = apply->storages,
                                .args = args,
                                .count = count,
                                .reply = &reply,
                                .registry = apply->registry};
    struct balance_request request;
    struct balance_goal goal;
    struct balance_cluster cluster;
    if (balance_request_parse(args, count, &request) && !request.cancels &&
        balance_try(&call, request, true, &goal, &cluster))
        balance_forecast(&goal, &cluster, (uint64_t[SHARDS_MAX]){});
    storages_run(&call);
}

/* The bits of `options` choose the words that follow the body. */
static void run_request(const struct shard_apply *apply, struct bytes name, struct bytes body,
                        unsigned options) {
    const struct bytes words[] = {BYTES("slots"), BYTES("evict"), BYTES("withgoal")};
    struct bytes args[4 + COUNT_OF(words)] = {BYTES("raft"), BYTES("shards"), name, body};
    uint32_t count = body.size == 0 ? 3 : 4;
    for (size_t i = 0; i < COUNT_OF(words); i++)
        if (options >> i & 1) args[count++] = words[i];
    run_command(apply, args, count);
}

static void begin(const struct shard_apply *apply) {
    storages_raise_level(apply->storages, LEVEL_NEWEST);
    run_command(apply,
                (struct bytes[]){BYTES("raft"), BYTES("set"), BYTES("cluster-enabled"), BYTES("1")},
                4);
    const char found[1 + 2 * sizeof(struct shard_id)] = {SHARD_ENTRY_FOUND, 'a', [17] = 'a'};
    CHECK(shard_entry_apply(apply, bytes_of(found, sizeof(found))));
    struct shard_state *state = storages_shards(apply->storages);
    for (; state->record_count < SHARDS; state->record_count++)
        state->records[state->record_count].id.bytes[0] = (char)('a' + state->record_count);
    shards_assign(state, (struct slot_range){9000, SLOT_COUNT - 1}, 1, EPOCH_FIRST + 2);
    shard_state_update_statuses(state);
    shard_state_raise_catalog(state);
}

/* The body has a shard's index, and its figures. They are made to fit the present round. */
static void set_status(struct shard_state *state, struct bytes body) {
    struct wire wire = {.rest = body};
    uint8_t shard = wire_u8(&wire) % SHARDS;
    struct shard_status status = {
        .is_known = true, .level = LEVEL_NEWEST, .catalog_content = state->catalog.head.version};
    shard_figures_take(&wire, &status.figures);
    status.figures.data.slots = (uint16_t)shard_state_count_slots(state, shard);
    if (!wire.is_malformed) state->records[shard].status = status;
}

static void accept_order(const struct shard_apply *apply, const struct balance_goal *goal,
                         struct bytes sizes) {
    static uint64_t bytes[SLOT_COUNT];
    const struct shard_state *state = storages_shards(apply->storages);
    memset(bytes, 0, sizeof(bytes));
    for (size_t i = 0; i < sizes.size; i++)
        bytes[i * 61 % SLOT_COUNT] = (uint64_t)1 << (uint8_t)sizes.data[i] % 32;
    struct balance_offer offer = {goal, state->owners, state->epochs, bytes, SHARD_SELF,
                                  1,    1 << 30};
    struct buffer entry = {0};
    wire_put_u8(&entry, SHARD_ENTRY_ORDER);
    catalog_version_put(goal->round, &entry);
    balance_select(&offer, &entry);
    CHECK(shard_entry_apply(apply, buffer_bytes(&entry)));
    buffer_clear(&entry);
}

static void plan(const struct shard_apply *apply, struct bytes sizes) {
    struct shard_state *state = storages_shards(apply->storages);
    struct balance_view view;
    struct shard_id drained;
    balance_view_read(state, &view);
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct shard_round *round = &state->records[i].status.figures.round;
        round->measured = round->order = view.goal.round;
    }
    if (view.goal.state == GOAL_MOVING) accept_order(apply, &view.goal, sizes);
    view.cluster.rebalances_on_join = sizes.size % 2 != 0;
    view.cluster.slot_bytes_max = view.cluster.sparse_bytes = 1 << 20;
    if (!balance_plan(&view.goal, &view.cluster, &drained)) return;
    struct buffer entry = {0}, goal = {0};
    goal_write(&view.goal, &goal);
    wire_put_u8(&entry, SHARD_ENTRY_GOAL);
    buffer_append(&entry, &drained, sizeof(drained));
    wire_put_sized(&entry, buffer_bytes(&goal));
    CHECK(shard_entry_apply(apply, buffer_bytes(&entry)));
    buffer_clear(&entry);
    buffer_clear(&goal);
}

static void run_action(const struct shard_apply *apply, uint8_t type, struct bytes body) {
    uint8_t action = type % ACTIONS;
    if (action == ACTION_STATUS) {
        set_status(storages_shards(apply->storages), body);
    } else if (action == ACTION_PLAN) {
        plan(apply, body);
    } else if (action != ACTION_ENTRY) {
        struct bytes name = action == ACTION_DRAIN ? BYTES("drain") : BYTES("rebalance");
        run_request(apply, name, body, type / ACTIONS);
    } else if (body.size > 0 && body.data[0] >= SHARD_ENTRY_GOAL &&
               body.data[0] <= SHARD_ENTRY_RECALL) {
        uint64_t revision = storages_shards(apply->storages)->revision;
        CHECK(shard_entry_apply(apply, body) ||
              storages_shards(apply->storages)->revision == revision);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct command_registry *registry;
    if (registry == NULL) {
        registry = command_registry_create();
        storages_register(registry);
    }
    struct shard_apply apply = {.storages = storages_create(1), .registry = registry};
    begin(&apply);
    struct wire wire = {.rest = bytes_of(data, size)};
    for (uint32_t i = 0; i < ACTIONS_MAX && wire.rest.size > 0 && !wire.is_malformed; i++) {
        uint8_t type = wire_u8(&wire);
        run_action(&apply, type, wire_take(&wire, wire_u16(&wire)));
    }
    struct buffer saved = {0};
    shard_state_save(storages_shards(apply.storages), &saved);
    struct shard_state *loaded = shard_state_load(buffer_bytes(&saved));
    CHECK(loaded != NULL);
    shard_state_destroy(loaded);
    buffer_clear(&saved);
    storages_destroy(apply.storages);
    return 0;
}
