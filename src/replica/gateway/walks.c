/* walks.c: SCAN, KEYS, DBSIZE, RANDOMKEY, FLUSHALL and FLUSHDB over all shards. They ask for ranges
 * of slots until each slot was answered once. See docs/internals/all-keys.md. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/session/output.h"
#include "storages/core/keyspace/scan.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/slot_walk.h"

enum {
    STEP_PARTS_MAX = 256,
    SCAN_PARTS_MAX = 64,        /* of one call */
    LARGE_STEP_BYTES = 1 << 20, /* after it, KEYS asks for one range at a time again */
};

struct walk {
    struct fanout fanout;
    struct session *session;
    struct buffer keys; /* bulk strings; their capacity is charged to the session */
    uint64_t key_count;
    uint32_t parts; /* SCAN: answered so far; KEYS: of the next step */

    /* SCAN */
    uint64_t cursor;
    uint64_t count; /* what is left of COUNT; 0 before the first answer */

    /* The others */
    bool *wanted; /* by slot; NULL until the first part */
    uint64_t sum;
    bool is_flushed; /* by the home */
    struct catalog_version flush;
};

/* --- parts ------------------------------------------------------------------------------------ */

static void add_part(struct fanout_step *step, const struct request *request,
                     const struct all_keys_part *part) {
    struct buffer head = {0};
    all_keys_put_head(request->command->id, part, &head);
    struct bytes *args = memory_allocate((request->count + 1) * sizeof(*args));
    memcpy(args + 1, request->args, request->count * sizeof(*args));
    args[0] = BYTES("scan");
    args[1] = buffer_bytes(&head);
    struct request wrapped = *request;
    wrapped.command = command_by_id(step->replica->config.registry, COMMAND_ID_SCAN);
    wrapped.args = args;
    wrapped.count++;
    wrapped.db = 0;
    fanout_add(step, gateway_owner_of(step->replica, part->range.first), &wrapped);
    memory_release(args);
    buffer_clear(&head);
}

static struct slot_range range_of(const struct unit *unit) {
    struct command_record record = unit_first_record(unit);
    uint16_t id;
    struct all_keys_part part;
    CHECK(all_keys_read_head(bytes_of(record.bytes, load_u32(record.sizes)), &id, &part));
    return part.range;
}

/* Returns true, as a last step does. */
static bool reply_failure(const struct unit *part, struct fanout_step *step) {
    step->ends_connection = part->outcome == OUTCOME_UNKNOWN;
    if (bytes_begin_with(buffer_bytes(&part->reply), BYTES("-")))
        reply_raw(step->reply, buffer_bytes(&part->reply));
    else if (part->outcome != OUTCOME_TOO_LARGE)
        reply_error(step->reply, "ERR a shard sent a malformed reply");
    return true;
}

static void append_keys(struct walk *walk, const struct slot_walk_reply *answer) {
    size_t before = walk->keys.capacity;
    buffer_append_bytes(&walk->keys, answer->keys);
    walk->key_count += answer->key_count;
    walk->session->memory.gateway_bytes += walk->keys.capacity - before;
}

static void reply_keys(const struct walk *walk, struct reply *reply) {
    reply_array(reply, walk->key_count);
    reply_raw(reply, buffer_bytes(&walk->keys));
}

/* --- SCAN ------------------------------------------------------------------------------------- */

/* The shard replies with any error, in Redis's order. */
static uint64_t first_cursor(const struct fanout_step *step) {
    uint64_t cursor;
    return scan_read_cursor(step->replica->storages, step->request->args[1], &cursor) ? cursor : 0;
}

/* A later COUNT replaces an earlier one. */
static void add_scan_part(const struct walk *walk, struct fanout_step *step) {
    struct request request = *step->request;
    struct bytes *args = memory_allocate((request.count + 2) * sizeof(*args));
    memcpy(args, request.args, request.count * sizeof(*args));
    request.args = args;
    struct buffer cursor = {0}, count = {0};
    if (walk->count > 0) {
        buffer_append_format(&cursor, "%llu", (unsigned long long)walk->cursor);
        buffer_append_format(&count, "%llu", (unsigned long long)walk->count);
        args[1] = buffer_bytes(&cursor);
        args[request.count++] = BYTES("count");
        args[request.count++] = buffer_bytes(&count);
    }
    uint16_t slot = slot_walk_cursor_slot(walk->cursor);
    add_part(step, &request, &(struct all_keys_part){.range = {slot, SLOT_COUNT - 1}});
    buffer_clear(&cursor);
    buffer_clear(&count);
    memory_release(args);
}

static bool step_scan(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    const struct unit *part = step->parts;
    if (part == NULL) walk->cursor = first_cursor(step);
    if (part != NULL && part->outcome != OUTCOME_RETURNED) {
        struct slot_walk_reply answer;
        if (!slot_walk_read_reply(buffer_bytes(&part->reply), &answer))
            return reply_failure(part, step);
        append_keys(walk, &answer);
        walk->cursor = answer.next;
        walk->count = answer.amount;
        if (walk->cursor == 0 || walk->count == 0 || ++walk->parts == SCAN_PARTS_MAX) {
            reply_array(step->reply, 2);
            reply_bulk_integer(step->reply, (int64_t)walk->cursor);
            reply_keys(walk, step->reply);
            return true;
        }
    }
    add_scan_part(walk, step);
    return false;
}

/* --- all slots -------------------------------------------------------------------------------- */

/* Returns false if no slot is wanted any more. */
static bool add_wanted(struct walk *walk, struct fanout_step *step, const struct request *request,
                       uint32_t parts_max) {
    if (walk->wanted == NULL) {
        walk->wanted = memory_allocate(SLOT_COUNT * sizeof(*walk->wanted));
        memset(walk->wanted, true, SLOT_COUNT * sizeof(*walk->wanted));
    }
    struct all_keys_part part = {.flush = walk->flush};
    uint32_t added = 0;
    for (uint32_t from = 0; added < parts_max && slot_mask_next(walk->wanted, &from, &part.range);
         added++) {
        uint8_t owner = gateway_owner_of(step->replica, part.range.first);
        from = part.range.first + 1u;
        while (from <= part.range.last && gateway_owner_of(step->replica, (uint16_t)from) == owner)
            from++;
        part.range.last = (uint16_t)(from - 1);
        add_part(step, request, &part);
    }
    return added > 0;
}

/* RANDOMKEY keeps each range's key with the probability of that range's share so far. */
static void take_answer(struct walk *walk, const struct fanout_step *step,
                        const struct slot_walk_reply *answer) {
    if (step->request->command->id == COMMAND_ID_RANDOMKEY) {
        if (answer->key_count != 1 || answer->amount == 0 || answer->amount > UINT32_MAX) return;
        if (random_below(&step->replica->random, walk->sum + answer->amount) < answer->amount) {
            walk->keys.size = walk->key_count = 0;
            append_keys(walk, answer);
        }
    } else {
        append_keys(walk, answer);
    }
    walk->sum += answer->amount;
}

/* Returns a part that has failed, or NULL. */
static const struct unit *collect(struct walk *walk, const struct fanout_step *step) {
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        if (part->outcome == OUTCOME_RETURNED) continue;
        struct slot_range range = range_of(part);
        struct slot_walk_reply answer;
        if (!slot_walk_read_reply(buffer_bytes(&part->reply), &answer) ||
            answer.next <= range.first || answer.next > range.last + 1u)
            return part;
        memset(walk->wanted + range.first, false, answer.next - range.first);
        take_answer(walk, step, &answer);
    }
    return NULL;
}

/* For DBSIZE and RANDOMKEY. */
static bool step_count(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    const struct unit *failed = collect(walk, step);
    if (failed != NULL) return reply_failure(failed, step);
    if (add_wanted(walk, step, step->request, STEP_PARTS_MAX)) return false;
    if (step->request->command->id == COMMAND_ID_DBSIZE)
        reply_integer(step->reply, (int64_t)walk->sum);
    else if (walk->key_count > 0)
        reply_raw(step->reply, buffer_bytes(&walk->keys));
    else
        reply_null(step->reply);
    return true;
}

/* It asks for few ranges at a time while their answers are large, so that the client's limits end
 * it before this node has received all keys. */
static bool step_keys(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    size_t before = walk->keys.size, limit = session_output_limit(step->replica, step->session);
    const struct unit *failed = collect(walk, step);
    if (failed != NULL) return reply_failure(failed, step);
    if (limit != 0 && walk->keys.size > limit) {
        reply_overflow(step->reply);
        return true;
    }
    if (walk->parts == 0 || walk->keys.size - before > LARGE_STEP_BYTES)
        walk->parts = 1;
    else if (walk->parts < STEP_PARTS_MAX)
        walk->parts *= 2;
    if (add_wanted(walk, step, step->request, walk->parts)) return false;
    reply_keys(walk, step->reply);
    return true;
}

/* --- FLUSHALL and FLUSHDB --------------------------------------------------------------------- */

/* Counts the keys of all slots, with parts that wait for the flush. */
static bool confirm_flush(struct walk *walk, struct fanout_step *step) {
    const struct request count = {
        .command = command_by_id(step->replica->config.registry, COMMAND_ID_DBSIZE),
        .args = &BYTES("dbsize"),
        .count = 1,
        .protocol = 2,
        .is_judged = true,
    };
    if (walk->wanted != NULL && collect(walk, step) != NULL)
        reply_error(step->reply, "INCOMPLETE the flush has begun, but a shard has not confirmed "
                                 "it. That shard deletes its keys as soon as it is reachable");
    else if (add_wanted(walk, step, &count, STEP_PARTS_MAX))
        return false;
    else
        reply_ok(step->reply);
    return true;
}

static bool step_flush(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    const struct unit *part = step->parts;
    if (walk->is_flushed) return confirm_flush(walk, step);
    if (part == NULL || part->outcome == OUTCOME_RETURNED) {
        fanout_add(step, gateway_owner_of(step->replica, 0), step->request);
        return false;
    }
    if (bytes_equal(buffer_bytes(&part->reply), BYTES("+OK\r\n"))) { /* Cluster mode has ended. */
        reply_ok(step->reply);
        return true;
    }
    walk->is_flushed = cluster_flush_read_reply(buffer_bytes(&part->reply), &walk->flush);
    return walk->is_flushed ? confirm_flush(walk, step) : reply_failure(part, step);
}

/* --- the fan-out ------------------------------------------------------------------------------ */

static void release_walk(struct fanout *fanout) {
    struct walk *walk = (struct walk *)fanout;
    if (walk->session != NULL) walk->session->memory.gateway_bytes -= walk->keys.capacity;
    buffer_clear(&walk->keys);
    memory_release(walk->wanted);
    memory_release(walk);
}

static bool step_walk(struct fanout *fanout, struct fanout_step *step) {
    ((struct walk *)fanout)->session = step->session;
    switch (step->request->command->id) {
    case COMMAND_ID_SCAN:
        return step_scan(fanout, step);
    case COMMAND_ID_KEYS:
        return step_keys(fanout, step);
    case COMMAND_ID_DBSIZE:
    case COMMAND_ID_RANDOMKEY:
        return step_count(fanout, step);
    default:
        return step_flush(fanout, step);
    }
}

bool walk_is_command(const struct request *request) {
    return (slot_walk_is_command(request->command) && request->db == 0) ||
           cluster_flush_is_command(request->command, request->db);
}

bool walk_applies(struct replica *replica, const struct request *request, bool has_several_slots) {
    (void)has_several_slots;
    return walk_is_command(request) && storages_shards(replica->storages) != NULL;
}

struct fanout *walk_create(struct replica *replica, const struct request *request) {
    (void)replica;
    (void)request;
    struct walk *walk = memory_allocate_zeroed(sizeof(*walk));
    walk->fanout =
        (struct fanout){.step = step_walk, .release = release_walk, .is_judged_by_shards = true};
    return &walk->fanout;
}
