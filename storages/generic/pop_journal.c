/* pop_journal.c: see pop_journal.h. */
#include "storages/generic/pop_journal.h"

#include "base/number.h"
#include "storages/core/acl/users.h"
#include "storages/core/delivery/delivery.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/generic/intake.h"

struct pop_trailer {
    size_t start;   /* of the undo */
    int64_t ttl_ms; /* of the key before the pop, or 0 */
    uint8_t db;
};

void pop_journal_review(struct pop_journal *journal, const struct command_call *call,
                        uint64_t script_bytes) {
    enum { DISCARDED_FACTOR = 16, STORED_SHARE = 4 };
    const struct command *command = call->command;
    uint64_t size = journal->undos.size;
    if (size == 0) return;
    for (uint32_t i = 1; (command->flags & COMMAND_NEVER_GROWS) == 0 && i < call->count; i++)
        journal->written_bytes += call->args[i].size;
    bool may_store = journal->written_bytes > size / STORED_SHARE ||
                     command->growth != GROWTH_BY_ARGUMENTS || command->key_flags == NULL;
    if (may_store || size > DISCARDED_FACTOR * script_bytes ||
        pop_journal_growth(journal, call->storages) > (int64_t)script_bytes)
        buffer_clear(&journal->undos);
}

/* A pop takes from the first of its keys that exists. */
static int64_t ttl_before_pop(const struct command_call *call) {
    if (!command_delivers(call->command) || call->db >= storages_database_count(call->storages))
        return 0;
    struct buffer positions = {0};
    (void)command_key_positions(call->command, call->args, call->count, &positions);
    const struct item *item = NULL;
    for (size_t at = 0; at < positions.size && item == NULL; at += sizeof(uint32_t))
        item =
            keyspace_physical(call->storages, call->db, call->args[load_u32(positions.data + at)]);
    buffer_clear(&positions);
    if (item == NULL || (item->flags & ITEM_DEADLINE) == 0) return 0;
    return storages_log_ms(call->storages, item_deadline(item)) - call->now_ms;
}

bool pop_journal_run(struct pop_journal *journal, struct command_call *call) {
    struct meter *meter = storages_meter(call->storages);
    struct pop_trailer trailer = {journal->undos.size, ttl_before_pop(call), call->db};
    if (trailer.start == 0) {
        journal->first_growth = meter->growth;
        journal->written_bytes = 0;
    }
    if (meter->gate.turnover >= GROWTH_WATCH_STEP_BYTES) intake_expect_room(meter);
    call->undo = &journal->undos;
    bool goes_on = allowance_run_in_script(call);
    if (journal->undos.size > trailer.start)
        buffer_append(&journal->undos, &trailer, sizeof(trailer));
    return goes_on;
}

int64_t pop_journal_growth(const struct pop_journal *journal, struct storages *storages) {
    return (int64_t)journal->undos.size + storages_meter(storages)->growth - journal->first_growth;
}

static void run_undo(struct command_call *script, uint8_t db, const struct bytes *args,
                     uint32_t count) {
    growth_watch_expect(&storages_meter(script->storages)->watch, args[count - 1].size);
    struct reply nowhere = {.protocol = 2};
    struct command_call call = {.command = command_find(script->registry, args[0]),
                                .storages = script->storages,
                                .args = args,
                                .count = count,
                                .db = db,
                                .reply = &nowhere,
                                .now_ms = script->now_ms,
                                .present_ms = script->present_ms,
                                .origin = script->origin,
                                .client = script->client,
                                .user = USER_OPERATOR,
                                .in_group = true};
    storages_run(&call);
    script->letters += call.letters;
}

/* One element at a time, because an array of all arguments could be larger than the elements. */
static void put_back(struct command_call *script, struct pop_trailer trailer, struct bytes undo) {
    struct bytes args[5];
    bool is_valid = undo_take(&undo, &args[0]) && undo_take(&undo, &args[1]);
    CHECK(is_valid);
    bool has_nx = bytes_equal(args[0], BYTES("zadd")) && undo_take(&undo, &args[2]);
    bool has_pairs = has_nx || bytes_equal(args[0], BYTES("hsetnx"));
    bool was_deleted = keyspace_physical(script->storages, trailer.db, args[1]) == NULL;
    uint32_t count = 3U + has_nx + has_pairs;
    while ((!has_pairs || undo_take(&undo, &args[count - 2])) && undo_take(&undo, &args[count - 1]))
        run_undo(script, trailer.db, args, count);
    if (!was_deleted || trailer.ttl_ms <= 0) return;
    char ttl[NUMBER_TEXT_MAX];
    args[0] = BYTES("pexpire");
    args[2] = bytes_of(ttl, number_print_i64(ttl, trailer.ttl_ms));
    run_undo(script, trailer.db, args, 3);
}

void pop_journal_undo(struct pop_journal *journal, struct command_call *script) {
    struct buffer *undos = &journal->undos;
    while (undos->size > 0) {
        struct pop_trailer trailer;
        size_t end = undos->size - sizeof(trailer);
        memcpy(&trailer, undos->data + end, sizeof(trailer));
        put_back(script, trailer, bytes_of(undos->data + trailer.start, end - trailer.start));
        undos->size = trailer.start;
        if (undos->capacity - undos->size > MAPPING_BYTES_MIN)
            buffer_resize(undos, undos->size + 1, false);
    }
    buffer_clear(undos);
}
