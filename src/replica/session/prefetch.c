/* prefetch.c: see prefetch.h. The public functions are not inlined, because
 * tests/purity/prefetches.py looks for them. */
#include "src/replica/session/prefetch.h"

#include "src/replica/session/session_internal.h"

enum { STAGES = 3 }; /* of storages_prefetch() */

struct hints {
    struct hint {
        uint64_t key_hash, element_hash;
        uint8_t db;
        bool has_element, has_value;
    } at[PREFETCH_COMMANDS_MAX];
    uint32_t count;
    bool goes_into_values; /* some hint has an element or a value */
};

/* Leaves the array uninitialized. */
static void hints_init(struct hints *hints) {
    hints->count = 0;
    hints->goes_into_values = false;
}

static inline void hints_add(struct hints *hints, const struct storages *storages, uint8_t db,
                             const struct command *command, const struct request_peek *peek) {
    if (command->place != COMMAND_READ || command->keys.first != 1 || peek->count < 2) return;
    CHECK(hints->count < PREFETCH_COMMANDS_MAX);
    struct hint *hint = &hints->at[hints->count++];
    hint->key_hash = storages_key_hash(storages, peek->args[1]);
    hint->db = db;
    hint->has_element = command->element == 2 && peek->count > 2;
    hint->has_value = command->prefetches_value;
    hints->goes_into_values |= hint->has_element | hint->has_value;
    if (hint->has_element) hint->element_hash = storages_key_hash(storages, peek->args[2]);
}

/* Each stage reads what the previous one has fetched, so a single key gains nothing. */
static void hints_prefetch(const struct hints *hints, const struct storages *storages) {
    if (hints->count < 2) return;
    const struct hint *end = hints->at + hints->count;
    for (unsigned stage = 0; stage < STAGES; stage++)
        for (const struct hint *hint = hints->at; hint < end; hint++)
            storages_prefetch(storages, hint->db, hint->key_hash, stage);
    for (unsigned stage = 0; hints->goes_into_values && stage < STAGES; stage++)
        for (const struct hint *hint = hints->at; hint < end; hint++)
            if (hint->has_element)
                storages_prefetch_element(storages, hint->db, hint->key_hash, hint->element_hash,
                                          stage);
            else if (hint->has_value)
                storages_prefetch_value(storages, hint->db, hint->key_hash, stage);
}

__attribute__((noinline)) size_t prefetch_pipeline(const struct replica *replica,
                                                   const struct session *session,
                                                   struct bytes input) {
    struct hints hints;
    hints_init(&hints);
    input = bytes_slice(input, 0, PREFETCH_BYTES_MAX);
    size_t scanned = 0;
    struct bytes name = {0};
    const struct command *command = NULL;
    for (uint32_t i = 0; i < PREFETCH_COMMANDS_MAX; i++) {
        struct request_peek peek;
        size_t size = request_peek(bytes_slice(input, scanned, SIZE_MAX), &peek);
        if (size == 0) break;
        scanned += size;
        if (command == NULL || !bytes_equal(name, peek.args[0])) {
            name = peek.args[0];
            command = command_find(session->names, name);
        }
        if (command == NULL) continue;
        if (command->place == COMMAND_LOG) break; /* The reads after it will be queued. */
        hints_add(&hints, replica->storages, session->db, command, &peek);
    }
    hints_prefetch(&hints, replica->storages);
    return scanned;
}

static void add_queued_read(struct hints *hints, const struct replica *replica,
                            struct bytes encoded) {
    struct command_record record;
    enum error error = command_record_read(encoded, &record);
    CHECK(error == ERROR_NONE);
    struct request_peek peek = {.count = record.count + 1};
    const char *at = record.bytes;
    for (size_t i = 1; i < peek.count && i < REQUEST_PEEK_ARGS; i++) {
        peek.args[i] = bytes_of(at, load_u32(record.sizes + sizeof(uint32_t) * (i - 1)));
        at += peek.args[i].size;
    }
    hints_add(hints, replica->storages, record.db,
              command_by_id(replica->config.registry, record.id), &peek);
}

__attribute__((noinline)) void prefetch_queued_reads(const struct replica *replica,
                                                     struct session *session) {
    struct hints hints;
    hints_init(&hints);
    const struct reply_queue *queue = &session->queue;
    uint32_t count = queue->count < PREFETCH_COMMANDS_MAX ? queue->count : PREFETCH_COMMANDS_MAX;
    const char *stored = reply_queue_first_bytes(queue).data;
    for (uint32_t i = 0; i < count; i++) {
        const struct pending *pending = reply_queue_at(queue, i);
        if (pending->kind == PENDING_READ)
            add_queued_read(&hints, replica, bytes_of(stored, pending->size));
        stored += pending->size;
    }
    reply_queue_note_prefetched(&session->queue, count);
    hints_prefetch(&hints, replica->storages);
}

__attribute__((noinline)) void prefetch_sessions(struct replica *replica,
                                                 struct session *const *sessions, uint32_t count) {
    if (count < 2 || !replica_may_read_at_once(replica)) return;
    struct hints hints;
    hints_init(&hints);
    for (uint32_t i = 0; i < count; i++) {
        const struct session *session = sessions[i];
        if (session->queue.count > 0 || session->in_multi || !session->authenticated) continue;
        struct bytes input =
            bytes_slice(buffer_bytes(&session->input), session->input_consumed, PREFETCH_BYTES_MAX);
        struct request_peek peek;
        if (request_peek(input, &peek) == 0) continue;
        const struct command *command = command_find(session->names, peek.args[0]);
        if (command != NULL) hints_add(&hints, replica->storages, session->db, command, &peek);
    }
    hints_prefetch(&hints, replica->storages);
}
