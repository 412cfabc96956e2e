/* lookahead.c: see lookahead.h. */
#include "src/replica/apply/lookahead.h"

#include "src/replica/state/replica_internal.h"

/* `at` counts from 1, and the record must have that argument. */
static struct bytes argument_of(const struct command_record *record, uint32_t at) {
    const char *bytes = record->bytes;
    for (uint32_t i = 0; i + 1 < at; i++)
        bytes += load_u32(record->sizes + 4 * i);
    return bytes_of(bytes, load_u32(record->sizes + 4 * (at - 1)));
}

/* Most commands have their key first, and a script has its keys behind their number. A wrong guess
 * only costs time. */
static void ahead_look(struct replica *replica, struct ahead_key *key, struct bytes bytes) {
    struct command_record record;
    if (command_record_read(bytes, &record) != ERROR_NONE) return; /* The apply reports it. */
    const struct command *command = command_by_id(replica->config.registry, record.id);
    if ((record.flags & RECORD_GROUP) || command == NULL) return;
    bool is_script = (command->flags & COMMAND_SCRIPTED) != 0;
    uint32_t key_at = is_script ? (uint32_t)command->keys.numkeys_at + 1 : 1;
    if (key_at > record.count) return;
    key->hash = storages_key_hash(replica->storages, argument_of(&record, key_at));
    key->db = record.db;
    key->present = true;
    key->is_first_argument = key_at == 1;
    key->has_element = command->element >= 2 && command->element <= record.count;
    key->has_value = key->has_element || is_script || command->prefetches_value;
    if (!key->has_element) return;
    key->element_hash =
        storages_key_hash(replica->storages, argument_of(&record, command->element));
}

static void ahead_take_next(struct replica *replica, struct ahead *ahead) {
    struct ahead_key *key = &ahead->keys[ahead->next++ % AHEAD_SIZE];
    key->present = key->has_value = key->is_first_argument = false;
    if (ahead->rest.size < COMMAND_RECORD_SIZE) return;
    size_t size = load_u32(ahead->rest.data);
    if (size < COMMAND_RECORD_SIZE || size > ahead->rest.size) {
        ahead->rest.size = 0;
        return;
    }
    ahead_look(replica, key, ahead->rest);
    if (key->has_value) ahead->first_stage = 0;
    ahead->rest = bytes_slice(ahead->rest, size, SIZE_MAX);
}

/* A key without further stages has its three last, so that its cache lines arrive in time. */
static void ahead_prefetch(const struct replica *replica, const struct ahead_key *key,
                           unsigned stage) {
    if (!key->present) return;
    if (!key->has_value || stage < 3) {
        if (key->has_value || stage >= 3)
            storages_prefetch(replica->storages, key->db, key->hash, stage % 3);
    } else if (key->has_element) {
        storages_prefetch_element(replica->storages, key->db, key->hash, key->element_hash,
                                  stage - 3);
    } else {
        storages_prefetch_value(replica->storages, key->db, key->hash, stage - 3);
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
