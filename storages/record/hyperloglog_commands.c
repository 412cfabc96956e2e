/* hyperloglog_commands.c: PFADD, PFCOUNT, PFMERGE, and the two that look inside.
 *
 * PFCOUNT of one key keeps its result in the value until something is added. So it is a read that
 * may find something to be stored (command_call.to_be_logged). */
#include "storages/record/hyperloglog_commands.h"
#include "storages/core/cluster/shard_state.h"

#include "base/hash.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/whole_databases.h"
#include "storages/core/keyspace/work.h"
#include "storages/core/trials/no_ops.h"
#include "storages/record/hyperloglog.h"
#include "storages/record/record.h"

/* Bytes of a sparse value; a longer one becomes dense. */
static uint64_t sparse_size_max(const struct command_call *call) {
    return (uint64_t)storages_settings(call->storages)->hll_sparse_max_bytes;
}

static const char corrupt[] = "INVALIDOBJ Corrupted HLL object detected";

/* The value under the key, empty if absent; false after an error reply. */
static bool find_value(struct command_call *call, struct bytes key, struct item **item,
                       struct bytes *value) {
    bool wrong_type;
    *item = keyspace_find_typed(call, key, ITEM_RECORD, &wrong_type);
    *value = BYTES("");
    if (wrong_type) return false;
    if (*item == NULL) return true;
    if (!((*item)->flags & ITEM_INTEGER)) *value = item_text(*item);
    if (hyperloglog_is_one(*value)) return true;
    reply_error(call->reply, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    return false;
}

/* --- changing a value ------------------------------------------------------------------------ */

/* A sparse value is changed in a copy, since its size changes; a dense one where it stands. */
struct edited {
    struct bytes key;
    struct item *item;
    struct buffer value; /* of a dense one: lent by the item */
    bool is_lent;
};

/* The key's value, or an empty one if it is absent; false after an error reply. */
static bool edit_begin(struct command_call *call, struct bytes key, struct edited *edited) {
    struct bytes value;
    *edited = (struct edited){.key = key};
    if (!find_value(call, key, &edited->item, &value)) return false;
    if (edited->item == NULL) {
        hyperloglog_begin(&edited->value);
        return true;
    }
    CHECK(value.size != 0); /* It has a header. */
    char *text;
    edited->item = keyspace_resize_text(call, edited->item, value.size, &text); /* "raw" now */
    edited->is_lent = !hyperloglog_is_sparse(bytes_of(text, value.size));
    if (edited->is_lent)
        edited->value = (struct buffer){text, value.size, value.size};
    else
        buffer_append(&edited->value, text, value.size);
    if (!edited->is_lent) work_add(call->storages, 2 * cost_of_bytes(value.size));
    return true;
}

/* Puts a value that was changed under its key. */
static void edit_end(struct command_call *call, struct edited *edited) {
    if (edited->is_lent) return;
    char *text;
    if (edited->item == NULL)
        edited->item = keyspace_put_record(call, edited->key, BYTES(""), false);
    keyspace_resize_text(call, edited->item, edited->value.size, &text);
    memcpy(text, edited->value.data, edited->value.size);
    buffer_clear(&edited->value);
}

/* Of one register: a sparse value is searched from its start. */
static uint64_t cost_of_raising(const struct edited *edited) {
    return hyperloglog_is_sparse(buffer_bytes(&edited->value)) ? edited->value.size / 3 : 2;
}

/* Even an element that is not new changes the encoding of a value that SET has stored. */
static enum read_odds pfadd_likely_reads(const struct command_trial *trial) {
    const struct item *item = trial_live_item(trial);
    if (item == NULL || item_type_of(item) != ITEM_RECORD ||
        (item->flags & (ITEM_RAW | ITEM_INTEGER)) != ITEM_RAW)
        return READS_UNLIKELY;
    struct bytes value = item_text(item);
    bool is_covered = hyperloglog_is_one(value);
    for (uint32_t i = 2; i < trial->count && is_covered; i++)
        is_covered = hyperloglog_covers(value, trial->args[i]);
    return is_covered ? READS_NOW : READS_UNLIKELY;
}

static void run_pfadd(struct command_call *call) {
    if (call->is_trial) { /* The lookup counts as a use of the key. */
        call->has_failed = keyspace_find(call, call->args[1]) == NULL;
        reply_integer(call->reply, 0);
        return;
    }
    struct edited edited;
    if (!edit_begin(call, call->args[1], &edited)) return;
    bool is_changed = edited.item == NULL;
    enum hyperloglog_outcome outcome = HYPERLOGLOG_SAME;
    uint64_t digest = 0;
    for (uint32_t i = 2; i < call->count && outcome != HYPERLOGLOG_CORRUPT; i++) {
        work_add(call->storages, cost_of_raising(&edited));
        outcome = hyperloglog_add(&edited.value, call->args[i], sparse_size_max(call));
        if (outcome != HYPERLOGLOG_CHANGED) continue;
        is_changed = true;
        digest = hash_chain(digest, hash_bytes(call->args[i], 0));
    }
    if (is_changed) hyperloglog_outdate_count(edited.value.data);
    edit_end(call, &edited);
    if (is_changed) keyspace_changed(call, call->args[1], "pfadd", digest);
    /* A replica must not get a command that fails. */
    if (is_changed && outcome == HYPERLOGLOG_CORRUPT) record_effect(call, call->args[1]);
    if (outcome == HYPERLOGLOG_CORRUPT)
        reply_error(call->reply, corrupt);
    else
        reply_integer(call->reply, is_changed);
}

/* The union of the values from argument 1 on; `is_dense`: one of them is. False after an error
 * reply. */
static bool unite(struct command_call *call, uint8_t registers[HYPERLOGLOG_REGISTERS],
                  bool *is_dense) {
    struct item *item;
    struct bytes value;
    *is_dense = false;
    memset(registers, 0, HYPERLOGLOG_REGISTERS);
    for (uint32_t i = 1; i < call->count; i++) {
        keyspace_note_source(call, call->args[i]);
        if (!find_value(call, call->args[i], &item, &value)) return false;
        if (item == NULL) continue;
        if (!work_try(call, hyperloglog_is_sparse(value) ? value.size * COST_STEP : COST_REGISTERS))
            return false;
        *is_dense |= !hyperloglog_is_sparse(value);
        if (hyperloglog_merge(record_kernels_of(call->registry), registers, value)) continue;
        reply_error(call->reply, corrupt);
        return false;
    }
    return true;
}

/* The registers include the value's own. Costs as much work as raising them one by one. */
static void store_union(struct command_call *call, struct edited *edited,
                        const uint8_t registers[HYPERLOGLOG_REGISTERS]) {
    hyperloglog_store_dense(record_kernels_of(call->registry), &edited->value, registers);
    uint32_t raised = HYPERLOGLOG_REGISTERS - hyperloglog_count_equal(registers, 0);
    work_add(call->storages, raised * cost_of_raising(edited));
}

/* The first register from this one on that is not 0, or HYPERLOGLOG_REGISTERS. */
static uint32_t next_raised(const uint8_t registers[HYPERLOGLOG_REGISTERS], uint32_t index) {
    for (; index + 8 <= HYPERLOGLOG_REGISTERS; index += 8) {
        uint64_t word = load_u64(registers + index);
        if (word != 0) return index + (uint32_t)__builtin_ctzll(word) / 8;
    }
    while (index < HYPERLOGLOG_REGISTERS && registers[index] == 0)
        index++;
    return index;
}

static void run_pfmerge(struct command_call *call) {
    uint8_t registers[HYPERLOGLOG_REGISTERS];
    struct edited edited;
    bool is_dense;
    if (!unite(call, registers, &is_dense) || !edit_begin(call, call->args[1], &edited)) return;
    work_add(call->storages, 3 * COST_REGISTERS);
    bool is_sound = true;
    struct hyperloglog_place place = {0};
    if (is_dense) store_union(call, &edited, registers);
    for (uint32_t i = 0; !is_dense && (i = next_raised(registers, i)) < HYPERLOGLOG_REGISTERS;
         i++) {
        work_add(call->storages, cost_of_raising(&edited));
        is_sound &= hyperloglog_raise_from(&edited.value, &place, i, registers[i],
                                           sparse_size_max(call)) != HYPERLOGLOG_CORRUPT;
    }
    CHECK(is_sound); /* It was united with the others. */
    hyperloglog_outdate_count(edited.value.data);
    edit_end(call, &edited);
    uint64_t digest = hash_bytes(bytes_of(registers, sizeof(registers)), 0);
    keyspace_changed(call, call->args[1], "pfadd", digest);
    reply_ok(call->reply);
}

/* --- counting -------------------------------------------------------------------------------- */

static void store_count(struct command_call *call, struct item *item, uint64_t count) {
    char *text;
    keyspace_resize_text(call, item, item_text(item).size, &text);
    hyperloglog_store_count(text, count);
    keyspace_changed(call, call->args[1], EVENT_NONE, count); /* WATCH sees it. */
}

static void run_pfcount(struct command_call *call) {
    struct item *item = NULL;
    struct bytes value;
    uint8_t registers[HYPERLOGLOG_REGISTERS];
    uint64_t count = 0;
    bool is_dense, is_one = call->count == 2;
    if (is_one) {
        keyspace_note_source(call, call->args[1]);
        if (!find_value(call, call->args[1], &item, &value)) return;
        if (item == NULL || hyperloglog_stored_count(value, &count)) {
            reply_integer(call->reply, (int64_t)count);
            return;
        }
    }
    if (!unite(call, registers, &is_dense)) return;
    work_add(call->storages, 2 * COST_REGISTERS);
    count = hyperloglog_estimate(registers);
    reply_integer(call->reply, (int64_t)count);
    bool is_read_only = storages_read_only_error(call->storages) != NULL;
    if (!is_one || (is_read_only && !command_is_from_source(call))) return;
    /* The cached count is not worth voiding the copy of a slot that is being migrated. */
    if (storages_key_is_frozen(call->storages, call->db, call->args[1])) return;
    if (call->only_reads)
        call->to_be_logged = true;
    else
        store_count(call, item, count);
}

/* --- looking inside -------------------------------------------------------------------------- */

static void reply_registers(struct command_call *call, struct bytes value) {
    uint8_t registers[HYPERLOGLOG_REGISTERS] = {0};
    bool is_sound = hyperloglog_merge(record_kernels_of(call->registry), registers, value);
    CHECK(is_sound); /* dense */
    reply_array(call->reply, HYPERLOGLOG_REGISTERS);
    for (uint32_t i = 0; i < HYPERLOGLOG_REGISTERS; i++)
        reply_integer(call->reply, registers[i]);
}

static void reply_runs(struct command_call *call, struct bytes value) {
    if (!hyperloglog_is_sparse(value)) {
        reply_error(call->reply, "ERR HLL encoding is not sparse");
        return;
    }
    /* SETRANGE can make a sparse value arbitrarily long. Older logs did not refuse that. */
    const enum storages_level level_of_budget = 20;
    if (!command_has_level(call, level_of_budget))
        work_add(call->storages, value.size * COST_INSERT);
    else if (!work_try(call, value.size * COST_INSERT))
        return;
    struct buffer text = {0};
    hyperloglog_print_runs(value, &text);
    reply_bulk(call->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

/* GETREG and TODENSE. */
static void make_dense(struct command_call *call, bool shows_registers) {
    struct edited edited;
    bool begun = edit_begin(call, call->args[2], &edited);
    CHECK(begun);
    bool was_sparse = !edited.is_lent;
    if (was_sparse) work_add(call->storages, COST_REGISTERS);
    if (!hyperloglog_make_dense(&edited.value)) {
        reply_error(call->reply, corrupt);
        buffer_clear(&edited.value);
        return;
    }
    if (shows_registers)
        reply_registers(call, buffer_bytes(&edited.value));
    else
        reply_integer(call->reply, was_sparse);
    edit_end(call, &edited);
    if (was_sparse) keyspace_changed(call, call->args[2], EVENT_NONE, 0);
}

static void run_pfdebug(struct command_call *call) {
    struct item *item;
    struct bytes value;
    if (!find_value(call, call->args[2], &item, &value)) return;
    if (item == NULL) {
        reply_error(call->reply, "ERR The specified key does not exist");
    } else if (command_option(call, 1, "GETREG") || command_option(call, 1, "TODENSE")) {
        make_dense(call, command_option(call, 1, "GETREG"));
    } else if (command_option(call, 1, "DECODE")) {
        reply_runs(call, value);
    } else if (command_option(call, 1, "ENCODING")) {
        reply_simple(call->reply, hyperloglog_is_sparse(value) ? "sparse" : "dense");
    } else {
        reply_error_format(call->reply, "ERR Unknown PFDEBUG subcommand '%.*s'",
                           (int)call->args[1].size, call->args[1].data);
    }
}

/* Random elements go into a value that turns dense on the way, and into one that is dense from the
 * start. What is wrong with them, or NULL. */
static const char *test_values(struct buffer *sparse, struct buffer *dense, struct random *random) {
    enum { ELEMENTS = 1 << 17 };
    for (uint32_t count = 1; count <= ELEMENTS; count++) {
        uint64_t element = random_next(random);
        struct bytes bytes = bytes_of(&element, sizeof(element));
        enum hyperloglog_outcome outcome = hyperloglog_add(sparse, bytes, HLL_SPARSE_MAX_BYTES);
        if (outcome != hyperloglog_add(dense, bytes, HLL_SPARSE_MAX_BYTES))
            return "the two forms disagree about what is new";
        if ((count & (count - 1)) != 0) continue;
        uint8_t registers[2][HYPERLOGLOG_REGISTERS] = {{0}, {0}};
        if (!hyperloglog_merge(&record_kernels_baseline, registers[0], buffer_bytes(sparse)) ||
            !hyperloglog_merge(&record_kernels_baseline, registers[1], buffer_bytes(dense)))
            return "a value is corrupt";
        if (memcmp(registers[0], registers[1], HYPERLOGLOG_REGISTERS) != 0)
            return "the two forms have other registers";
        /* Six times the standard error, and some collisions of few elements. */
        double off = (double)hyperloglog_estimate(registers[0]) - count;
        if (off > 3 + count * 0.049 || off < -3 - count * 0.049) return "an estimate is far off";
    }
    return NULL;
}

static void run_pfselftest(struct command_call *call) {
    enum { COST = 2500 * 1000 };
    if (!work_try(call, COST)) return;
    struct random random = command_random(call);
    struct buffer sparse = {0}, dense = {0};
    hyperloglog_begin(&sparse);
    hyperloglog_begin(&dense);
    const char *problem = "an empty value is corrupt";
    if (hyperloglog_make_dense(&dense)) problem = test_values(&sparse, &dense, &random);
    if (problem == NULL)
        reply_ok(call->reply);
    else
        reply_error_format(call->reply, "TESTFAILED %s", problem);
    buffer_clear(&sparse);
    buffer_clear(&dense);
}

/* --- rows ------------------------------------------------------------------------------------ */

static const struct command commands[] = {
    {.id = 30,
     .name = "pfadd",
     .run = run_pfadd,
     .likely_reads = pfadd_likely_reads,
     .growth = GROWTH_FIXED,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_FAST,
     .keys = {.first = 1, .last = 1, .step = 1},
     .key_flags = "RW INSERT",
     .categories = "hyperloglog",
     .group = "hyperloglog",
     .since = "2.8.9",
     .complexity = "O(1) per element. A small, sparse value is scanned",
     .summary = "Record elements in a HyperLogLog, and report whether it changed",
     .arguments = "k:key#0 s:element?*"},
    {.id = 31,
     .name = "pfcount",
     .run = run_pfcount,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .writes_with = "",
     .flags = COMMAND_READONLY | COMMAND_MAY_REPLICATE | COMMAND_NEVER_GROWS,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RW ACCESS",
     .key_notes = "Counting one key stores the result in its value, which is replicated",
     .categories = "hyperloglog",
     .group = "hyperloglog",
     .since = "2.8.9",
     .complexity = "O(1) if one key has a cached count, else a pass over each key's registers",
     .summary = "Estimate how many distinct elements some HyperLogLogs have seen together",
     .arguments = "k:key#0*"},
    {.id = 32,
     .name = "pfmerge",
     .run = run_pfmerge,
     .growth = GROWTH_FIXED,
     .arity = -2,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM,
     .keys = {.first = 1, .last = -1, .step = 1},
     .key_flags = "RW ACCESS INSERT;RO ACCESS",
     .categories = "hyperloglog",
     .group = "hyperloglog",
     .since = "2.8.9",
     .complexity = "A pass over the 16384 registers of each key",
     .summary = "Fold HyperLogLogs into the destination, which then counts their union",
     .arguments = "k:destkey#0 k:sourcekey#1*"},
    {.id = 33,
     .name = "pfdebug",
     .run = run_pfdebug,
     .growth = GROWTH_FIXED,
     .arity = 3,
     .place = COMMAND_LOG,
     .effect = EFFECT_AS_GIVEN,
     .flags = COMMAND_WRITE | COMMAND_DENYOOM | COMMAND_ADMIN | COMMAND_INTERNAL,
     .keys = {.first = 2, .last = 2, .step = 1},
     .key_flags = "RW ACCESS",
     .categories = "hyperloglog dangerous",
     .group = "hyperloglog",
     .since = "2.8.9",
     .complexity = "At most a pass over the 16384 registers",
     .summary = "Show a HyperLogLog's registers or encoding, or make it dense",
     .arguments = "s:subcommand k:key#0"},
    {.id = 34,
     .name = "pfselftest",
     .scope = SCOPE_NODE,
     .run = run_pfselftest,
     .arity = 1,
     .place = COMMAND_READ,
     .flags = COMMAND_ADMIN | COMMAND_INTERNAL,
     .categories = "hyperloglog dangerous",
     .group = "hyperloglog",
     .since = "2.8.9",
     .complexity = "A fixed amount of work",
     .summary = "Check the sparse and dense HyperLogLog encodings with random elements"},
};

const struct command_family hyperloglog_family = {commands, COUNT_OF(commands)};
