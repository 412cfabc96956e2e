/* pop_journal.c: see pop_journal.h. */
#include "src/lua/pop_journal.h"

#include "storages/core/acl/users.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"

void pop_journal_add(struct pop_journal *journal, size_t start, uint8_t db) {
    buffer_append_u64(&journal->undos, (uint64_t)start << 8 | db);
}

uint64_t pop_journal_overhead(const struct pop_journal *journal, struct storages *storages) {
    int64_t freed = journal->first_growth - storages_meter(storages)->growth;
    int64_t bytes = (int64_t)journal->undos.size - freed;
    return bytes > 0 ? (uint64_t)bytes : 0;
}

/* One element at a time, because an array of all arguments could be larger than the elements. */
static void put_back(struct command_call *script, uint8_t db, struct bytes undo) {
    struct bytes args[5];
    bool is_valid = undo_take(&undo, &args[0]) && undo_take(&undo, &args[1]);
    CHECK(is_valid);
    bool has_scores = bytes_equal(args[0], BYTES("zadd")) && undo_take(&undo, &args[2]); /* NX */
    uint32_t count = has_scores ? 5 : 3;
    while ((!has_scores || undo_take(&undo, &args[3])) && undo_take(&undo, &args[count - 1])) {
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
}

void pop_journal_undo(struct pop_journal *journal, struct command_call *script) {
    struct buffer *undos = &journal->undos;
    while (undos->size > 0) {
        size_t end = undos->size - sizeof(uint64_t);
        uint64_t trailer = load_u64(undos->data + end);
        size_t start = trailer >> 8;
        put_back(script, (uint8_t)trailer, bytes_of(undos->data + start, end - start));
        undos->size = start;
        if (undos->capacity - start > MAPPING_BYTES_MIN) buffer_resize(undos, start + 1, false);
    }
    buffer_clear(undos);
}
