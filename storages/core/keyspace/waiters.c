/* waiters.c: see waiters.h.
 *
 * A waiter has a link in the list of each key that it waits for. A key has an entry here as long as
 * somebody waits for it; so a command that creates a key finds with one look-up whether it matters,
 * and with one flag (storages->is_waited_for) while nobody waits at all. */
#include "storages/core/keyspace/waiters.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/number.h"
#include "base/table.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/slot_rules.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/compatibility.h"
#include "storages/core/keyspace/loans.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/core/ledgers/kept_replies.h"

enum { SILENT_MAX = 1024 }; /* more than a log has origins, remote ones included */

struct wait_link {
    struct waiter *waiter;
    struct wait_key *key;
    /* For the same key, by arrival: NULL behind the last one, but in front of the first stands the
     * last. */
    struct wait_link *next, *previous;
};

struct wait_key {
    struct wait_link *first;
    struct wait_link *lent_through; /* all waiters up to this link are lent; or NULL */
    uint32_t size;
    uint32_t needing;  /* links of waiters that fail when the key is deleted */
    uint32_t retrying; /* links of waiters that retry */
    uint8_t db;
    bool is_ready;  /* in the list of those to be served at the unit's end */
    bool is_served; /* just now */
    char name[];
};

/* Behind it stand its links, then the sizes and the bytes of the arguments behind the name. Every
 * node has one for each client that waits anywhere: so what is rarely asked for is no field. */
struct waiter {
    struct waiter *next, *previous; /* of all, by arrival */
    uint64_t origin, client;
    int64_t deadline_ms; /* log time; INT64_MAX: none */
    const struct command *command;
    uint32_t heap_index; /* in the heap of deadlines, if there is one */
    uint32_t first, keys;
    uint32_t count; /* of the arguments without the name */
    uint32_t user;
    uint8_t db, protocol;
    bool is_deaf : 1; /* node-local */
    bool is_lent : 1; /* then it is not in the heap */
    bool borrows : 1; /* waiters_allow_loan() */
    /* Then deadline_ms is the next retry if that is earlier than the time-out, which is stored
     * behind the arguments. */
    bool retries : 1;
    struct wait_link links[];
};
_Static_assert(sizeof(struct waiter) == 72, "BLPOP of one key fits into 128 bytes");

struct waiters {
    struct storages *storages;
    struct table *keys[STORAGES_DATABASES_MAX]; /* of struct wait_key; NULL: none yet */
    struct table *clients;                      /* of struct waiter */
    struct waiter *first, *last;
    struct waiter **heap; /* those with a deadline, the earliest first */
    uint32_t heap_count, heap_capacity;
    struct wait_key **ready;
    uint32_t ready_count, ready_capacity;
    uint64_t home;
    struct waiters_answers answers; /* begin is NULL: answers go through the outbox */
    uint64_t silent[SILENT_MAX];    /* origins, in the order in which they fell silent */
    uint32_t silent_count;
};

static struct bytes key_name(const void *entry) {
    const struct wait_key *key = entry;
    return bytes_of(key->name, key->size);
}

static struct bytes waiter_name(const void *entry) {
    const struct waiter *waiter = entry;
    return bytes_of(&waiter->origin, 2 * sizeof(uint64_t));
}
_Static_assert(offsetof(struct waiter, client) == offsetof(struct waiter, origin) + 8,
               "origin and client are one name");

static struct waiter *find_client(const struct waiters *waiters, uint64_t origin, uint64_t client) {
    uint64_t id[2] = {origin, client};
    return table_get(waiters->clients, bytes_of(id, sizeof(id)));
}

/* NULL unless its client is an agent's. */
static struct ledger *ledger_of(const struct waiters *waiters, const struct waiter *waiter) {
    return ledgers_find_holder(&waiters->storages->ledgers,
                               (struct ledger_holder){waiter->origin, waiter->client});
}

static char *waiter_arguments(const struct waiter *waiter) {
    return (char *)(uintptr_t)(waiter->links + waiter->keys);
}

/* Of so many arguments, whose sizes stand here. */
static uint64_t sum_sizes(const char *sizes, uint32_t count) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++)
        sum += load_u32(sizes + (size_t)4 * i);
    return sum;
}

static char *timeout_place(const struct waiter *waiter) {
    char *sizes = waiter_arguments(waiter);
    return sizes + (size_t)4 * waiter->count + sum_sizes(sizes, waiter->count);
}

static int64_t timeout_of(const struct waiter *waiter) {
    return waiter->retries ? (int64_t)load_u64(timeout_place(waiter)) : waiter->deadline_ms;
}

/* --- deadlines: a binary heap ------------------------------------------------------------------
 */

static void heap_put(struct waiters *waiters, uint32_t index, struct waiter *waiter) {
    waiters->heap[index] = waiter;
    waiter->heap_index = index;
}

/* Retries change the state, so their order must not depend on the history of the heap. */
static bool is_earlier(const struct waiter *a, const struct waiter *b) {
    if (a->deadline_ms != b->deadline_ms) return a->deadline_ms < b->deadline_ms;
    if (!a->retries || !b->retries) return !a->retries && b->retries;
    return a->origin != b->origin ? a->origin < b->origin : a->client < b->client;
}

static void heap_sift(struct waiters *waiters, uint32_t index, struct waiter *waiter) {
    struct waiter **heap = waiters->heap;
    while (index > 0 && is_earlier(waiter, heap[(index - 1) / 2])) {
        heap_put(waiters, index, heap[(index - 1) / 2]);
        index = (index - 1) / 2;
    }
    for (;;) {
        uint32_t child = 2 * index + 1;
        if (child >= waiters->heap_count) break;
        bool right = child + 1 < waiters->heap_count && is_earlier(heap[child + 1], heap[child]);
        child += right;
        if (!is_earlier(heap[child], waiter)) break;
        heap_put(waiters, index, heap[child]);
        index = child;
    }
    heap_put(waiters, index, waiter);
}

static void heap_add(struct waiters *waiters, struct waiter *waiter) {
    if (waiters->heap_count == waiters->heap_capacity) {
        waiters->heap_capacity = waiters->heap_capacity == 0 ? 16 : waiters->heap_capacity * 2;
        waiters->heap =
            memory_resize(waiters->heap, waiters->heap_capacity * sizeof(*waiters->heap));
    }
    heap_sift(waiters, waiters->heap_count++, waiter);
}

static void heap_remove(struct waiters *waiters, const struct waiter *waiter) {
    CHECK(waiters->heap[waiter->heap_index] == waiter);
    struct waiter *last = waiters->heap[--waiters->heap_count];
    if (last != waiter) heap_sift(waiters, waiter->heap_index, last);
}

static bool is_in_heap(const struct waiter *waiter) {
    return waiter->deadline_ms != INT64_MAX && !waiter->is_lent;
}

static void set_lent(struct waiters *waiters, struct waiter *waiter, bool is_lent) {
    if (is_in_heap(waiter)) heap_remove(waiters, waiter);
    waiter->is_lent = is_lent;
    if (is_in_heap(waiter)) heap_add(waiters, waiter);
    for (uint32_t i = 0; i < waiter->keys && !is_lent; i++)
        if (waiter->links[i].key != NULL) waiter->links[i].key->lent_through = NULL;
}

static void set_retry(struct waiters *waiters, struct waiter *waiter, int64_t retry_ms) {
    int64_t timeout_ms = timeout_of(waiter);
    if (waiter->deadline_ms != INT64_MAX) heap_remove(waiters, waiter);
    waiter->deadline_ms = retry_ms < timeout_ms ? retry_ms : timeout_ms;
    if (waiter->deadline_ms != INT64_MAX) heap_add(waiters, waiter);
}

int64_t waiters_next_deadline_ms(const struct waiters *waiters) {
    return waiters->heap_count == 0 ? INT64_MAX : waiters->heap[0]->deadline_ms;
}

/* --- coming and going --------------------------------------------------------------------------
 */

struct waiters *waiters_create(struct storages *storages) {
    struct waiters *waiters = memory_allocate_zeroed(sizeof(*waiters));
    waiters->storages = storages;
    waiters->clients = table_create(waiter_name, storages->hash_seed);
    return waiters;
}

static void note_who_waits(struct storages *storages) {
    const struct waiters *waiters = storages->waiters, *followers = storages->followers;
    storages->is_waited_for = (waiters != NULL && waiters->first != NULL) ||
                              (followers != NULL && followers->first != NULL);
}

static struct wait_key *open_key(struct waiters *waiters, uint8_t db, struct bytes name) {
    if (waiters->keys[db] == NULL)
        waiters->keys[db] = table_create(key_name, waiters->storages->hash_seed);
    struct wait_key *key = table_get(waiters->keys[db], name);
    if (key != NULL) return key;
    key = memory_allocate_zeroed(sizeof(*key) + name.size);
    key->db = db;
    key->size = (uint32_t)name.size;
    if (name.size > 0) memcpy(key->name, name.data, name.size);
    (void)table_add(waiters->keys[db], key);
    return key;
}

static void close_key(struct waiters *waiters, struct wait_key *key) {
    if (key->first != NULL || key->is_ready || key->is_served) return;
    struct table *keys = waiters->keys[key->db];
    (void)table_remove(keys, table_find(keys, key_name(key)));
    memory_release(key);
}

static bool needs_key(const struct waiter *waiter) {
    return (waiter->command->flags & COMMAND_NEEDS_KEY) != 0;
}

static void unlink_key(struct waiters *waiters, struct wait_link *link) {
    struct wait_key *key = link->key;
    if (key == NULL) return; /* The same key was named before. */
    key->needing -= needs_key(link->waiter);
    key->retrying -= link->waiter->retries;
    if (link == key->lent_through) key->lent_through = link == key->first ? NULL : link->previous;
    (link->next == NULL ? key->first : link->next)->previous = link->previous;
    *(link == key->first ? &key->first : &link->previous->next) = link->next;
    close_key(waiters, key);
}

static void free_waiter(struct waiters *waiters, struct waiter *waiter) {
    for (uint32_t i = 0; i < waiter->keys; i++)
        unlink_key(waiters, &waiter->links[i]);
    *(waiter->previous == NULL ? &waiters->first : &waiter->previous->next) = waiter->next;
    *(waiter->next == NULL ? &waiters->last : &waiter->next->previous) = waiter->previous;
    if (is_in_heap(waiter)) heap_remove(waiters, waiter);
    (void)table_remove(waiters->clients, table_find(waiters->clients, waiter_name(waiter)));
    memory_release(waiter);
}

static void recall(struct waiters *waiters, const struct waiter *waiter) {
    struct storages *storages = waiters->storages;
    struct loan *loan = loans_of_waiter(storages->loans, waiter->origin, waiter->client);
    if (loan != NULL) loans_recall(storages, loan);
}

static void remove_waiter(struct waiters *waiters, struct waiter *waiter) {
    if (waiter->is_lent) recall(waiters, waiter);
    free_waiter(waiters, waiter);
    note_who_waits(waiters->storages);
}

void waiters_destroy(struct waiters *waiters) {
    if (waiters == NULL) return;
    while (waiters->first != NULL)
        free_waiter(waiters, waiters->first);
    for (uint32_t i = 0; i < waiters->ready_count; i++) /* left by a unit that is rolled back */
        memory_release(waiters->ready[i]);
    for (uint32_t db = 0; db < STORAGES_DATABASES_MAX; db++)
        table_destroy(waiters->keys[db]);
    table_destroy(waiters->clients);
    memory_release(waiters->heap);
    memory_release(waiters->ready);
    memory_release(waiters);
}

/* Its arguments are there. */
static void link_keys(struct waiters *waiters, struct waiter *waiter) {
    const char *sizes = waiter_arguments(waiter);
    const char *bytes = sizes + (size_t)4 * waiter->count;
    for (uint32_t i = 1; i < waiter->first + waiter->keys; i++) {
        uint32_t size = load_u32(sizes + (size_t)4 * (i - 1));
        if (i >= waiter->first) {
            struct wait_key *key = open_key(waiters, waiter->db, bytes_of(bytes, size));
            struct wait_link *last = key->first == NULL ? NULL : key->first->previous;
            if (last == NULL || last->waiter != waiter) {
                struct wait_link *link = &waiter->links[i - waiter->first];
                *link = (struct wait_link){waiter, key, NULL, last};
                *(last == NULL ? &key->first : &last->next) = link;
                key->first->previous = link;
                key->needing += needs_key(waiter);
                key->retrying += waiter->retries;
            }
        }
        bytes += size;
    }
}

static void add_waiter(struct waiters *waiters, struct waiter *waiter) {
    waiter->previous = waiters->last;
    *(waiters->last == NULL ? &waiters->first : &waiters->last->next) = waiter;
    waiters->last = waiter;
    (void)table_add(waiters->clients, waiter);
    if (waiter->deadline_ms != INT64_MAX) heap_add(waiters, waiter);
    link_keys(waiters, waiter);
    waiters->storages->is_waited_for = true;
}

static struct waiter *create_waiter(const struct waiter *fields, size_t arguments) {
    size_t links = fields->keys * sizeof(struct wait_link);
    size_t timeout = fields->retries ? sizeof(int64_t) : 0;
    struct waiter *waiter = memory_allocate(sizeof(*fields) + links + arguments + timeout);
    *waiter = *fields;
    memset(waiter->links, 0, links);
    return waiter;
}

static void park(struct command_call *call, uint32_t first, uint32_t keys, int64_t timeout_ms,
                 bool retries) {
    CHECK(call->serves == NULL && !call->in_group && call->command->blocks_on != 0);
    CHECK(first >= 1 && keys >= 1 && first + keys <= call->count);
    /* Who follows belongs to this node, whatever its origin will be. */
    struct waiters *waiters =
        call->only_reads ? call->storages->followers : call->storages->waiters;
    int64_t now_ms = call->only_reads ? call->own_ms + 1 : call->now_ms; /* not too early */
    struct waiter fields = {
        .origin = call->only_reads ? 0 : call->origin,
        .client = call->client,
        .deadline_ms =
            timeout_ms == 0 || timeout_ms > INT64_MAX - now_ms ? INT64_MAX : now_ms + timeout_ms,
        .first = first,
        .keys = keys,
        .count = call->count - 1,
        .command = call->command,
        /* Older nodes know no users: neither their digests nor their files. */
        .user = call->storages->level < LEVEL_OF_USERS ? USER_DEFAULT : call->user,
        .db = call->db,
        .protocol = call->reply->protocol,
        .is_deaf = call->is_deaf,
        .retries = retries,
    };
    size_t size = (size_t)4 * fields.count;
    for (uint32_t i = 1; i < call->count; i++)
        size += call->args[i].size;
    enum { BYTES_PER_KEY = 96 }; /* its link, its struct wait_key and its slot in a table */
    if (!allowance_admit_waiter(call, sizeof(fields) + 2 * size + (uint64_t)keys * BYTES_PER_KEY))
        return;
    struct waiter *waiter = create_waiter(&fields, size);
    char *sizes = waiter_arguments(waiter), *bytes = sizes + (size_t)4 * fields.count;
    for (uint32_t i = 1; i < call->count; i++) {
        struct bytes argument = call->args[i];
        store_u32(sizes + (size_t)4 * (i - 1), (uint32_t)argument.size);
        if (argument.size > 0) memcpy(bytes, argument.data, argument.size);
        bytes += argument.size;
    }
    if (retries) store_u64(timeout_place(waiter), (uint64_t)waiter->deadline_ms);
    add_waiter(waiters, waiter);
    call->is_parked = true;
}

void waiters_park(struct command_call *call, uint32_t first, uint32_t keys, int64_t timeout_ms) {
    park(call, first, keys, timeout_ms, false);
}

void waiters_park_retrying(struct command_call *call, uint32_t first, uint32_t keys,
                           int64_t timeout_ms) {
    CHECK(!call->only_reads);
    park(call, first, keys, timeout_ms, true);
}

void waiters_retry_at(const struct command_call *call, int64_t retry_ms) {
    struct waiters *waiters = call->storages->waiters;
    struct waiter *waiter = find_client(waiters, call->origin, call->client);
    CHECK(waiter != NULL && retry_ms > call->now_ms);
    if (waiter->retries) set_retry(waiters, waiter, retry_ms);
}

bool waiters_parse_timeout(struct command_call *call, uint32_t at, int64_t *timeout_ms) {
    long double seconds;
    if (!number_parse_long_double(call->args[at], &seconds)) {
        reply_error(call->reply, "ERR timeout is not a float or out of range");
        return false;
    }
    /* Rounded up, as Redis has it: a little less than nothing is 0, and what is too large is
     * negative. */
    long double ms = seconds * 1000;
    if (storages_replies_as_redis_8(call->storages) && call->serves == NULL &&
        ms > (long double)(INT64_MAX - call->now_ms)) {
        reply_error(call->reply, "ERR timeout is out of range");
        return false;
    }
    *timeout_ms = ms > -0x1p63L && ms < 0x1p63L ? (int64_t)ms : INT64_MIN;
    if (*timeout_ms >= 0 && (long double)*timeout_ms < ms)
        *timeout_ms = *timeout_ms == INT64_MAX ? INT64_MIN : *timeout_ms + 1;
    if (*timeout_ms >= 0) return true;
    reply_error(call->reply, "ERR timeout is negative");
    return false;
}

/* --- answers -----------------------------------------------------------------------------------
 */

static struct reply answer_begin(const struct waiters *waiters, const struct waiter *waiter,
                                 struct buffer *text) {
    bool is_heard =
        origin_is_remote(waiter->origin) || (waiter->origin == waiters->home && !waiter->is_deaf);
    return (struct reply){.out = is_heard ? text : NULL, .protocol = waiter->protocol};
}

static void answer_end(struct waiters *waiters, const struct waiter *waiter, enum letter_kind kind,
                       struct buffer *text) {
    struct outbox *outbox = storages_outbox(waiters->storages);
    growth_watch_reserve(NULL, &outbox->text, 1 + text->size);
    outbox_write(outbox, kind, bytes_of(&waiter->db, 1), buffer_bytes(text));
    outbox_address(outbox, waiter->origin, waiter->client);
    buffer_clear(text);
}

/* The answer replaces that of a recalled loan. */
static void begin_keeping(struct ledger *ledger, struct reply *reply) {
    kept_replies_reset(ledger);
    if (!ledger->is_single) kept_replies_lose(ledger);
    kept_replies_begin(ledger, reply);
}

static void tell_loan(struct waiters *waiters, const struct waiter *waiter, struct bytes note,
                      struct bytes answer) {
    struct outbox *outbox = storages_outbox(waiters->storages);
    if (!origin_is_remote(waiter->origin)) note = bytes_slice(note, 0, LOAN_HEAD_SIZE);
    growth_watch_reserve(NULL, &outbox->text, note.size + answer.size);
    outbox_write(outbox, LETTER_LOAN, note, answer);
    outbox_address(outbox, waiter->origin, waiter->client);
}

/* If it is lent, it waits as before, and its node drops the answer that it holds. */
static void resume_waiting(struct waiters *waiters, struct waiter *waiter) {
    if (!waiter->is_lent) return;
    recall(waiters, waiter);
    set_lent(waiters, waiter, false);
    tell_loan(waiters, waiter, BYTES(""), BYTES(""));
}

/* `error`: NULL for the answer of a time-out. */
static void dismiss(struct waiters *waiters, struct waiter *waiter, const char *error) {
    resume_waiting(waiters, waiter);
    struct buffer text = {0};
    struct reply reply = answer_begin(waiters, waiter, &text);
    struct ledger *ledger = ledger_of(waiters, waiter);
    if (ledger != NULL) begin_keeping(ledger, &reply);
    if (error == NULL)
        reply_null_array(&reply);
    else
        reply_error(&reply, error);
    if (ledger != NULL) kept_replies_end(ledger, &reply, waiters->storages->now_ms);
    answer_end(waiters, waiter, LETTER_ANSWER, &text);
    remove_waiter(waiters, waiter);
}

bool waiters_unblock(struct waiters *waiters, uint64_t origin, uint64_t client,
                     enum command_unblocking how) {
    struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter == NULL) return false;
    dismiss(waiters, waiter, how == UNBLOCK_WITH_ERROR ? REPLY_UNBLOCKED : NULL);
    return true;
}

void waiters_unblock_all(struct waiters *waiters, const char *error) {
    while (waiters->first != NULL)
        dismiss(waiters, waiters->first, error);
}

/* Its arguments, to be released. */
static struct bytes *take_arguments(const struct waiter *waiter) {
    struct bytes *args = memory_allocate((waiter->count + 1) * sizeof(*args));
    const char *sizes = waiter_arguments(waiter), *bytes = sizes + (size_t)4 * waiter->count;
    args[0] = bytes_of_text(waiter->command->name);
    for (uint32_t i = 0; i < waiter->count; i++) {
        args[i + 1] = bytes_of(bytes, load_u32(sizes + (size_t)4 * i));
        bytes += args[i + 1].size;
    }
    return args;
}

/* The error that the command would get now, if cluster mode forbids it. */
static const char *slot_refusal(const struct waiters *waiters, const struct waiter *waiter,
                                bool keeps_databases, char room[static SLOT_REDIRECTION_SIZE]) {
    const struct storages_settings *settings = &waiters->storages->settings;
    if (settings->cluster_enabled == 0) return NULL;
    struct bytes *args = take_arguments(waiter);
    struct slot_request request = {waiter->command,           args,
                                   waiter->count + 1,         waiter->db,
                                   waiters->storages->shards, !keeps_databases};
    struct slot_scope scope = {0};
    enum slot_verdict verdict = slot_rules_check(settings, &request, &scope);
    memory_release(args);
    if (verdict == SLOT_NOT_OWNED)
        return slot_redirection(request.shards, scope.slot, (struct shard_addressing){0}, room);
    return slot_verdict_text(verdict);
}

/* Lets a gateway send the command again, to the slot's present owner. The deadline of a follower is
 * not in log time. */
static void tell_moved(struct waiters *waiters, const struct waiter *waiter) {
    const struct storages *storages = waiters->storages;
    if (storages->level < LEVEL_OF_REMOTE_ORIGINS) return;
    int64_t deadline_ms = timeout_of(waiter);
    uint64_t left_ms =
        deadline_ms > storages->now_ms ? (uint64_t)(deadline_ms - storages->now_ms) : 1;
    struct buffer text = {0};
    buffer_append_u64(&text, deadline_ms == INT64_MAX || waiters == storages->followers ? UINT64_MAX
                                                                                        : left_ms);
    struct bytes *args = take_arguments(waiter);
    for (uint32_t i = 0; i <= waiter->count; i++)
        wire_put_sized(&text, args[i]);
    memory_release(args);
    answer_end(waiters, waiter, LETTER_MOVED, &text);
}

static void judge_all(struct waiters *waiters, const struct command_registry *registry,
                      bool keeps_databases) {
    struct waiter *next;
    for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = next) {
        char text[ACL_VERDICT_TEXT_SIZE];
        next = waiter->next;
        char redirection[SLOT_REDIRECTION_SIZE];
        const char *refusal = slot_refusal(waiters, waiter, keeps_databases, redirection);
        if (refusal != NULL) {
            resume_waiting(waiters, waiter);
            if (refusal == redirection) tell_moved(waiters, waiter);
            dismiss(waiters, waiter, refusal);
            continue;
        }
        if (!users_may_bind(storages_users(waiters->storages), waiter->user)) continue;
        struct bytes *args = take_arguments(waiter);
        struct acl_request judged = {
            .command = waiter->command, .args = args, .count = waiter->count + 1, .db = waiter->db};
        enum acl_verdict verdict =
            storages_judge(waiters->storages, registry, waiter->user, &judged, NULL);
        memory_release(args);
        if (verdict != VERDICT_ALLOWED)
            dismiss(waiters, waiter,
                    compatibility_denial(waiters->storages, waiter->user, verdict, waiter->command,
                                         text));
    }
}

void waiters_judge_followers(struct storages *storages, const struct command_registry *registry) {
    judge_all(storages->followers, registry, storages_has_whole_databases(storages));
}

void waiters_begin_cluster_mode(struct storages *storages, const struct command_registry *registry,
                                bool keeps_databases) {
    judge_all(storages->waiters, registry, keeps_databases);
    judge_all(storages->followers, registry, keeps_databases);
}

void waiters_judge(struct storages *storages, const struct command_registry *registry) {
    judge_all(storages->waiters, registry, storages_has_whole_databases(storages));
    waiters_judge_followers(storages, registry);
}

/* --- serving -----------------------------------------------------------------------------------
 */

static void note_ready(struct waiters *waiters, struct wait_key *key) {
    if (key->is_ready) return;
    key->is_ready = true;
    if (waiters->ready_count == waiters->ready_capacity) {
        waiters->ready_capacity = waiters->ready_capacity == 0 ? 16 : waiters->ready_capacity * 2;
        waiters->ready =
            memory_resize(waiters->ready, waiters->ready_capacity * sizeof(*waiters->ready));
    }
    waiters->ready[waiters->ready_count++] = key;
    waiters->storages->unit_serves = true;
}

static void note_key(struct waiters *waiters, uint8_t db, struct bytes name) {
    if (waiters->keys[db] == NULL) return;
    struct wait_key *key = table_get(waiters->keys[db], name);
    if (key != NULL) note_ready(waiters, key);
}

void waiters_note_key(struct storages *storages, uint8_t db, struct bytes key) {
    note_key(storages->waiters, db, key);
    note_key(storages->followers, db, key);
}

void waiters_note_retry(struct storages *storages, uint8_t db, struct bytes key) {
    struct waiters *waiters = storages->waiters;
    struct wait_key *found = waiters->keys[db] == NULL ? NULL : table_get(waiters->keys[db], key);
    if (found != NULL && found->retrying > 0) note_ready(waiters, found);
}

/* All that is there of what it waits for. */
static void wake(struct waiters *waiters, struct waiter *waiter) {
    for (uint32_t i = 0; i < waiter->keys; i++) {
        struct wait_key *key = waiter->links[i].key;
        if (key == NULL) continue;
        if (needs_key(waiter) ||
            keyspace_physical(waiters->storages, key->db, key_name(key)) != NULL)
            note_ready(waiters, key);
    }
}

/* A retry writes, so it is put off during CLIENT PAUSE, which may end at any time. */
static void retry(struct waiters *waiters, struct waiter *waiter, int64_t now_ms) {
    enum { PAUSED_RETRY_MS = 100 };
    bool is_paused = waiters->storages->pause.mode != PAUSE_NONE;
    set_retry(waiters, waiter, is_paused ? now_ms + PAUSED_RETRY_MS : INT64_MAX);
    if (!is_paused) wake(waiters, waiter);
}

void waiters_time_out(struct waiters *waiters, int64_t now_ms) {
    while (waiters_next_deadline_ms(waiters) <= now_ms) {
        struct waiter *waiter = waiters->heap[0];
        if (timeout_of(waiter) <= now_ms)
            dismiss(waiters, waiter, NULL);
        else
            retry(waiters, waiter, now_ms);
    }
}

static void note_database(struct waiters *waiters, uint8_t db) {
    for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next)
        if (waiter->db == db) wake(waiters, waiter);
}

void waiters_note_database(struct storages *storages, uint8_t db) {
    note_database(storages->waiters, db);
    note_database(storages->followers, db);
}

void waiters_move(struct waiters *waiters, struct storages *storages) {
    waiters->storages = storages;
    storages->unit_serves |= waiters->ready_count > 0; /* A stopped unit leaves its keys ready. */
    for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next)
        wake(waiters, waiter);
    note_who_waits(storages);
}

/* As in Redis, the effects of each served client follow those of the unit that woke it. */
static void run_served(struct command_call *call) {
    struct storages *storages = call->storages;
    if (!changes_are_tracked(storages) || call->only_reads) {
        meter_run(&storages->meter, call);
        return;
    }
    bool is_on = storages->effects.state.is_on;
    if (INJECTED(storages->effects.injected_bugs, EFFECTS_BUG_NO_EFFECT_IN_SERVE))
        storages->effects.state.is_on = false;
    changes_run(call);
    storages->effects.state.is_on = is_on;
    changes_commit(storages);
}

/* The entry that ends a gateway's silence has no gate, so nothing would limit its answers. */
static bool needs_gate(const struct command_call *call) {
    const struct storages *storages = call->storages;
    if (!origin_is_remote(call->origin) || meter_limits_deliveries(&storages->meter) ||
        storages->level < LEVEL_OF_GATEWAY_ROOM || storages->meter.limit.node == 0)
        return false;
    const struct item *item = keyspace_physical(call->storages, call->db, *call->serves);
    return item != NULL && keyspace_logical_size(storages, item) > ALLOWANCE_MINIMUM_BYTES;
}

/* True if the reply did not fit, and a gateway has to send the command again. The present gate has
 * counted the push, and knows only the fullest of all gateways. */
static bool run_or_return(struct command_call *call) {
    struct gate_progress *gate = &call->storages->meter.gate;
    if (needs_gate(call)) return true;
    if (!gate->logged.has_new_gateways) {
        run_served(call);
        return false;
    }
    bool of_unit = gate->has_withheld;
    gate->has_withheld = false;
    run_served(call);
    bool is_refused = gate->has_withheld;
    gate->has_withheld = of_unit;
    return is_refused && origin_is_remote(call->origin);
}

static struct waiter_answer served_answer(const struct waiters *waiters,
                                          const struct waiter *waiter, struct buffer *text) {
    struct reply reply = answer_begin(waiters, waiter, text);
    if (origin_is_remote(waiter->origin)) {
        const struct waiters_answers *answers = &waiters->answers;
        bool is_delivery = meter_limits_deliveries(&waiters->storages->meter) &&
                           (waiter->command->flags & COMMAND_WRITE) != 0;
        if (answers->begin != NULL && !is_delivery) /* The gate alone limits a delivery. */
            reply.limit_bytes =
                answers->begin(answers->driver, &(struct waiter_client){0}).reply.limit_bytes;
        return (struct waiter_answer){reply, true};
    }
    if (reply_is_discarded(&reply) || waiters->answers.begin == NULL)
        return (struct waiter_answer){reply, waiter->is_deaf};
    struct waiter_client client = {waiter->client, waiter->protocol, command_pops(waiter->command)};
    return waiters->answers.begin(waiters->answers.driver, &client);
}

static bool may_borrow(const struct waiters *waiters, const struct waiter *waiter) {
    const struct storages *storages = waiters->storages;
    if (!loans_are_possible(storages) || !command_pops(waiter->command)) return false;
    return origin_is_remote(waiter->origin) ? waiter->borrows
                                            : !loans_is_proposer(storages->loans, waiter->origin);
}

/* The undo stays with the ledger, so a LETTER_UNDO without text says that this node's client has
 * not got the answer. */
static void answer_holder(struct waiters *waiters, const struct waiter *waiter,
                          struct ledger *ledger, const struct reply *reply, struct buffer *text) {
    bool is_heard = reply->out != NULL && reply->out != &ledger->kept.replies;
    if (!is_heard) buffer_clear(text);
    answer_end(waiters, waiter, is_heard ? LETTER_ANSWER : LETTER_UNDO, text);
}

/* The waiter's command runs once more. Its client hears the answer before it hears of what the
 * command has changed. False: there is no answer yet, since those before it left nothing. */
static bool serve(struct waiters *waiters, struct waiter *waiter, struct bytes key) {
    struct outbox *outbox = storages_outbox(waiters->storages);
    uint64_t letters_before = outbox->count;
    struct buffer text = {0}, undo = {0};
    struct waiter_answer answer = served_answer(waiters, waiter, &text);
    struct ledger *ledger = ledger_of(waiters, waiter);
    bool borrows = may_borrow(waiters, waiter);
    bool keeps_undo = ledger != NULL && ledger->is_single && command_pops(waiter->command);
    struct bytes *args = take_arguments(waiter);
    struct command_call call = {
        .command = waiter->command,
        .storages = waiters->storages,
        .args = args,
        .count = waiter->count + 1,
        .db = waiter->db,
        .reply = &answer.reply,
        .now_ms = waiters->storages->now_ms,
        .present_ms = waiters->storages->now_ms,
        .origin = waiter->origin,
        .client = waiter->client,
        .user = waiter->user,
        .only_reads = waiters == waiters->storages->followers,
        .in_group = true, /* the unit ends behind all that are served */
        .serves = &key,
        .undo = answer.needs_undo || borrows || keeps_undo ? &undo : NULL,
        .undo_bytes_max =
            keeps_undo && !borrows && !answer.needs_undo ? kept_replies_round_max(ledger) : 0,
    };
    struct deadline expiry = borrows || keeps_undo ? loans_prepare(&call) : no_deadline;
    if (ledger != NULL) begin_keeping(ledger, &answer.reply);
    bool is_returned = run_or_return(&call);
    if (ledger != NULL) kept_replies_end(ledger, &answer.reply, call.now_ms);
    const struct loan *loan =
        borrows ? loans_lend(&call, expiry, !loans_is_proposer(call.storages->loans, call.origin))
                : NULL;
    memory_release(args);
    if (loan != NULL) {
        if (reply_is_discarded(&answer.reply)) buffer_clear(&text);
        set_lent(waiters, waiter, true);
        tell_loan(waiters, waiter, buffer_bytes(&loan->note), buffer_bytes(&text));
        buffer_clear(&text);
        outbox_advance(outbox, letters_before);
        return true;
    }
    if (keeps_undo && !borrows && loans_seal_note(&undo, expiry))
        kept_replies_note_pop(ledger, &undo);
    if (undo.size == 0 || ledger != NULL) buffer_clear(&undo);
    if (call.is_parked) {
        if (ledger != NULL) kept_replies_lose(ledger);
        if (answer.reply.out != NULL) buffer_clear(answer.reply.out);
        return false;
    }
    if (ledger != NULL) {
        answer_holder(waiters, waiter, ledger, &answer.reply, &text);
        outbox_advance(outbox, letters_before);
        return true;
    }
    if (is_returned) {
        buffer_clear(&text);
        tell_moved(waiters, waiter);
        return true;
    }
    /* Only its gateway knows whether a remote client is still there, so it gets both. */
    if (origin_is_remote(waiter->origin) && undo.size > 0) {
        answer_end(waiters, waiter, LETTER_UNDO, &undo);
        outbox_advance(outbox, letters_before++);
    }
    if (reply_is_discarded(&answer.reply)) buffer_clear(&text);
    if (reply_is_discarded(&answer.reply) && undo.size > 0) {
        answer_end(waiters, waiter, LETTER_UNDO, &undo);
    } else {
        buffer_clear(&undo);
        answer_end(waiters, waiter, LETTER_ANSWER, &text);
    }
    outbox_advance(outbox, letters_before);
    return true;
}

/* Consumers of one group take from one place: where one of them finds nothing, none does. */
struct spent {
    uint32_t count;
    struct bytes groups[8]; /* the last ones */
};

static bool is_spent(const struct spent *spent, struct bytes group) {
    uint32_t count =
        spent->count < COUNT_OF(spent->groups) ? spent->count : COUNT_OF(spent->groups);
    for (uint32_t i = 0; i < count; i++)
        if (bytes_equal(spent->groups[i], group)) return true;
    return false;
}

/* Whom the waiter takes for, if he needs the key; else without data. In front of the keys stands
 * GROUP, and behind it the names of group and consumer; the last one counts. */
static struct bytes group_of(const struct waiter *waiter) {
    const char *sizes = waiter_arguments(waiter), *bytes = sizes + (size_t)4 * waiter->count;
    struct bytes group = {0};
    uint32_t names = 0; /* that are still to be passed over */
    for (uint32_t i = 1; i < waiter->first && needs_key(waiter); i++) {
        struct bytes word = bytes_of(bytes, load_u32(sizes + (size_t)4 * (i - 1)));
        bytes += word.size;
        if (names == 2) group = word;
        if (names > 0)
            names--;
        else if (bytes_equal_ignoring_case(word, BYTES("group")))
            names = 2;
    }
    return group;
}

/* Without `lent_through`, each push of a pipeline would visit all waiters of the earlier ones. */
static struct wait_link *first_unlent(struct wait_key *key) {
    struct wait_link *link = key->lent_through == NULL ? key->first : key->lent_through->next;
    for (; link != NULL && link->waiter->is_lent; link = link->next)
        key->lent_through = link;
    return link;
}

static bool is_unreachable(const struct waiters *waiters, const struct waiter *waiter) {
    const struct ledger *ledger = ledger_of(waiters, waiter);
    return (ledger != NULL && !ledger_is_held(ledger)) ||
           (UNLIKELY(waiters->silent_count > 0) && waiters_is_silent(waiters, waiter->origin));
}

/* Those who wait for a key of another type stay, but for those who need the key. */
static void serve_key(struct waiters *waiters, struct wait_key *key) {
    struct wait_link *next;
    struct spent spent = {0};
    for (struct wait_link *link = first_unlent(key); link != NULL; link = next) {
        const struct item *item = keyspace_physical(waiters->storages, key->db, key_name(key));
        bool is_there = item != NULL && !keyspace_has_expired(waiters->storages, item);
        if (!is_there && key->needing == 0) return;
        next = link->next;
        struct waiter *waiter = link->waiter;
        bool fits = is_there && waiter->command->blocks_on == item_type(item);
        if ((!fits && !needs_key(waiter)) || waiter->is_lent) continue;
        if (is_unreachable(waiters, waiter)) continue;
        struct bytes group = group_of(waiter);
        if (group.data != NULL && !waiter->retries && is_spent(&spent, group)) continue;
        bool is_served = serve(waiters, waiter, key_name(key));
        if (is_served && !waiter->is_lent)
            remove_waiter(waiters, waiter);
        else if (!is_served && group.data != NULL)
            spent.groups[spent.count++ % COUNT_OF(spent.groups)] = group;
    }
}

/* What BLMOVE pushes may make more keys ready: they come behind, and a key that does so while it is
 * worked on comes once more. */
static void serve_all(struct waiters *waiters) {
    for (uint32_t at = 0; at < waiters->ready_count; at++) {
        struct wait_key *key = waiters->ready[at];
        key->is_ready = false;
        key->is_served = true;
        serve_key(waiters, key);
        key->is_served = false;
        close_key(waiters, key);
    }
    waiters->ready_count = 0;
}

/* Followers read what there is when the others have had theirs. */
void waiters_serve(struct storages *storages) {
    if (UNLIKELY(loans_are_recalled(storages->loans))) loans_return_recalled(storages);
    serve_all(storages->waiters);
    serve_all(storages->followers);
    storages->unit_serves = false;
}

void undo_add(struct command_call *call, struct bytes argument) {
    if (LIKELY(call->undo == NULL)) return;
    if (call->undo_bytes_max != 0 && call->undo->size + argument.size > call->undo_bytes_max) {
        buffer_clear(call->undo);
        call->undo = NULL;
        return;
    }
    growth_watch_reserve(&call->storages->meter.watch, call->undo,
                         sizeof(uint32_t) + argument.size);
    buffer_append_u32(call->undo, (uint32_t)argument.size);
    buffer_append_bytes(call->undo, argument);
}

bool undo_take(struct bytes *undo, struct bytes *argument) {
    if (undo->size == 0) return false;
    uint32_t size = load_u32(undo->data);
    *argument = bytes_slice(*undo, 4, size);
    *undo = bytes_slice(*undo, 4 + (size_t)size, SIZE_MAX);
    return true;
}

/* --- for who drives the storages ---------------------------------------------------------------
 */

void waiters_set_home(struct waiters *waiters, uint64_t origin) {
    waiters->home = origin;
}

void waiters_lend_answers(struct waiters *waiters, struct waiters_answers answers) {
    waiters->answers = answers;
}

/* A key's name is stored once more in its wait_key. */
size_t waiters_memory_of(const struct waiters *waiters, uint64_t origin, uint64_t client) {
    const struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter == NULL) return 0;
    return (size_t)(timeout_place(waiter) - (const char *)waiter) +
           sum_sizes(waiter_arguments(waiter) + (size_t)4 * (waiter->first - 1), waiter->keys);
}

const struct command *waiters_command_of(const struct waiters *waiters, uint64_t origin,
                                         uint64_t client) {
    const struct waiter *waiter =
        waiters->first == NULL ? NULL : find_client(waiters, origin, client);
    return waiter == NULL ? NULL : waiter->command;
}

bool waiters_first_key(const struct waiters *waiters, uint64_t origin, uint64_t client,
                       struct bytes *key) {
    const struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter == NULL) return false;
    struct bytes *args = take_arguments(waiter);
    *key = args[waiter->first];
    memory_release(args);
    return true;
}

void waiters_note_deaf(struct waiters *waiters, uint64_t origin, uint64_t client) {
    struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter != NULL) waiter->is_deaf = true;
}

void waiters_allow_loan(struct waiters *waiters, uint64_t origin, uint64_t client) {
    struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter != NULL) waiter->borrows = true;
}

/* After a flush, the loan has nothing to return. */
static void keep_undo(struct ledger *ledger, struct loan *loan) {
    struct buffer undo = loans_detach_note(loan);
    if (loans_seal_note(&undo, loan->expiry)) kept_replies_note_pop(ledger, &undo);
    buffer_clear(&undo);
}

void waiters_end_loan(struct waiters *waiters, struct loan *loan, bool is_taken) {
    struct waiter *waiter =
        loan->has_waiter ? find_client(waiters, loan->origin, loan->client) : NULL;
    struct ledger *ledger = waiter == NULL ? NULL : ledger_of(waiters, waiter);
    if (ledger != NULL && !is_taken) {
        ledger_detach(ledger, waiters->storages->now_ms);
        resume_waiting(waiters, waiter);
        return;
    }
    if (ledger != NULL && ledger->is_single) keep_undo(ledger, loan);
    if (is_taken)
        loans_take(waiters->storages, loan);
    else
        loans_recall(waiters->storages, loan);
    if (waiter != NULL) remove_waiter(waiters, waiter);
}

void waiters_take_home(struct waiters *waiters, const struct waiters *old) {
    waiters->home = old->home;
    for (const struct waiter *waiter = old->first; waiter != NULL; waiter = waiter->next)
        if (waiter->is_deaf) waiters_note_deaf(waiters, waiter->origin, waiter->client);
}

static uint32_t silent_place(const struct waiters *waiters, uint64_t origin) {
    uint32_t place = 0;
    while (place < waiters->silent_count && waiters->silent[place] != origin)
        place++;
    return place;
}

bool waiters_is_silent(const struct waiters *waiters, uint64_t origin) {
    return silent_place(waiters, origin) < waiters->silent_count;
}

bool waiters_have_silent(const struct waiters *waiters) {
    return waiters->silent_count > 0;
}

static void forget_silent(struct waiters *waiters, uint32_t place) {
    waiters->silent_count--;
    memmove(&waiters->silent[place], &waiters->silent[place + 1],
            (waiters->silent_count - place) * sizeof(waiters->silent[0]));
}

void waiters_set_silent(struct waiters *waiters, uint64_t origin, bool is_silent) {
    uint32_t place = silent_place(waiters, origin);
    bool was_silent = place < waiters->silent_count;
    if (is_silent == was_silent) return;
    if (is_silent) {
        CHECK(waiters->silent_count < SILENT_MAX);
        waiters->silent[waiters->silent_count++] = origin;
        for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next)
            if (waiter->origin == origin) resume_waiting(waiters, waiter);
        return;
    }
    forget_silent(waiters, place);
    for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next)
        if (waiter->origin == origin) wake(waiters, waiter);
}

/* An agent may resume the ledger on another node. */
static void note_gone(struct waiters *waiters, struct waiter *waiter) {
    if (ledger_of(waiters, waiter) != NULL)
        resume_waiting(waiters, waiter);
    else
        remove_waiter(waiters, waiter);
}

void waiters_remove_client(struct waiters *waiters, uint64_t origin, uint64_t client) {
    struct waiter *waiter = find_client(waiters, origin, client);
    if (waiter != NULL) note_gone(waiters, waiter);
}

void waiters_remove_origin(struct waiters *waiters, uint64_t origin) {
    struct waiter *next;
    if (waiters_is_silent(waiters, origin)) forget_silent(waiters, silent_place(waiters, origin));
    for (struct waiter *waiter = waiters->first; waiter != NULL; waiter = next) {
        next = waiter->next;
        if (waiter->origin == origin) note_gone(waiters, waiter);
    }
    loans_recall_origin(waiters->storages, origin);
}

/* The holder is part of the order of the heap. */
void waiters_pass_ledger(struct waiters *waiters, struct ledger *ledger,
                         struct ledger_holder holder) {
    struct waiter *waiter = find_client(waiters, ledger->holder.origin, ledger->holder.client);
    struct waiter *other = find_client(waiters, holder.origin, holder.client);
    if (other != NULL && other != waiter) remove_waiter(waiters, other);
    ledger_hold(ledger, holder, waiters->storages->now_ms);
    if (waiter == NULL) return;
    resume_waiting(waiters, waiter);
    if (is_in_heap(waiter)) heap_remove(waiters, waiter);
    (void)table_remove(waiters->clients, table_find(waiters->clients, waiter_name(waiter)));
    waiter->origin = holder.origin;
    waiter->client = holder.client;
    waiter->is_deaf = false;
    (void)table_add(waiters->clients, waiter);
    if (is_in_heap(waiter)) heap_add(waiters, waiter);
    wake(waiters, waiter);
}

void waiters_abandon_round(struct waiters *waiters, const struct ledger *ledger) {
    struct waiter *waiter = find_client(waiters, ledger->holder.origin, ledger->holder.client);
    if (waiter != NULL) remove_waiter(waiters, waiter);
}

void waiters_remove_ledger(struct waiters *waiters, struct ledger *ledger) {
    waiters_abandon_round(waiters, ledger);
    ledger_end_subscriptions(ledger);
    ledger_remove(ledger);
}

uint32_t waiters_count(const struct waiters *waiters) {
    return table_size(waiters->clients);
}

struct blocking_keys waiters_count_keys(const struct storages *storages) {
    struct blocking_keys counts = {0};
    for (uint32_t db = 0; db < STORAGES_DATABASES_MAX; db++) {
        const struct table *keys = storages->waiters->keys[db];
        const struct table *followed = storages->followers->keys[db];
        for (uint32_t i = 0; keys != NULL && i < table_size(keys); i++) {
            const struct wait_key *key = table_at(keys, i);
            counts.all += 1;
            counts.needed += key->needing > 0;
        }
        for (uint32_t i = 0; followed != NULL && i < table_size(followed); i++)
            counts.all += keys == NULL || table_get(keys, key_name(table_at(followed, i))) == NULL;
    }
    return counts;
}

/* --- files and digests -------------------------------------------------------------------------
 */

/* In a file: its size as u32, then these fields, then the arguments, then the user's number, unless
 * it is the default one. In front of the waiters stand the silent origins, each with its size as
 * well. A waiter that retries always has the user's number, and then its time-out. */
enum { SAVED_FIELDS = 3 * 8 + 4 * 4 + 4, SAVED_SILENT = 8 };
enum { SAVED_BORROWS = 0x40 }; /* in the byte of the protocol */

static void save_silent(const struct waiters *waiters, struct buffer *out) {
    for (uint32_t i = 0; i < waiters->silent_count; i++) {
        buffer_append_u32(out, SAVED_SILENT);
        buffer_append_u64(out, waiters->silent[i]);
    }
}

static void save_waiter(const struct waiter *waiter, struct buffer *out) {
    uint32_t size = (uint32_t)sum_sizes(waiter_arguments(waiter), waiter->count);
    size_t arguments = (size_t)4 * waiter->count + size;
    size_t user = waiter->user == USER_DEFAULT && !waiter->retries ? 0 : sizeof(waiter->user);
    size_t timeout = waiter->retries ? sizeof(int64_t) : 0;
    buffer_append_u32(out, (uint32_t)(SAVED_FIELDS + arguments + user + timeout));
    buffer_append_u64(out, waiter->origin);
    buffer_append_u64(out, waiter->client);
    buffer_append_u64(out, (uint64_t)waiter->deadline_ms);
    buffer_append_u32(out, waiter->first);
    buffer_append_u32(out, waiter->keys);
    buffer_append_u32(out, waiter->count);
    buffer_append_u32(out, size);
    char rest[4] = {(char)waiter->db,
                    (char)(waiter->protocol | (waiter->borrows ? SAVED_BORROWS : 0))};
    store_u16(rest + 2, waiter->command->id);
    buffer_append(out, rest, sizeof(rest));
    buffer_append(out, waiter_arguments(waiter), arguments);
    if (user > 0) buffer_append_u32(out, waiter->user);
    if (timeout > 0) buffer_append_u64(out, (uint64_t)timeout_of(waiter));
}

bool waiters_save(const struct waiters *waiters, struct waiters_walk *walk, struct buffer *out,
                  size_t bytes_max) {
    size_t before = out->size;
    if (!walk->has_begun) {
        walk->next = waiters->first;
        save_silent(waiters, out);
    }
    walk->has_begun = true;
    for (; walk->next != NULL && out->size - before < bytes_max; walk->next = walk->next->next)
        save_waiter(walk->next, out);
    return out->size > before;
}

uint64_t waiters_digest(const struct waiters *waiters) {
    uint64_t digest = 0;
    struct buffer text = {0};
    for (uint32_t i = 0; i < waiters->silent_count; i++)
        digest = hash_chain(digest, waiters->silent[i]);
    for (const struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next) {
        text.size = 0;
        save_waiter(waiter, &text);
        digest = hash_chain(digest, hash_bytes(buffer_bytes(&text), 0));
    }
    buffer_clear(&text);
    return digest;
}

static bool fields_are_sound(const struct waiter *fields) {
    uint64_t end = (uint64_t)fields->first + fields->keys;
    return fields->command != NULL && fields->command->blocks_on != 0 &&
           command_arity_fits(fields->command, fields->count + 1) && fields->first >= 1 &&
           fields->keys >= 1 && end <= (uint64_t)fields->count + 1 && fields->protocol >= 2 &&
           fields->protocol <= 3;
}

static bool load_silent(struct waiters *waiters, struct bytes saved) {
    uint64_t origin = load_u64(saved.data);
    if (waiters->silent_count == SILENT_MAX || waiters_is_silent(waiters, origin)) return false;
    waiters->silent[waiters->silent_count++] = origin;
    return true;
}

static bool load_waiter(struct waiters *waiters, struct bytes saved) {
    if (saved.size == SAVED_SILENT) return load_silent(waiters, saved);
    if (saved.size < SAVED_FIELDS) return false;
    const char *at = saved.data;
    struct waiter fields = {
        .origin = load_u64(at),
        .client = load_u64(at + 8),
        .deadline_ms = (int64_t)load_u64(at + 16),
        .first = load_u32(at + 24),
        .keys = load_u32(at + 28),
        .count = load_u32(at + 32),
        .db = (uint8_t)at[40],
        .protocol = (uint8_t)(at[41] & ~SAVED_BORROWS),
        .borrows = (at[41] & SAVED_BORROWS) != 0,
        .command = storages_command(waiters->storages, load_u16(at + 42)),
    };
    struct bytes arguments = bytes_slice(saved, SAVED_FIELDS, SIZE_MAX);
    uint32_t bytes = load_u32(at + 36); /* of all arguments */
    uint64_t size = (uint64_t)4 * fields.count + bytes;
    fields.retries = arguments.size == size + sizeof(fields.user) + sizeof(int64_t);
    if (fields.retries || arguments.size == size + sizeof(fields.user)) {
        fields.user = load_u32(arguments.data + size);
        arguments.size = size;
    }
    if (arguments.size != size || sum_sizes(arguments.data, fields.count) != bytes) return false;
    if (!fields_are_sound(&fields)) return false;
    if (find_client(waiters, fields.origin, fields.client) != NULL) return false;
    struct waiter *waiter = create_waiter(&fields, arguments.size);
    memcpy(waiter_arguments(waiter), arguments.data, arguments.size);
    if (fields.retries)
        store_u64(timeout_place(waiter), load_u64(saved.data + saved.size - sizeof(int64_t)));
    add_waiter(waiters, waiter);
    return true;
}

bool waiters_load(struct waiters *waiters, struct bytes piece) {
    while (piece.size > 0) {
        if (piece.size < 4 || load_u32(piece.data) > piece.size - 4) return false;
        uint32_t size = load_u32(piece.data);
        if (!load_waiter(waiters, bytes_slice(piece, 4, size))) return false;
        piece = bytes_slice(piece, 4 + (size_t)size, SIZE_MAX);
    }
    return true;
}

bool waiters_load_loans(struct waiters *waiters, struct bytes piece) {
    struct loans *loans = waiters->storages->loans;
    const struct loan *known = loans_newest(loans);
    if (!loans_load(loans, piece)) return false;
    for (const struct loan *loan = loans_newest(loans); loan != known; loan = loan->older) {
        if (!loan->has_waiter) continue;
        struct waiter *waiter = find_client(waiters, loan->origin, loan->client);
        if (waiter == NULL || waiter->retries || !command_pops(waiter->command)) return false;
        set_lent(waiters, waiter, true);
    }
    return true;
}

static void check_links(const struct waiters *waiters, const struct wait_key *key) {
    CHECK(key->first != NULL && !key->is_ready && !key->is_served);
    const struct wait_link *last = NULL;
    for (const struct wait_link *link = key->first; link != NULL; link = link->next) {
        CHECK(link->key == key && (last == NULL || link->previous == last));
        CHECK(find_client(waiters, link->waiter->origin, link->waiter->client) == link->waiter);
        last = link;
    }
    CHECK(key->first->previous == last);
}

void waiters_check(const struct waiters *waiters) {
    uint32_t count = 0, with_deadline = 0;
    for (const struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next) {
        count++;
        with_deadline += is_in_heap(waiter);
        const struct loans *loans = waiters->storages->loans;
        CHECK(waiter->is_lent == (loans_of_waiter(loans, waiter->origin, waiter->client) != NULL));
        CHECK(waiter->links[0].key != NULL);
    }
    CHECK(count == table_size(waiters->clients) && with_deadline == waiters->heap_count);
    CHECK(!loans_are_recalled(waiters->storages->loans));
    CHECK((waiters->storages->is_waited_for || count == 0) && waiters->ready_count == 0);
    for (uint32_t db = 0; db < STORAGES_DATABASES_MAX; db++) {
        uint32_t keys = waiters->keys[db] == NULL ? 0 : table_size(waiters->keys[db]);
        for (uint32_t i = 0; i < keys; i++)
            check_links(waiters, table_at(waiters->keys[db], i));
    }
}

uint32_t waiters_neglected(const struct waiters *waiters) {
    uint32_t count = 0;
    for (const struct waiter *waiter = waiters->first; waiter != NULL; waiter = waiter->next) {
        bool is_silent = is_unreachable(waiters, waiter);
        for (uint32_t i = 0; i < waiter->keys && !is_silent && !waiter->is_lent; i++) {
            const struct wait_key *key = waiter->links[i].key;
            const struct item *item =
                key == NULL ? NULL : keyspace_physical(waiters->storages, key->db, key_name(key));
            count += item != NULL && !keyspace_has_expired(waiters->storages, item) &&
                     item_type(item) == waiter->command->blocks_on &&
                     item_type(item) != ITEM_STREAM; /* it may be there without news */
        }
    }
    return count;
}

/* --- CLIENT UNBLOCK -----------------------------------------------------------------------------
 */

/* Ids are unique in a cluster but for those that a node gave out before it had a number: so the
 * asking client's own node comes first. The ids of a remote origin are its own. */
static struct waiter *find_by_id(const struct waiters *waiters, uint64_t origin, uint64_t client) {
    struct waiter *found = find_client(waiters, origin, client);
    for (struct waiter *waiter = waiters->first; found == NULL && waiter != NULL;
         waiter = waiter->next)
        if (waiter->client == client && !origin_is_remote(origin | waiter->origin)) found = waiter;
    return found;
}

void waiters_run_unblock(struct command_call *call) {
    int64_t id;
    enum command_unblocking how = UNBLOCK_LIKE_TIMEOUT;
    if (call->count > 4) {
        command_refuse_arguments(call);
        return;
    }
    if (call->count == 4 && command_option(call, 3, "error")) {
        how = UNBLOCK_WITH_ERROR;
    } else if (call->count == 4 && !command_option(call, 3, "timeout")) {
        reply_error(call->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return;
    }
    if (!command_integer(call, 2, &id)) return;
    struct waiters *waiters = call->storages->waiters;
    struct waiter *waiter = find_by_id(waiters, call->origin, (uint64_t)id);
    if (waiter == NULL) {
        call->unblocks = how;
        call->unblocked_client = (uint64_t)id;
        return;
    }
    bool is_served = waiter->is_lent;
    if (!is_served) dismiss(waiters, waiter, how == UNBLOCK_WITH_ERROR ? REPLY_UNBLOCKED : NULL);
    reply_integer(call->reply, !is_served);
}
