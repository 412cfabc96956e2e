/* test_reply_queue.c: the reply queue's transitions, without a node. */
#include <criterion/criterion.h>

#include "base/random.h"
#include "src/replica/state/reply_queue.h"

/* One letter for each entry. Small letters are the unsealed write and the attached read. */
static const struct {
    char letter;
    struct pending entry;
} letters[] = {
    {'W', {.kind = PENDING_WRITE}},
    {'w', {.kind = PENDING_WRITE, .unsealed = true}},
    {'S', {.kind = PENDING_WRITE, .waits = true, .speculative_bytes = 20}},
    {'R', {.kind = PENDING_READ, .is_in_window = true}},
    {'r', {.kind = PENDING_READ, .is_in_window = true, .attached = true}},
    {'L', {.kind = PENDING_LOCAL, .waits = true}},
    {'P', {.kind = PENDING_PARKED, .waits = true}},
    {'G', {.kind = PENDING_GATEWAY}},
    {'-', {.kind = PENDING_CLUSTERDOWN}},
    {'F', {.kind = PENDING_NO_ROOM}},
};

static void push(struct reply_queue *queue, char letter) {
    size_t row = 0;
    while (letters[row].letter != letter)
        cr_assert_lt(++row, COUNT_OF(letters));
    struct pending entry = letters[row].entry;
    entry.since_us = 10 * (uint64_t)queue->count;
    reply_queue_push(queue, entry);
}

static char letter_of(const struct pending *entry) {
    if (entry->kind == PENDING_WRITE && entry->speculative_bytes > 0) return 'S';
    if (entry->kind == PENDING_WRITE) return entry->unsealed ? 'w' : 'W';
    if (entry->kind == PENDING_READ) return entry->attached ? 'r' : 'R';
    for (size_t row = 0; row < COUNT_OF(letters); row++)
        if (letters[row].entry.kind == entry->kind) return letters[row].letter;
    return '?';
}

static void fail_unsealed(struct reply_queue *queue) {
    reply_queue_fail_unsealed(queue, PENDING_NO_ROOM);
}

static void fail_first(struct reply_queue *queue) {
    reply_queue_fail_first(queue, PENDING_NO_ROOM);
}

/* Those at the positions 0 to 2. */
static void fail_old_reads(struct reply_queue *queue) {
    reply_queue_fail_old_reads(queue, 1020, 1000);
}

static void renew_and_fail_old_reads(struct reply_queue *queue) {
    reply_queue_renew_reads(queue, 21);
    fail_old_reads(queue);
}

static void withdraw(struct reply_queue *queue) {
    uint32_t before = queue->count, withdrawn = reply_queue_withdraw_speculative(queue);
    cr_expect_eq(withdrawn, before - queue->count);
}

static const struct {
    const char *before;
    void (*change)(struct reply_queue *queue);
    const char *after;
} cases[] = {
    {"WRwrw", reply_queue_seal_writes, "WRWrW"},
    {"wWw", reply_queue_seal_writes, "WWW"},
    {"", reply_queue_seal_writes, ""},
    {"WRWrw", reply_queue_unseal_writes, "wRwrw"},
    {"R", reply_queue_unseal_writes, "R"},
    {"Wwrw", reply_queue_seal_one_write, "WWrw"},
    {"WR", reply_queue_seal_one_write, "WR"},
    {"wWW", reply_queue_unseal_one_write, "wwW"},
    {"wr", reply_queue_unseal_one_write, "wr"},
    {"WrRwrLw", fail_unsealed, "WrRFFLF"},
    {"Wr", fail_unsealed, "Wr"},
    {"WrRLWwr", reply_queue_fail_sealed, "---L-wr"},
    {"WrW", fail_first, "FrW"},
    {"RrRR", fail_old_reads, "-r-R"},
    {"RrRR", renew_and_fail_old_reads, "RrRR"},
    {"WSS", withdraw, "W"},
    {"SS", withdraw, ""},
    {"P", reply_queue_pass_to_gateway, "G"},
    {"wr", reply_queue_pop, "r"},
};

Test(reply_queue, transitions_change_the_entries_that_they_name) {
    enum { OFFSET = 14 }; /* Longer queues wrap around the end of the ring. */
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct reply_queue queue = {0};
        for (int k = 0; k < OFFSET; k++) {
            push(&queue, 'R');
            reply_queue_pop(&queue);
        }
        for (const char *letter = cases[i].before; *letter != 0; letter++)
            push(&queue, *letter);
        cases[i].change(&queue);
        reply_queue_check(&queue);
        char after[16] = {0};
        for (uint32_t k = 0; k < queue.count; k++)
            after[k] = letter_of(reply_queue_at(&queue, k));
        cr_expect_str_eq(after, cases[i].after, "case %zu: %s became %s", i, cases[i].before,
                         after);
        reply_queue_clear(&queue);
    }
}

Test(reply_queue, the_last_entry_is_completed) {
    struct reply_queue queue = {0};
    push(&queue, 'w');
    reply_queue_keep_group_db(&queue, 3);
    reply_queue_keep_group_case(&queue, 5);
    reply_queue_keep_group_case(&queue, 6);
    reply_queue_track_last(&queue);
    push(&queue, 'w');
    reply_queue_speculate_last(&queue, 30, 7);
    reply_queue_wait_for_last(&queue);
    reply_queue_check(&queue);

    const struct pending *first = reply_queue_first(&queue), *last = reply_queue_last(&queue);
    cr_expect(first->db == 3 && first->is_tracked && !first->waits);
    cr_assert_eq(reply_queue_first_bytes(&queue).size, 16);
    cr_expect_eq(load_u64(reply_queue_first_bytes(&queue).data + 8), 6);
    cr_expect(last->speculative_bytes == 30 && last->context == 7 && !last->is_tracked);
    cr_expect_eq(queue.waiting, 1);
    reply_queue_clear(&queue);
}

/* Entry N has 1 + N % 3000 bytes of the value N % 256. */
static void push_numbered(struct reply_queue *queue) {
    uint64_t number = queue->popped + queue->count;
    uint32_t size = (uint32_t)(1 + number % 3000);
    struct buffer *stored = reply_queue_next_bytes(queue);
    memset(buffer_reserve(stored, size), (uint8_t)number, size);
    stored->size += size;
    reply_queue_push(queue,
                     (struct pending){.kind = PENDING_READ, .size = size, .context = number});
}

static void pop_numbered(struct reply_queue *queue) {
    struct bytes bytes = reply_queue_first_bytes(queue);
    uint8_t value = (uint8_t)queue->popped;
    cr_assert(reply_queue_first(queue)->context == queue->popped &&
              bytes.size == 1 + queue->popped % 3000 && (uint8_t)bytes.data[0] == value &&
              (uint8_t)bytes.data[bytes.size - 1] == value);
    reply_queue_pop(queue);
}

Test(reply_queue, entries_and_their_bytes_leave_in_order) {
    struct random random;
    random_init(&random, 1);
    struct reply_queue queue = {0};
    for (int step = 0; step < 8000; step++) {
        bool grows = step / 500 % 2 == 0;
        if (queue.count == 0 || random_next(&random) % 4 < (grows ? 3u : 1u))
            push_numbered(&queue);
        else
            pop_numbered(&queue);
        reply_queue_check(&queue);
    }
    while (queue.count > 0)
        pop_numbered(&queue);
    cr_expect_leq(queue.stored.capacity, 1024, "an idle client keeps no large buffer");
    reply_queue_clear(&queue);
}
