/* entries.c: the entries of the kind REPLICA_ENTRY_REMOTE. The body is an operation (1) and its
 * numbers (8 each). */
#include "src/replica/remote/listening.h"
#include "storages/core/keyspace/waiters.h"

enum remote_operation {
    OPERATION_OPEN = 1,    /* the gateway's nonce */
    OPERATION_CLOSE,       /* an origin, whose blocked clients and subscribers are removed */
    OPERATION_ACKNOWLEDGE, /* an origin, and the index up to which its gateway has the results */
    OPERATION_HEARD,       /* origins, ascending: the blocked clients of all others are skipped */
};

/* --- proposing -------------------------------------------------------------------------------- */

static uint64_t propose(struct replica *replica, enum remote_operation operation,
                        struct bytes numbers) {
    if (!replica->leading || journal_is_full(replica->journal)) return 0;
    struct buffer body = {0};
    wire_put_u8(&body, (uint8_t)operation);
    buffer_append_bytes(&body, numbers);
    uint64_t index = replica_propose(replica, REPLICA_ENTRY_REMOTE, buffer_bytes(&body));
    buffer_clear(&body);
    return index;
}

void remote_propose_open(struct replica *replica, uint64_t nonce) {
    (void)propose(replica, OPERATION_OPEN, bytes_of(&nonce, sizeof(nonce)));
}

void remote_propose_close(struct replica *replica, struct remote_origin *origin) {
    origin->is_closing =
        propose(replica, OPERATION_CLOSE, bytes_of(&origin->id, sizeof(origin->id))) != 0;
}

void remote_propose_acknowledgement(struct replica *replica, struct remote_origin *origin) {
    uint64_t numbers[] = {origin->id, origin->received};
    if (propose(replica, OPERATION_ACKNOWLEDGE, bytes_of(numbers, sizeof(numbers))) == 0) return;
    origin->unlogged_bytes = 0;
    origin->acknowledged_us = replica->now.now_us;
}

void remote_propose_heard(struct replica *replica, struct bytes ids) {
    remote_of(replica)->heard_index = propose(replica, OPERATION_HEARD, ids);
}

/* --- applying --------------------------------------------------------------------------------- */

static void apply_heard(struct replica *replica, struct wire *wire) {
    struct waiters *waiters = storages_waiters(replica->storages);
    uint64_t heard = 0;
    for (uint32_t i = 0; i < replica->origins.count; i++) {
        uint64_t id = replica->origins.at[i].id;
        if (!origin_is_remote(id)) continue;
        while (heard < id && wire->rest.size >= sizeof(heard))
            heard = wire_u64(wire);
        waiters_set_silent(waiters, id, heard != id);
    }
    storages_unit_end(replica->storages);
}

static void apply_to_origin(struct replica *replica, uint8_t operation, struct wire *wire) {
    uint64_t id = wire_u64(wire);
    const struct origin *origin = origin_is_remote(id) ? origins_find(&replica->origins, id) : NULL;
    if (origin == NULL) return;
    if (operation == OPERATION_ACKNOWLEDGE) {
        (void)results_acknowledge(replica, results_origin(replica, origin), wire_u64(wire));
        return;
    }
    storages_remove_origin(replica->storages, id);
    origins_close(&replica->origins, id);
    results_forget(replica, id);
    listening_update_taps(replica);
}

void remote_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body) {
    if (storages_level(replica->storages) < LEVEL_OF_REMOTE_ORIGINS) return;
    struct wire wire = {.rest = body};
    uint8_t operation = wire_u8(&wire);
    remote_of(replica)->has_news = true;
    if (operation == OPERATION_OPEN) {
        struct origin origin = {.id = header->index | ORIGIN_REMOTE, .nonce = wire_u64(&wire)};
        (void)origins_open_remote(&replica->origins, origin);
    } else if (operation == OPERATION_HEARD) {
        apply_heard(replica, &wire);
    } else if (operation == OPERATION_CLOSE || operation == OPERATION_ACKNOWLEDGE) {
        apply_to_origin(replica, operation, &wire);
    }
}
