/* cluster_setup.c: see cluster_setup.h. */
#include "src/server/commands/cluster_setup.h"

#include "base/number.h"
#include "src/server/commands/commands.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/shard_commands.h"

/* The tools accept only a node that knows no other one. */
static bool is_single(const struct command_call *call) {
    return identity_known(&call_server(call)->identity).count == 1;
}

static bool is_unattached(const struct command_call *call) {
    return is_single(call) && storages_shards(call->storages) == NULL;
}

/* `width` is the number of arguments of one range. */
static void note_ranges(const struct command_call *call, uint32_t width) {
    struct cluster_setup *setup = &call_server(call)->cluster_setup;
    if (!is_unattached(call)) return;
    /* Valid ranges do not overlap, so this limits only the work for invalid ones. */
    uint32_t budget = SLOT_COUNT;
    for (uint32_t at = 2; at + width <= call->count; at += width) {
        uint64_t slot, last;
        if (!number_parse_u64(call->args[at], &slot) ||
            !number_parse_u64(call->args[at + width - 1], &last) || last >= SLOT_COUNT)
            return;
        for (; slot <= last && budget > 0; slot++, budget--) {
            uint8_t bit = (uint8_t)(1u << slot % 8);
            setup->slot_count += (setup->slots[slot / 8] & bit) == 0;
            setup->slots[slot / 8] |= bit;
        }
    }
}

void cluster_setup_note_slots(const struct command_call *call) {
    note_ranges(call, 1);
}

void cluster_setup_note_slot_ranges(const struct command_call *call) {
    note_ranges(call, 2);
}

void cluster_run_replicate(struct command_call *call) {
    static const struct bytes leave[] = {{"RAFT", 4}, {"SHARDS", 6}, {"LEAVE", 5}};
    const struct shard_state *shards = storages_shards(call->storages);
    bool is_request = call->count == 3;
    call_server(call)->cluster_setup.wants_replica |= is_request && is_unattached(call);
    if (is_request && is_single(call) && shards != NULL && !shard_is_in_use(shards, SHARD_SELF) &&
        !call->in_group) {
        call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SHARDS);
        call->instead_args = leave;
        call->instead_count = COUNT_OF(leave);
    } else {
        reply_error(call->reply, REPLY_NO_REPLICATE);
    }
}

bool cluster_setup_allows_meet(struct command_call *call) {
    const struct cluster_setup *setup = &call_server(call)->cluster_setup;
    bool wants_some_slots = setup->slot_count > 0 && setup->slot_count < SLOT_COUNT;
    if (!is_unattached(call) || (!wants_some_slots && !setup->wants_replica)) return true;
    reply_error_format(call->reply,
                       "ERR CLUSTER MEET is refused, because this node was asked to %s, and would "
                       "become an empty shard instead. Hamok does not support --cluster create: "
                       "restart the nodes, and set them up as described in docs/operate/shards.md",
                       setup->wants_replica ? "be a replica" : "take a part of the slots");
    return false;
}
