/* skips.c: see skips.h. */
#include "src/replica/state/skips.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/state/batch.h"

enum { CHECKSUM_SIZE = 8, KIND_OF_WITNESS = 1 << 16, STOP_SHIFT = 24 };

void skip_write(const struct skip *skip, struct buffer *out) {
    buffer_append_u64(out, skip->position.index);
    buffer_append_u64(out, skip->position.hash);
    buffer_append_u32(out, skip->position.record);
    buffer_append_u32(out, skip->kind | (skip->is_of_witness ? KIND_OF_WITNESS : 0) |
                               skip->stop << STOP_SHIFT);
    buffer_append_u64(out, skip->decided_index);
}

enum error skip_read(struct bytes row, struct skip *skip) {
    if (row.size != SKIP_SIZE) return ERROR_MALFORMED;
    uint32_t kind = load_u32(row.data + 20);
    bool is_of_witness = kind == (SKIP_PROMISE | KIND_OF_WITNESS);
    if (is_of_witness) kind = SKIP_PROMISE;
    uint32_t stop = kind >> STOP_SHIFT;
    kind -= stop << STOP_SHIFT;
    if (kind < SKIP_AUTOMATIC || kind > SKIP_STOPPED || stop >= UNIT_STOPS ||
        (kind == SKIP_STOPPED) != (stop != UNIT_NOT_STOPPED))
        return ERROR_MALFORMED;
    *skip = (struct skip){
        .position = {load_u64(row.data), load_u64(row.data + 8), load_u32(row.data + 16)},
        .kind = (enum skip_kind)kind,
        .decided_index = load_u64(row.data + 24),
        .is_of_witness = is_of_witness,
        .stop = (enum unit_stop)stop,
    };
    bool is_undecided = kind >= SKIP_PROMISE && skip->decided_index == 0;
    bool is_ordered = is_undecided || skip->decided_index > skip->position.index;
    return skip->position.index > 0 && is_ordered ? ERROR_NONE : ERROR_RANGE;
}

bool skip_of_entry(const char *image, struct skip *skip) {
    if (!entry_is_of_kind(image, REPLICA_ENTRY_SKIP)) return false;
    struct bytes body = entry_body(image);
    bool has_outage = body.size == SKIP_SIZE + sizeof(uint64_t);
    return skip_read(has_outage ? bytes_slice(body, 0, SKIP_SIZE) : body, skip) == ERROR_NONE &&
           (has_outage ? skip->kind == SKIP_STOPPED : skip->kind < SKIP_PROMISE) &&
           skip->decided_index == entry_index(image);
}

void skips_clear(struct skips *skips) {
    memory_release(skips->at);
    *skips = (struct skips){0};
}

static bool is_same(const struct skip *a, const struct skip *b) {
    return a->position.index == b->position.index && a->position.record == b->position.record &&
           a->kind == b->kind && (a->decided_index == b->decided_index || a->kind == SKIP_STOPPED);
}

static bool is_ended_by(const struct skip *promise, const struct skip *decision) {
    return promise->kind == SKIP_PROMISE && decision->kind < SKIP_PROMISE &&
           promise->position.index == decision->position.index &&
           promise->decided_index < decision->decided_index;
}

bool skips_add(struct skips *skips, const struct skip *skip) {
    for (uint32_t i = 0; i < skips->count; i++)
        if (is_same(&skips->at[i], skip)) return false;
    for (uint32_t i = skips->count; i-- > 0;)
        if (is_ended_by(&skips->at[i], skip)) skips_remove(skips, i);
    skips->at = memory_resize(skips->at, (skips->count + 1) * sizeof(*skip));
    skips->at[skips->count++] = *skip;
    return true;
}

void skips_remove(struct skips *skips, uint32_t at) {
    CHECK(at < skips->count);
    skips->count--;
    memmove(&skips->at[at], &skips->at[at + 1], (skips->count - at) * sizeof(struct skip));
}

const struct skip *skips_find(const struct skips *skips, struct apply_position position) {
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        if (skip_omits_command(skip) && skip->position.index == position.index &&
            skip->position.hash == position.hash && skip->position.record == position.record)
            return skip;
    }
    return NULL;
}

enum unit_stop skips_find_stop(const struct skips *skips, struct apply_position position) {
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        if (skip->kind == SKIP_STOPPED && skip->position.index == position.index &&
            skip->position.hash == position.hash && skip->position.record == position.record)
            return skip->stop;
    }
    return UNIT_NOT_STOPPED;
}

const struct skip *skips_find_promise(const struct skips *skips, uint64_t index) {
    for (uint32_t i = 0; i < skips->count; i++)
        if (skips->at[i].kind == SKIP_PROMISE && skips->at[i].position.index == index)
            return &skips->at[i];
    return NULL;
}

uint64_t skips_last_decision(const struct skips *skips, uint64_t index) {
    uint64_t last = 0;
    for (uint32_t i = 0; i < skips->count; i++) {
        const struct skip *skip = &skips->at[i];
        if (skip->position.index == index && skip->decided_index > last &&
            skip->kind != SKIP_STOPPED)
            last = skip->decided_index;
    }
    return last;
}

uint64_t skips_key(struct bytes cluster) {
    return hash_bytes(cluster, 0);
}

void skips_seal(struct buffer *rows, size_t from, uint64_t key) {
    buffer_append_u64(rows, hash_bytes(bytes_slice(buffer_bytes(rows), from, SIZE_MAX), key));
}

void skips_write(const struct skips *skips, uint64_t key, struct buffer *out) {
    size_t from = out->size;
    for (uint32_t i = 0; i < skips->count; i++)
        skip_write(&skips->at[i], out);
    skips_seal(out, from, key);
}

enum error skips_read(struct bytes sealed, uint64_t key, struct skips *skips) {
    CHECK(skips->count == 0);
    if (sealed.size % SKIP_SIZE != CHECKSUM_SIZE) return ERROR_MALFORMED;
    struct bytes rows = bytes_slice(sealed, 0, sealed.size - CHECKSUM_SIZE);
    if (hash_bytes(rows, key) != load_u64(sealed.data + rows.size)) return ERROR_CHECKSUM;
    for (size_t at = 0; at < rows.size; at += SKIP_SIZE) {
        struct skip skip;
        enum error error = skip_read(bytes_slice(rows, at, SKIP_SIZE), &skip);
        if (error != ERROR_NONE) {
            skips_clear(skips);
            return error;
        }
        (void)skips_add(skips, &skip);
    }
    return ERROR_NONE;
}
