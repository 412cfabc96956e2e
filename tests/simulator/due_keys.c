/* due_keys.c: SAFETY 3 by the leader's clock. The histories know only log time, in which a key
 * lives until an entry expires it. Here, a leader must not answer a command outside the log if its
 * key is due. */
#include "src/replica/consensus/consensus_internal.h"
#include "storages/core/keyspace/state.h"
#include "tests/simulator/world.h"

static uint64_t no_clock(void) {
    return 0;
}

static void ignore(struct session *session, const struct command *command) {
    (void)session;
    (void)command;
}

static bool is_due(const struct replica *replica, uint8_t db, struct bytes key) {
    const struct storages *storages = replica->storages;
    const struct item *item = keyspace_physical(storages, db, key);
    return item != NULL && (item->flags & ITEM_DEADLINE) != 0 &&
           !keyspace_has_expired(storages, item) &&
           storages_log_ms(storages, item_deadline(item)) <= (int64_t)replica_present_ms(replica);
}

static void check_answer(struct session *session, const struct replica_observed *observed) {
    const struct connection *connection = session->owner;
    const struct command *command = observed->command;
    if (connection == NULL || command->keys.first != 1 || command->key_flags == NULL ||
        (command->flags & COMMAND_PUBSUB) != 0 || observed->errors > 0 || observed->in_script)
        return;
    const struct node *node = &connection->world->nodes[connection->node];
    bool is_parsing =
        node->parses_at_index != 0 && node->parses_at_index == node->replica->applied_index;
    if (is_parsing && node->replica->leading &&
        is_due(node->replica, observed->db, observed->args[1]))
        world_violation(connection->world, "n%u answers %s at once, although its key is due",
                        node->id, command->name);
}

const struct replica_observer *due_keys_observer(void) {
    static const struct replica_observer observer = {
        .clock_ns = no_clock, .ran = check_answer, .refused = ignore, .failed = ignore};
    return &observer;
}
