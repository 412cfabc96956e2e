/* lookahead.c: see lookahead.h. */
#include "src/replica/apply/lookahead.h"

#include "src/replica/state/replica_internal.h"

/* Most commands have their key first. A wrong guess only costs time. */
static void ahead_look(struct replica *replica, struct ahead_key *key, struct bytes bytes) {
    struct command_record record;
    if (command_record_read(bytes, &record) != ERROR_NONE) return; /* The apply reports it. */
    if ((record.flags & RECORD_GROUP) || record.count == 0) return;
    size_t key_size = load_u32(record.sizes);
    key->hash = storages_key_hash(replica->storages, bytes_of(record.bytes, key_size));
    key->db = record.db;
    key->present = true;
    const struct command *command = command_by_id(replica->config.registry, record.id);
    uint32_t element = command == NULL ? 0 : command->element;
    if (element < 2 || element > record.count) return;
    const char *at = record.bytes;
    for (uint32_t i = 0; i + 1 < element; i++)
        at += load_u32(record.sizes + 4 * i);
    struct bytes name = bytes_of(at, load_u32(record.sizes + 4 * (element - 1)));
    key->element_hash = storages_key_hash(replica->storages, name);
    key->has_element = true;
}

static void ahead_take_next(struct replica *replica, struct ahead *ahead) {
    struct ahead_key *key = &ahead->keys[ahead->next++ % AHEAD_SIZE];
    key->present = key->has_element = false;
    if (ahead->rest.size < COMMAND_RECORD_SIZE) return;
    size_t size = load_u32(ahead->rest.data);
    if (size < COMMAND_RECORD_SIZE || size > ahead->rest.size) {
        ahead->rest.size = 0;
        return;
    }
    ahead_look(replica, key, ahead->rest);
    if (key->has_element) ahead->first_stage = 0;
    ahead->rest = bytes_slice(ahead->rest, size, SIZE_MAX);
}

/* A key without an element has its three stages last, so that its cache lines arrive in time. */
static void ahead_prefetch(const struct replica *replica, const struct ahead_key *key,
                           unsigned stage) {
    if (!key->present) return;
    if (key->has_element && stage >= 3) {
        storages_prefetch_element(replica->storages, key->db, key->hash, key->element_hash,
                                  stage - 3);
    } else if (key->has_element || stage >= 3) {
        storages_prefetch(replica->storages, key->db, key->hash, stage % 3);
    }
}

/* Not inlined, because tests/purity/prefetches.py looks for it. */
__attribute__((noinline)) void ahead_advance(struct replica *replica, struct ahead *ahead) {
    uint32_t first = ahead->next;
    for (uint32_t i = 0; i < ahead->group; i++)
        ahead_take_next(replica, ahead);
    for (unsigned stage = ahead->first_stage; stage < AHEAD_STAGES && first >= ahead->group * stage;
         stage++) {
        uint32_t from = first - ahead->group * stage;
        for (uint32_t i = 0; i < ahead->group; i++)
            ahead_prefetch(replica, &ahead->keys[(from + i) % AHEAD_SIZE], stage);
    }
}
