/* split.c: MGET, MSET, DEL and the like with keys of several slots (split_commands.h).
 *
 * Each shard gets one command with its keys, which is atomic there. The keys of a part that was
 * returned are divided again, by the owners that are known then. Without standalone-split, such a
 * command is accepted only while there is one shard, so that it is atomic as a whole. */
#include "base/memory.h"
#include "base/number.h"
#include "src/replica/gateway/fanout.h"
#include "storages/core/cluster/split_commands.h"

struct split_key {
    size_t offset, size; /* of its value in `values` */
    uint16_t slot;
    uint8_t shard; /* of the last step */
    bool is_done;
};

struct split {
    struct fanout fanout;
    enum split_reply reply;
    uint32_t step, count; /* arguments for each key, and keys */
    uint32_t parts_run;
    int64_t sum;
    struct buffer values;
    struct split_key keys[];
};

const char split_refusal[] =
    "CROSSSLOT Keys in request don't hash to the same slot: give them the same hash tag, as in "
    "{user1}.a and {user1}.b, or set 'standalone-split yes' if the command need not be atomic";

/* The slots decide, and not their owners, because a rebalance must not break a program. */
bool split_is_refused(const struct replica *replica, const struct request *request) {
    const struct shard_state *shards = storages_shards(replica->storages);
    return !replica->config.shards.gateway.allows_splits && shards != NULL &&
           split_command_of(request->command) != NULL && shard_state_count_listed(shards) > 1;
}

/* --- collecting ------------------------------------------------------------------------------- */

static struct bytes after(struct bytes text, size_t size) {
    return bytes_slice(text, size < text.size ? size : text.size, SIZE_MAX);
}

/* Takes a line such as ":12\r\n" off `rest`, and returns its number; -1 if it has none. */
static int64_t take_line(struct bytes *rest) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, '\r', rest->size);
    size_t size = end == NULL ? rest->size : (size_t)(end - rest->data);
    int64_t number;
    if (!number_parse_i64(after(bytes_slice(*rest, 0, size), 1), &number)) number = -1;
    *rest = after(*rest, size + 2);
    return number;
}

/* A bulk string or a null. */
static struct bytes take_value(struct bytes *rest) {
    struct bytes whole = *rest;
    int64_t size = take_line(rest);
    if (size >= 0) *rest = after(*rest, (size_t)size + 2);
    return bytes_slice(whole, 0, whole.size - rest->size);
}

static void collect(struct split *split, const struct unit *part) {
    struct bytes rest = buffer_bytes(&part->reply);
    int64_t number = take_line(&rest);
    if (split->reply == SPLIT_SUM && number > 0 && number <= split->count) split->sum += number;
    split->parts_run++;
    for (uint32_t i = 0; i < split->count; i++) {
        struct split_key *key = &split->keys[i];
        if (key->is_done || key->shard != part->shard) continue;
        key->is_done = true;
        if (split->reply != SPLIT_VALUES) continue;
        key->offset = split->values.size;
        buffer_append_bytes(&split->values, take_value(&rest));
        key->size = split->values.size - key->offset;
    }
}

static bool has_failed(const struct unit *part) {
    return part->outcome != OUTCOME_RETURNED &&
           (part->reply.size == 0 || part->reply.data[0] == '-');
}

/* Collects the parts that have run. Returns the one whose error counts, or NULL. */
static const struct unit *collect_parts(struct split *split, const struct unit *parts) {
    const struct unit *failed = NULL;
    for (const struct unit *part = parts; part != NULL; part = part->next) {
        if (has_failed(part) && (failed == NULL || part->outcome == OUTCOME_UNKNOWN)) failed = part;
        if (part->outcome == OUTCOME_REPLY && !has_failed(part)) collect(split, part);
    }
    return failed;
}

/* --- replying --------------------------------------------------------------------------------- */

/* The part's own error would say that nothing was executed. */
static void reply_failure(const struct split *split, const struct unit *failed,
                          struct fanout_step *step) {
    struct bytes error = buffer_bytes(&failed->reply);
    step->ends_connection = failed->outcome == OUTCOME_UNKNOWN;
    bool writes = (step->request->command->flags & COMMAND_WRITE) != 0;
    if (!writes || split->parts_run == 0 || step->ends_connection || error.size < 3) {
        reply_raw(step->reply, error);
        return;
    }
    reply_error_format(step->reply,
                       "UNKNOWN this command was executed for only some of its keys, because one "
                       "shard replied: %.*s",
                       (int)error.size - 3, error.data + 1);
}

static void reply_result(const struct split *split, struct reply *reply) {
    if (split->reply == SPLIT_OK) {
        reply_ok(reply);
    } else if (split->reply == SPLIT_SUM) {
        reply_integer(reply, split->sum);
    } else {
        reply_array(reply, split->count);
        for (uint32_t i = 0; i < split->count; i++)
            reply_raw(reply, bytes_slice(buffer_bytes(&split->values), split->keys[i].offset,
                                         split->keys[i].size));
    }
}

/* --- dividing --------------------------------------------------------------------------------- */

static void add_part(const struct split *split, uint8_t shard, struct fanout_step *step,
                     struct bytes *args) {
    struct request part = *step->request;
    part.args = args;
    part.count = 1;
    args[0] = step->request->args[0];
    for (uint32_t i = 0; i < split->count; i++) {
        if (split->keys[i].is_done || split->keys[i].shard != shard) continue;
        for (uint32_t k = 0; k < split->step; k++)
            args[part.count++] = step->request->args[1 + i * split->step + k];
    }
    fanout_add(step, shard, &part);
}

/* Returns false if all keys are done. Nothing begins while a slot has no owner. */
static bool add_parts(struct split *split, struct fanout_step *step) {
    bool is_needed[SHARD_NOBODY + 1] = {false}, is_any_needed = false;
    for (uint32_t i = 0; i < split->count; i++) {
        struct split_key *key = &split->keys[i];
        if (key->is_done) continue;
        key->shard = gateway_owner_of(step->replica, key->slot);
        is_needed[key->shard] = is_any_needed = true;
    }
    if (!is_any_needed) return false;
    struct bytes *args = memory_allocate(step->request->count * sizeof(*args));
    for (uint32_t shard = is_needed[SHARD_NOBODY] ? SHARD_NOBODY : 0; shard <= SHARD_NOBODY;
         shard++)
        if (is_needed[shard]) add_part(split, (uint8_t)shard, step, args);
    memory_release(args);
    return true;
}

/* A command whose only part has run is atomic, whatever has happened since. */
static bool is_partly_run(const struct split *split) {
    for (uint32_t i = 0; i < split->count; i++)
        if (!split->keys[i].is_done) return split->parts_run > 0;
    return split->parts_run > 1;
}

static bool step_split(struct fanout *fanout, struct fanout_step *step) {
    struct split *split = (struct split *)fanout;
    if ((step->request->count - 1) % split->step != 0) {
        reply_error_format(step->reply, "ERR wrong number of arguments for '%s' command",
                           step->request->command->name);
        return true;
    }
    const struct unit *failed = collect_parts(split, step->parts);
    /* A second shard may have joined since the command was admitted. */
    if (failed == NULL && split->parts_run == 0 && split_is_refused(step->replica, step->request)) {
        reply_error(step->reply, split_refusal);
        return true;
    }
    if (failed == NULL && step->spans_restore && is_partly_run(split)) {
        reply_error(step->reply, (step->request->command->flags & COMMAND_WRITE) != 0
                                     ? "UNKNOWN a restore ran between the parts of this command"
                                     : FANOUT_SPANS_RESTORE);
        return true;
    }
    if (failed == NULL && add_parts(split, step)) return false;
    if (failed != NULL)
        reply_failure(split, failed, step);
    else
        reply_result(split, step->reply);
    return true;
}

static void release_split(struct fanout *fanout) {
    buffer_clear(&((struct split *)fanout)->values);
    memory_release(fanout);
}

struct fanout *split_create(struct replica *replica, const struct request *request) {
    (void)replica;
    uint32_t step = (uint32_t)request->command->keys.step, count = (request->count - 1) / step;
    struct split *split = memory_allocate_zeroed(sizeof(*split) + count * sizeof(*split->keys));
    split->fanout = (struct fanout){.step = step_split, .release = release_split};
    split->reply = split_command_of(request->command)->reply;
    split->step = step;
    split->count = count;
    for (uint32_t i = 0; i < count; i++)
        split->keys[i].slot = key_slot(request->args[1 + i * step]);
    return &split->fanout;
}
