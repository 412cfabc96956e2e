/* proposer.c: see proposer.h. */
#include "src/replica/state/proposer.h"

#include <stdlib.h>

#include "base/chunk.h"
#include "base/hash.h"
#include "base/sort.h"
#include "src/replica/state/session.h"

enum {
    ORIGIN_RETRY_US = 200 * 1000,
    GAP_RETRY_US = 200 * 1000,
    /* The rest of a larger chunk is not reused, because small batches would keep all of it. */
    CHUNK_REUSED_MAX = 4 * CHUNK_SIZE,
};

void proposer_init(struct proposer *proposer, uint64_t nonce) {
    *proposer = (struct proposer){.nonce = nonce, .next_number = 1};
}

static void discard(struct batch *batch, void (*release)(struct session *session)) {
    for (uint32_t i = 0; batch != NULL && i < batch->count; i++)
        if (batch->slots[i].session != NULL) release(batch->slots[i].session);
    batch_destroy(batch);
}

void proposer_clear(struct proposer *proposer, void (*release)(struct session *session)) {
    discard(proposer->open, release);
    discard(proposer->postponed, release);
    while (proposer->oldest != NULL)
        discard(proposer_take_oldest(proposer), release);
    chunk_release(proposer->chunk);
    *proposer = (struct proposer){0};
}

void proposer_check(const struct proposer *proposer) {
    uint32_t count = 0;
    size_t bytes = 0;
    const struct batch *last = NULL;
    for (const struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next) {
        CHECK(batch->number == proposer->next_number - proposer->inflight_count + count);
        bytes += batch->body_size;
        count++;
        last = batch;
    }
    CHECK(last == proposer->newest);
    CHECK(count == proposer->inflight_count);
    CHECK(bytes == proposer->inflight_bytes);
    CHECK(count == 0 || proposer->origin != 0);
    CHECK(proposer->open == NULL || proposer->open->number == 0);
    CHECK(proposer->postponed == NULL || proposer->postponed->number == 0);
}

/* --- the origin ------------------------------------------------------------------------------- */

bool proposer_requests_origin(struct proposer *proposer, uint64_t now_us) {
    if (proposer->origin != 0) return false;
    if (proposer->origin_asked_us != 0 && now_us - proposer->origin_asked_us < ORIGIN_RETRY_US)
        return false;
    proposer->origin_asked_us = now_us;
    return true;
}

void proposer_forget_request(struct proposer *proposer) {
    proposer->origin_asked_us = 0;
}

void proposer_open_origin(struct proposer *proposer, uint64_t origin) {
    proposer->origin = origin;
    proposer->next_number = 1;
}

void proposer_close_origin(struct proposer *proposer) {
    proposer->origin = 0;
    proposer_forget_request(proposer);
}

void proposer_renew_origin(struct proposer *proposer, uint64_t nonce) {
    CHECK(proposer->inflight_count == 0);
    proposer_close_origin(proposer);
    proposer->nonce = nonce;
    proposer->next_number = 1;
    proposer->gap_number = 0;
}

/* --- unsealed batches ------------------------------------------------------------------------- */

struct batch *proposer_open_batch(struct proposer *proposer, uint64_t now_us) {
    CHECK(proposer->open == NULL);
    proposer->open = batch_create(proposer->chunk, now_us);
    proposer->open->serial = ++proposer->opened;
    return proposer->open;
}

struct batch *proposer_open_batch_apart(struct proposer *proposer, uint64_t now_us) {
    CHECK(proposer->open == NULL);
    return proposer->open = batch_create_apart(now_us);
}

struct batch *proposer_take_open(struct proposer *proposer) {
    struct batch *batch = proposer->open;
    proposer->open = NULL;
    return batch;
}

struct batch *proposer_postpone(struct proposer *proposer, bool come_last, uint64_t now_us) {
    if (proposer->postponed == NULL) proposer->postponed = batch_create_apart(now_us);
    proposer->postponed_come_last = come_last;
    return proposer->postponed;
}

struct unsealed_batches proposer_take_unsealed(struct proposer *proposer) {
    struct batch *open = proposer_take_open(proposer), *postponed = proposer->postponed;
    proposer->postponed = NULL;
    if (proposer->postponed_come_last) return (struct unsealed_batches){open, postponed};
    return (struct unsealed_batches){postponed, open};
}

/* --- batches in flight ------------------------------------------------------------------------ */

void proposer_seal(struct proposer *proposer, struct batch *batch, uint32_t flags,
                   uint64_t now_us) {
    CHECK(proposer->origin != 0);
    CHECK(batch != proposer->open);
    CHECK(!proposer->has_dropped);
    if (batch->chunk != proposer->chunk && !batch->is_apart &&
        batch->chunk->capacity <= CHUNK_REUSED_MAX) {
        chunk_release(proposer->chunk);
        proposer->chunk = chunk_hold(batch->chunk);
    }
    batch_seal(batch, proposer->origin, proposer->next_number++, flags, now_us);
    batch->next = NULL;
    *(proposer->newest == NULL ? &proposer->oldest : &proposer->newest->next) = batch;
    proposer->newest = batch;
    proposer->inflight_count++;
    proposer_forget_orphans(proposer);
    proposer->inflight_bytes += batch->body_size;
}

struct batch *proposer_take_oldest(struct proposer *proposer) {
    struct batch *batch = proposer->oldest;
    CHECK(batch != NULL);
    proposer->oldest = batch->next;
    if (batch->next == NULL) proposer->newest = NULL;
    proposer->inflight_count--;
    proposer_forget_orphans(proposer);
    proposer->inflight_bytes -= batch->body_size;
    return batch;
}

bool proposer_note_gap(struct proposer *proposer, uint64_t number, uint64_t now_us) {
    if (number == proposer->gap_number && now_us - proposer->gap_noted_us < GAP_RETRY_US)
        return false;
    proposer->gap_number = number;
    proposer->gap_noted_us = now_us;
    return true;
}

bool proposer_has_batch_through(const struct proposer *proposer, uint64_t serial) {
    for (const struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next)
        if (batch->serial <= serial) return true;
    return (proposer_has_open_records(proposer) && proposer->open->serial <= serial) ||
           proposer->postponed != NULL;
}

bool proposer_has_command_other_than(const struct proposer *proposer, uint16_t id) {
    for (const struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next)
        if (id == 0 || batch->sole_id != id) return true;
    return (proposer_has_open_records(proposer) && (id == 0 || proposer->open->sole_id != id)) ||
           proposer->postponed != NULL;
}

/* --- dropping commands ------------------------------------------------------------------------ */

size_t proposer_drop_commands(struct proposer *proposer) {
    size_t bytes = 0;
    for (struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next)
        bytes += batch_drop_commands(batch);
    proposer->inflight_bytes -= bytes;
    bytes += batch_drop_commands(proposer->open) + batch_drop_commands(proposer->postponed);
    proposer->has_dropped |= bytes > 0;
    return bytes;
}

void proposer_end_drop(struct proposer *proposer) {
    CHECK(proposer->inflight_count == 0);
    proposer->has_dropped = false;
}

/* --- orphans ---------------------------------------------------------------------------------- */

static bool can_be_orphan(const struct command *command) {
    return command != NULL && command->place == COMMAND_LOG &&
           (command->flags & COMMAND_SUBSCRIBES) == 0;
}

/* 0 unless the record is a write. */
static uint64_t hash_of_record(const struct command_registry *registry,
                               const struct command_record *record) {
    if (!can_be_orphan(command_by_id(registry, record->id))) return 0;
    uint64_t hash = hash_chain(record->id, record->db);
    struct bytes argument = bytes_of(record->bytes, 0);
    for (size_t i = 0; i < record->count; i++) {
        argument = bytes_of(argument.data + argument.size, load_u32(record->sizes + 4 * i));
        hash = hash_bytes(argument, hash);
    }
    return hash;
}

/* The first record of a transaction has the client of all its commands. */
static void add_orphans(struct buffer *orphans, const struct command_registry *registry,
                        const struct batch *batch) {
    struct bytes rest = batch_body(batch);
    struct command_record record;
    bool has_left = false;
    for (uint32_t i = 0; !batch->lacks_groups && command_record_take(&rest, &record); i++) {
        const struct session *session = batch->slots[i].session;
        if ((record.flags & RECORD_IN_GROUP) == 0)
            has_left = session == NULL ? batch->unknown
                                       : session->closed || session->departure != DEPARTURE_NONE;
        uint64_t hash = has_left ? hash_of_record(registry, &record) : 0;
        if (hash != 0) buffer_append(orphans, &hash, sizeof(hash));
    }
}

static int compare_hashes(const void *one, const void *other) {
    uint64_t a = load_u64(one), b = load_u64(other);
    return (a > b) - (a < b);
}

static bool has_orphan(struct proposer *proposer, const struct command_registry *registry,
                       uint64_t hash) {
    struct buffer *orphans = &proposer->orphans;
    if (!proposer->knows_orphans) {
        for (const struct batch *batch = proposer->oldest; batch != NULL; batch = batch->next)
            add_orphans(orphans, registry, batch);
        if (orphans->size > 0)
            sort_least(orphans->data, orphans->size / sizeof(hash), sizeof(hash),
                       orphans->size / sizeof(hash), compare_hashes);
        proposer->knows_orphans = true;
    }
    return orphans->size > 0 && bsearch(&hash, orphans->data, orphans->size / sizeof(hash),
                                        sizeof(hash), compare_hashes) != NULL;
}

bool proposer_has_orphan(struct proposer *proposer, const struct command_registry *registry,
                         const struct command *command, uint8_t db, const struct bytes *args,
                         uint32_t count) {
    if (proposer->oldest == NULL || !can_be_orphan(command)) return false;
    uint64_t hash = hash_chain(command->id, db);
    for (uint32_t i = 1; i < count; i++)
        hash = hash_bytes(args[i], hash);
    return has_orphan(proposer, registry, hash);
}

bool proposer_has_orphan_record(struct proposer *proposer, const struct command_registry *registry,
                                const struct command_record *record) {
    return proposer->oldest != NULL &&
           has_orphan(proposer, registry, hash_of_record(registry, record));
}
