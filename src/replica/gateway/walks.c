/* walks.c: SCAN, KEYS, DBSIZE, RANDOMKEY, FLUSHALL, FLUSHDB and INFO keyspace over all shards. They
 * ask for ranges of slots until each slot was answered once. See docs/internals/gateway.md. */
#include "base/memory.h"
#include "src/replica/gateway/fanout.h"
#include "src/replica/remote/all_keys.h"
#include "src/replica/session/output.h"
#include "src/replica/session/run.h"
#include "storages/core/keyspace/scan.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/slot_walk.h"

enum {
    STEP_PARTS_MAX = 256,
    SCAN_PARTS_MAX = 64,        /* of one call */
    LARGE_STEP_BYTES = 1 << 20, /* after it, KEYS asks for one range at a time again */
};

/* What INFO keyspace has counted. */
struct census {
    uint64_t due_us; /* no part is sent later */
    uint32_t slots;
    bool has_other_dbs;
    struct db_figures first; /* of database 0 */
    struct buffer others;    /* lines of INFO */
    bool has_shard[SHARD_RECORDS_MAX];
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

    struct census census; /* INFO */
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
    uint8_t owner = gateway_owner_of(step->replica, part->range.first);
    (request->command->id == ID_INFO ? fanout_add_optional : fanout_add)(step, owner, &wrapped);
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

static bool fails_for_restore(struct fanout_step *step) {
    if (step->spans_restore) reply_error(step->reply, FANOUT_SPANS_RESTORE);
    return step->spans_restore;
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
    if (fails_for_restore(step)) return true;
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

/* Returns false if no slot is wanted any more. INFO leaves out the shards that are down. */
static bool add_wanted(struct walk *walk, struct fanout_step *step, const struct request *request,
                       uint32_t parts_max) {
    if (walk->wanted == NULL) {
        walk->wanted = memory_allocate(SLOT_COUNT * sizeof(*walk->wanted));
        memset(walk->wanted, true, SLOT_COUNT * sizeof(*walk->wanted));
    }
    struct all_keys_part part = {.flush = walk->flush};
    uint32_t added = 0;
    for (uint32_t from = 0;
         added < parts_max && slot_mask_next(walk->wanted, &from, &part.range);) {
        uint8_t owner = gateway_owner_of(step->replica, part.range.first);
        from = part.range.first + 1u;
        while (from <= part.range.last && gateway_owner_of(step->replica, (uint16_t)from) == owner)
            from++;
        part.range.last = (uint16_t)(from - 1);
        if (request->command->id == ID_INFO &&
            (owner == SHARD_NOBODY || fanout_readiness(step->replica, owner) != SHARD_ANSWERS))
            continue;
        add_part(step, request, &part);
        added++;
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

/* Returns false if the part has failed. Otherwise the slots that it covers are no longer wanted. */
static bool read_answer(struct walk *walk, const struct unit *part,
                        struct slot_walk_reply *answer) {
    struct slot_range range = range_of(part);
    if (!slot_walk_read_reply(buffer_bytes(&part->reply), answer) || answer->next <= range.first ||
        answer->next > range.last + 1u)
        return false;
    memset(walk->wanted + range.first, false, answer->next - range.first);
    return true;
}

/* Returns a part that has failed, or NULL. */
static const struct unit *collect(struct walk *walk, const struct fanout_step *step) {
    for (const struct unit *part = step->parts; part != NULL; part = part->next) {
        if (part->outcome == OUTCOME_RETURNED) continue;
        struct slot_walk_reply answer;
        if (!read_answer(walk, part, &answer)) return part;
        take_answer(walk, step, &answer);
    }
    return NULL;
}

/* For DBSIZE and RANDOMKEY. */
static bool step_count(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    const struct unit *failed = collect(walk, step);
    if (failed != NULL) return reply_failure(failed, step);
    if (fails_for_restore(step)) return true;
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
    if (fails_for_restore(step)) return true;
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

/* --- INFO keyspace ---------------------------------------------------------------------------- */

/* Only keys are counted by slot, so the other figures of database 0 are taken once per shard. */
static void add_figures(struct census *census, const struct storages *storages, uint8_t shard,
                        const struct db_figures *figures) {
    struct db_figures *sum = &census->first;
    if (figures->db != 0) {
        storages_print_db_figures(storages, figures, &census->others);
        buffer_append_bytes(&census->others, BYTES("\r\n"));
    } else if (!census->has_shard[shard]) {
        census->has_shard[shard] = true;
        double ttl_ms = (double)sum->average_ttl_ms * (double)sum->expires +
                        (double)figures->average_ttl_ms * (double)figures->expires;
        sum->expires += figures->expires;
        sum->expiring_hashes += figures->expiring_hashes;
        if (sum->expires > 0) ttl_ms /= (double)sum->expires;
        sum->average_ttl_ms = ttl_ms < (double)INT64_MAX ? (uint64_t)ttl_ms : INT64_MAX;
    }
}

/* A range whose part has failed stays uncounted. */
static void count_part(struct walk *walk, const struct storages *storages,
                       const struct unit *part) {
    struct census *census = &walk->census;
    struct slot_range range = range_of(part);
    struct slot_walk_reply answer;
    if (!read_answer(walk, part, &answer)) {
        memset(walk->wanted + range.first, false, range.last + 1u - range.first);
        return;
    }
    census->slots += (uint32_t)answer.next - range.first;
    census->first.keys += answer.amount;
    census->has_other_dbs |= range.first == 0;
    for (struct db_figures figures; slot_walk_take_figures(&answer.keys, &figures);)
        add_figures(census, storages, part->shard, &figures);
}

/* Monitoring and the ready checks of clients need a reply, so INFO never waits for a shard. */
static bool step_info(struct fanout *fanout, struct fanout_step *step) {
    struct walk *walk = (struct walk *)fanout;
    struct replica *replica = step->replica;
    if (walk->census.due_us == 0)
        walk->census.due_us = replica->now.now_us + fanout_patience_us(replica);
    for (const struct unit *part = step->parts; part != NULL; part = part->next)
        if (part->outcome != OUTCOME_RETURNED) count_part(walk, replica->storages, part);
    const struct request count = {.command = step->request->command,
                                  .args = step->request->args,
                                  .count = 1,
                                  .protocol = 2,
                                  .is_judged = true};
    if (replica->now.now_us < walk->census.due_us && add_wanted(walk, step, &count, STEP_PARTS_MAX))
        return false;
    struct command_call call;
    step->session->gateway->census = &walk->census;
    if (run_begin(replica, RUN_LOCAL, run_caller_of(step->session), step->request, step->reply,
                  &call) == RUN_ALLOWED)
        call.command->run(&call);
    step->session->gateway->census = NULL;
    return true;
}

/* For an INFO that cannot ask other shards, as in a transaction. */
static void count_own_shard(struct replica *replica, struct census *census) {
    const struct storages *storages = replica->storages;
    census->slots = shard_state_count_slots(storages_shards(storages), SHARD_SELF);
    census->first.keys = storages_db_size(storages, 0);
    census->has_other_dbs = shard_state_is_home(storages_shards(storages));
    for (unsigned db = 0; db < (census->has_other_dbs ? storages_database_count(storages) : 1);
         db++) {
        struct db_figures figures =
            storages_db_figures(storages, (uint8_t)db, replica_log_ms(replica));
        if (figures.keys > 0) add_figures(census, storages, SHARD_SELF, &figures);
    }
}

/* An incomplete count always has the line of database 0, because without it the database would
 * appear to be empty. */
static void print_census(const struct storages *storages, const struct census *census,
                         struct buffer *out) {
    struct db_figures first = census->first;
    if (first.expires > first.keys) first.expires = first.keys; /* possible while slots move */
    if (first.expiring_hashes > first.keys) first.expiring_hashes = first.keys;
    if (first.keys > 0 || census->slots < SLOT_COUNT) {
        storages_print_db_figures(storages, &first, out);
        if (census->slots < SLOT_COUNT)
            buffer_append_format(out, ",uncounted_slots=%u,uncounted_other_dbs=%d",
                                 SLOT_COUNT - census->slots, !census->has_other_dbs);
        buffer_append_bytes(out, BYTES("\r\n"));
    }
    buffer_append_bytes(out, buffer_bytes(&census->others));
}

bool session_print_keyspace(struct replica *replica, const struct session *session,
                            struct buffer *out) {
    if (session->gateway != NULL && session->gateway->census != NULL) {
        print_census(replica->storages, session->gateway->census, out);
        return true;
    }
    if (!session->is_standalone || !shard_state_is_partial(storages_shards(replica->storages)))
        return false;
    struct census census = {0};
    count_own_shard(replica, &census);
    print_census(replica->storages, &census, out);
    buffer_clear(&census.others);
    return true;
}

/* --- the fan-out ------------------------------------------------------------------------------ */

static void release_walk(struct fanout *fanout) {
    struct walk *walk = (struct walk *)fanout;
    if (walk->session != NULL) walk->session->memory.gateway_bytes -= walk->keys.capacity;
    buffer_clear(&walk->keys);
    buffer_clear(&walk->census.others);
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

static bool includes_keyspace(const struct request *info) {
    static const char *const sections[] = {"keyspace", "default", "all", "everything"};
    for (uint32_t i = 1; i < info->count; i++)
        for (size_t k = 0; k < COUNT_OF(sections); k++)
            if (bytes_equal_ignoring_case(info->args[i], bytes_of_text(sections[k]))) return true;
    return info->count == 1;
}

bool info_applies(struct replica *replica, const struct request *request, bool has_several_slots) {
    (void)has_several_slots;
    return request->command->id == ID_INFO && includes_keyspace(request) &&
           shard_state_is_partial(storages_shards(replica->storages));
}

struct fanout *info_create(struct replica *replica, const struct request *request) {
    struct fanout *fanout = walk_create(replica, request);
    *fanout = (struct fanout){.step = step_info, .release = release_walk};
    return fanout;
}
