/* relay_counts.c: adds the receivers in other shards to the reply of a standalone client's PUBLISH.
 *
 * The apply writes the reply with this shard's count, and goes on. The driver sends the output only
 * up to that reply, until the count has been corrected in place. Pipelines and transactions
 * therefore run as they always do, and replies and messages keep their order. */
#include "base/number.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/shards/relay_internal.h"
#include "storages/core/units/whole_unit.h"

/* --- runs ------------------------------------------------------------------------------------- */

static size_t count_runs(const struct buffer *runs) {
    return runs->size / sizeof(struct count_run);
}

static struct count_run *run_at(const struct buffer *runs, size_t at) {
    return (struct count_run *)(void *)runs->data + at;
}

static uint64_t end_of(const struct buffer *runs) {
    if (runs->size == 0) return 0;
    const struct count_run *last = run_at(runs, count_runs(runs) - 1);
    return last->serial + last->length;
}

/* The first run that has this serial or later ones. */
static size_t find_run(const struct buffer *runs, uint64_t serial) {
    size_t low = 0, high = count_runs(runs);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (run_at(runs, middle)->serial + run_at(runs, middle)->length <= serial)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The runs of a whole batch always remain. */
static void append_run(struct buffer *runs, struct count_run run) {
    if (runs->size > 0 && run.serial == end_of(runs)) {
        struct count_run *last = run_at(runs, count_runs(runs) - 1);
        if (last->receivers == run.receivers && run.length <= UINT32_MAX - last->length) {
            last->length += run.length;
            return;
        }
    }
    if (count_runs(runs) == 2 * RELAY_MESSAGES_MAX) buffer_consume(runs, runs->size / 2);
    buffer_append(runs, &run, sizeof(run));
}

void relay_counts_add(struct buffer *runs, uint64_t serial, uint64_t receivers) {
    if (serial < end_of(runs)) runs->size = 0; /* The sender has begun to count anew. */
    append_run(runs, (struct count_run){serial, 1,
                                        receivers < UINT32_MAX ? (uint32_t)receivers : UINT32_MAX});
}

void relay_counts_put(const struct buffer *runs, uint64_t serial, struct buffer *out) {
    size_t offset = find_run(runs, serial) * sizeof(struct count_run);
    buffer_append_bytes(out, bytes_slice(buffer_bytes(runs), offset, SIZE_MAX));
}

bool relay_counts_merge(struct buffer *runs, struct bytes received) {
    for (struct wire wire = {.rest = received}; wire.rest.size > 0;) {
        struct count_run run;
        wire_copy(&wire, &run, sizeof(run));
        if (wire.is_malformed || run.serial > INT64_MAX) return false;
        uint64_t known = end_of(runs) > run.serial ? end_of(runs) - run.serial : 0;
        if (known >= run.length) continue;
        append_run(runs, (struct count_run){run.serial + known, run.length - (uint32_t)known,
                                            run.receivers});
    }
    return true;
}

/* --- replies ---------------------------------------------------------------------------------- */

void relay_await_count(struct replica *replica, struct session *session, size_t mark) {
    if (storages_shards(replica->storages) == NULL || mark >= session->output.size ||
        session->output.data[mark] != ':')
        return;
    const struct unit_progress *unit = storages_unit(replica->storages);
    size_t from = session->awaited_counts.size;
    struct awaited_count awaited = {session_output_start(session) + mark,
                                    unit->is_open ? unit->publishes : 1};
    buffer_append(&session->awaited_counts, &awaited, sizeof(awaited));
    if (!unit->is_open) relay_number_counts(replica, session, from, 1);
}

void relay_number_counts(struct replica *replica, struct session *session, size_t from,
                         uint64_t messages) {
    struct shard_relay *relay = replica->shard_relay;
    struct buffer *counts = &session->awaited_counts;
    if (relay == NULL || relay->last_serial == 0 || messages == 0) {
        counts->size = from;
        return;
    }
    if (from == 0) buffer_append_u64(&relay->waiting, session->id);
    struct awaited_count *awaited = (void *)counts->data;
    for (size_t i = from / sizeof(*awaited); i < counts->size / sizeof(*awaited); i++)
        awaited[i].serial += relay->last_serial - messages;
}

static uint64_t receivers_elsewhere(const struct replica *replica, uint64_t serial) {
    const struct shard_state *state = storages_shards(replica->storages);
    uint64_t sum = 0;
    for (uint32_t i = SHARD_SELF + 1; state != NULL && i < state->record_count; i++) {
        const struct buffer *runs = &replica->shard_relay->peers[i].out.counts;
        size_t at = find_run(runs, serial);
        if (at < count_runs(runs) && run_at(runs, at)->serial <= serial)
            sum += run_at(runs, at)->receivers;
    }
    return sum;
}

/* Returns the size of the integer reply at the start of `text`. It is 0 if the reply is gone,
 * because its client was evicted or its transaction has failed. */
static size_t read_count(struct bytes text, int64_t *count) {
    const char *end = text.size == 0 ? NULL : memchr(text.data, '\n', text.size);
    size_t size = end == NULL ? 0 : (size_t)(end - text.data) + 1;
    return size > 3 && text.data[0] == ':' &&
                   number_parse_i64(bytes_slice(text, 1, size - 3), count)
               ? size
               : 0;
}

static void replace_output(struct buffer *output, size_t from, size_t until, struct bytes text) {
    size_t tail = output->size - until;
    if (text.size != until - from) {
        (void)buffer_reserve(output, text.size > until - from ? text.size - (until - from) : 0);
        memmove(output->data + from + text.size, output->data + until, tail);
    }
    memcpy(output->data + from, text.data, text.size);
    output->size = from + text.size + tail;
}

static void complete_session(struct replica *replica, struct session *session, uint64_t serial) {
    struct awaited_count *awaited = (void *)session->awaited_counts.data;
    size_t count = session->awaited_counts.size / sizeof(*awaited), done = 0;
    if (awaited[0].serial > serial) return;
    struct bytes output = buffer_bytes(&session->output);
    size_t from = session_sendable_size(session), until = from;
    struct buffer text = {0};
    for (; done < count && awaited[done].serial <= serial; done++) {
        uint64_t at = awaited[done].position - session_output_start(session);
        int64_t own = 0;
        size_t size = at < until || at >= output.size
                          ? 0
                          : read_count(bytes_slice(output, at, SIZE_MAX), &own);
        if (size == 0) continue;
        buffer_append_bytes(&text, bytes_slice(output, until, at - until));
        reply_integer(&(struct reply){.out = &text, .protocol = session->protocol},
                      own + (int64_t)receivers_elsewhere(replica, awaited[done].serial));
        until = at + size;
    }
    if (text.size > 0) replace_output(&session->output, from, until, buffer_bytes(&text));
    for (size_t i = done; i < count; i++)
        awaited[i].position += text.size - (until - from);
    buffer_clear(&text);
    buffer_consume(&session->awaited_counts, done * sizeof(*awaited));
    if (done == count) buffer_clear(&session->awaited_counts);
    session_mark_dirty(replica, session);
}

void relay_complete_replies(struct replica *replica, uint64_t serial) {
    struct buffer *waiting = &replica->shard_relay->waiting;
    size_t kept = 0;
    for (size_t at = 0; at < waiting->size; at += sizeof(uint64_t)) {
        struct session *session = replica_find_session(replica, load_u64(waiting->data + at));
        if (session == NULL) continue;
        complete_session(replica, session, serial);
        if (session->awaited_counts.size == 0) continue;
        store_u64(waiting->data + kept, session->id);
        kept += sizeof(uint64_t);
    }
    waiting->size = kept;
}
