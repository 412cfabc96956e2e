/* loans.c: see loans.h. */
#include "storages/core/keyspace/loans.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/table.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"

/* With their undos, the replies to this much fit into a message that every node can read. */
enum { UNLENT_BYTES_MAX = 512 << 10 };

struct loans {
    struct loan *oldest, *newest;
    struct table *by_id;
    struct table *by_waiter; /* those with `has_waiter` */
    struct table *by_key;    /* one loan for each name; NULL until loans_name_key() */
    uint64_t hash_seed;
    uint32_t recalled;
    /* Of the current entry. */
    uint64_t index, lent, proposer, popped_bytes;
};

static struct bytes id_of(const void *entry) {
    const struct loan *loan = entry;
    return bytes_of(loan->note.data, LOAN_ID_SIZE);
}

static struct bytes waiter_of(const void *entry) {
    const struct loan *loan = entry;
    return bytes_of(&loan->origin, 2 * sizeof(uint64_t));
}
_Static_assert(offsetof(struct loan, client) == offsetof(struct loan, origin) + 8,
               "origin and client are one name");

static uint8_t db_of(const struct loan *loan) {
    return (uint8_t)loan->note.data[LOAN_ID_SIZE];
}

/* It may come from a file, so it is read with checks. */
static struct wire undo_of(const struct loan *loan) {
    return (struct wire){.rest = bytes_slice(buffer_bytes(&loan->note), LOAN_HEAD_SIZE, SIZE_MAX)};
}

static struct bytes key_of(const void *entry) {
    struct wire undo = undo_of(entry);
    (void)wire_sized(&undo);
    return wire_sized(&undo);
}

struct loans *loans_create(uint64_t hash_seed) {
    struct loans *loans = memory_allocate_zeroed(sizeof(*loans));
    loans->hash_seed = hash_seed;
    loans->by_id = table_create(id_of, hash_seed);
    loans->by_waiter = table_create(waiter_of, hash_seed);
    return loans;
}

static struct loan *add(struct loans *loans, const struct loan *fields) {
    struct loan *loan = memory_allocate(sizeof(*loan));
    *loan = *fields;
    loan->older = loans->newest;
    *(loans->newest == NULL ? &loans->oldest : &loans->newest->newer) = loan;
    loans->newest = loan;
    (void)table_add(loans->by_id, loan);
    if (loan->has_waiter) (void)table_add(loans->by_waiter, loan);
    return loan;
}

static void forget_waiter(struct loans *loans, struct loan *loan) {
    if (loan->has_waiter)
        (void)table_remove(loans->by_waiter, table_find(loans->by_waiter, waiter_of(loan)));
    loan->has_waiter = false;
}

static void discard(struct loans *loans, struct loan *loan) {
    forget_waiter(loans, loan);
    (void)table_remove(loans->by_id, table_find(loans->by_id, id_of(loan)));
    *(loan->older == NULL ? &loans->oldest : &loan->older->newer) = loan->newer;
    *(loan->newer == NULL ? &loans->newest : &loan->newer->older) = loan->older;
    loans->recalled -= loan->is_recalled;
    buffer_clear(&loan->note);
    memory_release(loan);
}

void loans_destroy(struct loans *loans) {
    if (loans == NULL) return;
    while (loans->newest != NULL)
        discard(loans, loans->newest);
    table_destroy(loans->by_id);
    table_destroy(loans->by_waiter);
    table_destroy(loans->by_key);
    memory_release(loans);
}

struct loans *storages_loans(const struct storages *storages) {
    return storages->loans;
}

uint32_t loans_count(const struct loans *loans) {
    return table_size(loans->by_id);
}

const struct loan *loans_newest(const struct loans *loans) {
    return loans->newest;
}

bool command_pops(const struct command *command) {
    static const char *const names[] = {"lpop",    "rpop",  "lmpop", "zpopmin",
                                        "zpopmax", "zmpop", "spop"};
    /* BLMOVE keeps its element in another key, which needs memory. */
    if ((command->flags & (COMMAND_WRITE | COMMAND_DENYOOM)) != COMMAND_WRITE) return false;
    if (command->blocks_on != 0) return command->blocks_on != ITEM_STREAM;
    for (size_t i = 0; i < COUNT_OF(names); i++)
        if (strcmp(command->name, names[i]) == 0) return true;
    return false;
}

/* --- lending ---------------------------------------------------------------------------------- */

void loans_begin_entry(struct loans *loans, uint64_t index) {
    loans->index = index;
    loans->lent = 0;
}

void loans_set_proposer(struct loans *loans, uint64_t origin) {
    loans->proposer = origin;
    loans->popped_bytes = 0;
}

bool loans_are_possible(const struct storages *storages) {
    return storages->level >= LEVEL_OF_LOANS && storages->loans->proposer != 0;
}

bool loans_is_proposer(const struct loans *loans, uint64_t origin) {
    return loans->proposer == origin;
}

/* A pop takes from the first of its keys that exists, as far as waiters_may_take() allows. */
static struct deadline expiry_before_pop(const struct command_call *call) {
    if (call->db >= storages_database_count(call->storages)) return no_deadline;
    struct buffer positions = {0};
    (void)command_key_positions(call->command, call->args, call->count, &positions);
    const struct item *item = NULL;
    bool is_any_key = call->serves == NULL || storages_replies_as_redis_8(call->storages);
    for (size_t at = 0; at < positions.size && item == NULL; at += sizeof(uint32_t)) {
        struct bytes key = call->args[load_u32(positions.data + at)];
        if (is_any_key || bytes_equal(key, *call->serves))
            item = keyspace_physical(call->storages, call->db, key);
        if (item != NULL && keyspace_has_expired(call->storages, item)) item = NULL;
    }
    buffer_clear(&positions);
    return item == NULL ? no_deadline : item_deadline(item);
}

struct deadline loans_prepare(const struct command_call *call) {
    CHECK(call->undo->size == 0);
    buffer_append_u64(call->undo, 0);
    buffer_append_byte(call->undo, (char)call->db);
    return expiry_before_pop(call);
}

struct loan *loans_lend(const struct command_call *call, struct deadline expiry, bool is_needed) {
    struct storages *storages = call->storages;
    struct loans *loans = storages->loans;
    struct buffer *note = call->undo;
    size_t size = note->size - LOAN_HEAD_SIZE;
    if (!is_needed) loans->popped_bytes += size;
    if (size == 0 || (!is_needed && loans->popped_bytes <= UNLENT_BYTES_MAX)) {
        buffer_consume(note, LOAN_HEAD_SIZE);
        return NULL;
    }
    /* If an earlier command is skipped in a replay, the same loan must keep its id, and a loan of
     * other elements or to another client must not get it. */
    uint64_t place = hash_chain(hash_chain(loans->index, loans->lent++), call->client);
    uint64_t id = hash_bytes(buffer_bytes(note), place);
    while (id == 0 || table_get(loans->by_id, bytes_of(&id, sizeof(id))) != NULL)
        id++;
    store_u64(note->data, id);
    storages_mix_digest(storages, id);
    struct loan *loan = add(loans, &(struct loan){.origin = call->origin,
                                                  .client = call->client,
                                                  .expiry = expiry,
                                                  .offset_ms = storages->offset_ms,
                                                  .has_waiter = call->serves != NULL,
                                                  .note = *note});
    *note = (struct buffer){0};
    return loan;
}

/* --- ending ----------------------------------------------------------------------------------- */

struct loan *loans_find(const struct loans *loans, uint64_t origin, uint64_t id) {
    struct loan *loan = table_get(loans->by_id, bytes_of(&id, sizeof(id)));
    return loan != NULL && loan->origin == origin && !loan->is_recalled ? loan : NULL;
}

struct loan *loans_of_waiter(const struct loans *loans, uint64_t origin, uint64_t client) {
    uint64_t name[2] = {origin, client};
    return table_get(loans->by_waiter, bytes_of(name, sizeof(name)));
}

void loans_take(struct storages *storages, struct loan *loan) {
    storages_mix_digest(storages, load_u64(loan->note.data));
    discard(storages->loans, loan);
}

void loans_recall(struct storages *storages, struct loan *loan) {
    forget_waiter(storages->loans, loan);
    storages->loans->recalled += !loan->is_recalled;
    loan->is_recalled = storages->unit_serves = true;
}

void loans_recall_origin(struct storages *storages, uint64_t origin) {
    for (struct loan *loan = storages->loans->oldest; loan != NULL; loan = loan->newer)
        if (loan->origin == origin) loans_recall(storages, loan);
}

bool loans_are_recalled(const struct loans *loans) {
    return loans->recalled > 0;
}

/* NULL unless it is one of the commands that a return needs. */
static const struct command *find_command(const struct storages *storages, struct bytes name) {
    static const char *const names[] = {"lpush", "rpush", "zadd", "sadd", "pexpire", "pexpireat"};
    bool is_known = false;
    for (size_t i = 0; i < COUNT_OF(names); i++)
        is_known |= bytes_equal(name, bytes_of_text(names[i]));
    const struct command_family *const *families = storages->catalog->families;
    for (size_t i = 0; is_known && i < storages->catalog->family_count; i++)
        for (uint32_t k = 0; k < families[i]->count; k++)
            if (bytes_equal(name, bytes_of_text(families[i]->commands[k].name)))
                return &families[i]->commands[k];
    return NULL;
}

/* Not storages_run(): it also has to work when the data has just become read-only. */
static void run(struct storages *storages, uint8_t db, const struct bytes *args, uint32_t count) {
    struct reply nowhere = {.protocol = 2};
    struct command_call call = {.command = find_command(storages, args[0]),
                                .storages = storages,
                                .args = args,
                                .count = count,
                                .db = db,
                                .reply = &nowhere,
                                .now_ms = storages->now_ms,
                                .present_ms = storages->now_ms,
                                .user = USER_OPERATOR,
                                .in_group = true};
    if (call.command == NULL || !command_arity_fits(call.command, count)) return;
    if (changes_are_tracked(storages))
        changes_run(&call);
    else
        meter_run(&storages->meter, &call);
}

static void run_undo(struct storages *storages, const struct loan *loan) {
    struct buffer args = {0};
    struct wire undo = undo_of(loan);
    growth_watch_expect(&storages->meter.watch, undo.rest.size);
    while (undo.rest.size > 0 && !undo.is_malformed) {
        struct bytes argument = wire_sized(&undo);
        buffer_append(&args, &argument, sizeof(argument));
    }
    if (!undo.is_malformed)
        run(storages, db_of(loan), (const struct bytes *)(void *)args.data,
            (uint32_t)(args.size / sizeof(struct bytes)));
    buffer_clear(&args);
}

/* A key that exists again keeps its own expiry. A slot that was lost or given up by force takes no
 * more writes. */
static void return_elements(struct storages *storages, const struct loan *loan) {
    if (undo_of(loan).rest.size == 0) return;
    uint8_t db = db_of(loan);
    struct bytes key = key_of(loan);
    if (storages->shards != NULL &&
        !shard_state_owns(storages->shards, storages_slot_of(storages, db, key)))
        return;
    storages_include_database(storages, db);
    const struct item *item = keyspace_physical(storages, db, key);
    bool expires =
        loan->expiry.at_ms >= 0 && (item == NULL || keyspace_has_expired(storages, item));
    int64_t expiry_ms = storages_log_ms(storages, loan->expiry);
    if (expires && expiry_ms <= storages->now_ms) return;
    run_undo(storages, loan);
    if (expires) {
        char text[NUMBER_TEXT_MAX];
        bool is_date = loan->expiry.is_date;
        int64_t ms = is_date ? loan->expiry.at_ms : expiry_ms - storages->now_ms;
        const struct bytes args[] = {is_date ? BYTES("pexpireat") : BYTES("pexpire"), key,
                                     bytes_of(text, number_print_i64(text, ms))};
        run(storages, db, args, COUNT_OF(args));
    }
    if (changes_are_tracked(storages)) changes_commit(storages);
}

void loans_return_recalled(struct storages *storages) {
    struct loans *loans = storages->loans;
    for (struct loan *loan = loans->newest, *older; loans->recalled > 0; loan = older) {
        older = loan->older;
        if (!loan->is_recalled) continue;
        return_elements(storages, loan);
        discard(loans, loan);
    }
    /* The proposer has not pushed these elements, so its other clients borrow them too. */
    if (loans->proposer != 0) loans->proposer = PROPOSER_NONE;
}

/* --- pops that only nodes remember ------------------------------------------------------------ */

enum { SEAL_SIZE = 8 + 1 }; /* the expiry */

bool loans_seal_note(struct buffer *note, struct deadline expiry) {
    if (note->size <= LOAN_HEAD_SIZE) return note->size == 0;
    growth_watch_reserve(NULL, note, SEAL_SIZE);
    buffer_append_u64(note, (uint64_t)expiry.at_ms);
    wire_put_u8(note, expiry.is_date);
    return true;
}

void loans_return_note(struct storages *storages, struct bytes note) {
    if (note.size < LOAN_HEAD_SIZE + SEAL_SIZE) return;
    size_t size = note.size - SEAL_SIZE;
    struct loan loan = {.expiry = {.at_ms = (int64_t)load_u64(note.data + size),
                                   .is_date = note.data[note.size - 1] != 0},
                        .note = {.data = (char *)(uintptr_t)note.data, .size = size}};
    return_elements(storages, &loan);
    if (storages->loans->proposer != 0) storages->loans->proposer = PROPOSER_NONE;
}

struct buffer loans_detach_note(struct loan *loan) {
    struct buffer note = loan->note;
    loan->note = (struct buffer){0};
    buffer_append(&loan->note, note.data, LOAN_HEAD_SIZE);
    return note;
}

/* --- the keyspace ----------------------------------------------------------------------------- */

void loans_note_flush(struct loans *loans, uint8_t db) {
    for (struct loan *loan = loans->oldest; loan != NULL; loan = loan->newer) {
        if (db_of(loan) != db) continue;
        struct buffer note = loans_detach_note(loan);
        buffer_clear(&note);
    }
}

void loans_note_swap(struct loans *loans, uint8_t a, uint8_t b) {
    for (struct loan *loan = loans->oldest; loan != NULL; loan = loan->newer)
        if (db_of(loan) == a || db_of(loan) == b)
            loan->note.data[LOAN_ID_SIZE] = (char)(db_of(loan) == a ? b : a);
}

bool loans_touch_frozen(const struct storages *storages) {
    for (const struct loan *loan = storages->loans->oldest; loan != NULL; loan = loan->newer)
        if (undo_of(loan).rest.size > 0 &&
            storages_key_is_frozen(storages, db_of(loan), key_of(loan)))
            return true;
    return false;
}

/* --- files and digests ------------------------------------------------------------------------ */

/* In a file, a loan is one or more portions. Each has these fields and a sized part of the undo. */
static void put_fields(const struct loan *loan, struct buffer *out) {
    buffer_append(out, loan->note.data, LOAN_HEAD_SIZE);
    buffer_append_u64(out, loan->origin);
    buffer_append_u64(out, loan->client);
    buffer_append_u64(out, (uint64_t)loan->expiry.at_ms);
    buffer_append_u64(out, (uint64_t)loan->offset_ms);
    wire_put_u8(out, loan->expiry.is_date);
    wire_put_u8(out, loan->has_waiter);
}

uint64_t loans_digest(const struct loans *loans, uint64_t digest) {
    struct buffer fields = {0};
    for (const struct loan *loan = loans->oldest; loan != NULL; loan = loan->newer) {
        fields.size = 0;
        put_fields(loan, &fields);
        digest = hash_chain(digest, hash_bytes(buffer_bytes(&fields), 0));
        digest = hash_chain(digest, hash_bytes(undo_of(loan).rest, 0));
    }
    buffer_clear(&fields);
    return digest;
}

bool loans_save(const struct loans *loans, struct loans_walk *walk, struct buffer *out,
                size_t bytes_max) {
    size_t before = out->size;
    if (!walk->has_begun) walk->next = loans->oldest;
    walk->has_begun = true;
    while (walk->next != NULL && out->size - before < bytes_max) {
        struct bytes undo = undo_of(walk->next).rest;
        struct bytes part = bytes_slice(undo, walk->offset, bytes_max);
        put_fields(walk->next, out);
        wire_put_sized(out, part);
        walk->offset += part.size;
        if (walk->offset == undo.size)
            *walk = (struct loans_walk){.next = walk->next->newer, .has_begun = true};
    }
    return out->size > before;
}

bool loans_load(struct loans *loans, struct bytes piece) {
    for (struct wire wire = {.rest = piece}; wire.rest.size > 0;) {
        struct bytes head = wire_take(&wire, LOAN_HEAD_SIZE);
        struct loan fields = {0};
        fields.origin = wire_u64(&wire);
        fields.client = wire_u64(&wire);
        fields.expiry.at_ms = (int64_t)wire_u64(&wire);
        fields.offset_ms = (int64_t)wire_u64(&wire);
        fields.expiry.is_date = wire_u8(&wire) != 0;
        fields.has_waiter = wire_u8(&wire) != 0;
        struct bytes part = wire_sized(&wire);
        if (wire.is_malformed) return false;
        struct loan *loan = table_get(loans->by_id, bytes_slice(head, 0, LOAN_ID_SIZE));
        if (loan == NULL) {
            if (fields.has_waiter && loans_of_waiter(loans, fields.origin, fields.client) != NULL)
                return false;
            buffer_append_bytes(&fields.note, head);
            loan = add(loans, &fields);
        }
        if (loan != loans->newest) return false;
        buffer_append_bytes(&loan->note, part);
    }
    return true;
}

bool loans_name_key(struct loans *loans, struct bytes key) {
    if (loans->by_key == NULL) {
        loans->by_key = table_create(key_of, loans->hash_seed);
        for (struct loan *loan = loans->oldest; loan != NULL; loan = loan->newer)
            if (table_get(loans->by_key, key_of(loan)) == NULL)
                (void)table_add(loans->by_key, loan);
    }
    return table_get(loans->by_key, key) != NULL;
}

void loans_import(struct loans *loans, struct storages *storages, int64_t wall_ms,
                  bool has_absolute_expiry) {
    for (struct loan *loan = loans->newest; loan != NULL; loan = loan->older) {
        struct deadline *expiry = &loan->expiry;
        if (expiry->at_ms >= 0) {
            uint64_t at_ms = (uint64_t)expiry->at_ms;
            if (!expiry->is_date) at_ms += (uint64_t)loan->offset_ms;
            if ((int64_t)at_ms <= wall_ms) continue;
            if (!has_absolute_expiry) at_ms -= (uint64_t)storages->offset_ms;
            *expiry = (struct deadline){(int64_t)at_ms, has_absolute_expiry};
        }
        return_elements(storages, loan);
    }
    storages_unit_end(storages);
}
