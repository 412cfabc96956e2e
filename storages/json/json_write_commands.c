/* json_write_commands.c: the JSON commands that set, merge, delete or clear whole values. */
#include "base/memory.h"
#include "base/sort.h"
#include "base/table.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/json/json_commit.h"
#include "storages/json/json_members.h"
#include "storages/json/json_parse.h"
#include "storages/json/json_text.h"

/* --- setting ---------------------------------------------------------------------------------- */

enum condition { IN_ANY_CASE, IF_ABSENT, IF_PRESENT };

struct assignment {
    struct bytes path;
    struct json_given value;
    enum condition condition;
    bool merges;
};

static bool check_depth(struct json_call *json, uint32_t depth, struct json_given value) {
    return depth + value.depth <= JSON_DEPTH_MAX || json_fail(json, JSON_TOO_DEEP);
}

/* The path has no match. If its parent is an object, its last name becomes a new member. */
static bool plan_new_member(struct json_call *json, struct json_given value) {
    struct bytes name = json_path_take_last(&json->path);
    if (name.size == 0) return json_fail(json, "ERR array index out of range");
    if (!json_add_matches(json, true)) return false;
    if (json->match_count == 0 || json_kind_of(json->matches->value) != JSON_OBJECT) return true;
    if (!check_depth(json, json->matches->depth + 1, value)) return false;
    struct json_value object = json->matches->value;
    struct json_edits *edits = &json->edits;
    struct json_piece text = json_edits_begin(edits);
    if (!json_is_empty(object)) json_edits_write(edits, BYTES(","));
    json_edits_write(edits, name);
    json_edits_write(edits, BYTES(":"));
    json_edits_write_piece(edits, value.text);
    text = json_edits_end(edits, text);
    uint32_t closer = json_end_of(object) - 1;
    json_edits_note_new_name(edits, object);
    json_edits_add(edits, (struct json_edit){closer, 0, object.offset, text});
    /* The touched value is the new one, which will end `text.size` bytes after this offset. */
    json_touch(json, (struct json_value){.offset = closer});
    json->touched_from += text.size - value.text.size;
    json->match_count = 0;
    return true;
}

/* Each match will contain the patch without its nulls. A plan holds a copy of that for each match,
 * so a result that is surely too large is refused before the planning. */
static bool check_merges(struct json_call *json, struct json_given patch) {
    uint64_t each = json_least_merged_size(&json->edits, json_given_text(json, patch));
    uint64_t size = each * json->match_count;
    if (size <= json->root.size) return true;
    if (size > json_size_max(json)) return json_fail(json, JSON_TOO_LARGE_ERROR);
    return json_require(json, allowance_accept, size - json->root.size);
}

static bool plan_matches(struct json_call *json, const struct assignment *assignment) {
    enum { SHORT_MEMBER = 8 }; /* bytes; each member of a patch is looked up */
    if (json->match_count > 1 && !json_keep_outermost(json)) return false;
    if (assignment->merges && json->match_count > 1 && !check_merges(json, assignment->value))
        return false;
    if (assignment->merges)
        json_raise_path_limit(json, assignment->value.text.size / SHORT_MEMBER *
                                        json_cost_of_lookup(json->root.size));
    for (uint32_t i = 0; i < json->match_count && json->budget.work > 0; i++) {
        const struct json_match *match = &json->matches[i];
        if (!check_depth(json, match->depth, assignment->value)) return false;
        if (assignment->merges)
            json_plan_merge(&json->edits, match->value, json_given_text(json, assignment->value));
        else
            json_edits_replace(&json->edits, match->value, assignment->value.text);
        json_touch(json, match->value);
    }
    return true;
}

/* On the key that is open. Afterwards, json->match_count is 0 unless it replaces values. */
static bool plan_assignment(struct json_call *json, const struct assignment *assignment) {
    enum condition condition = assignment->condition;
    if (!json_set_path(json, assignment->path)) return false;
    if (json->item == NULL) {
        if (condition == IF_PRESENT) return true;
        if (json->path.first != 0)
            return json_fail(json, "ERR new objects must be created at the root");
        json_edits_replace(&json->edits, json->root, assignment->value.text);
        json_touch(json, json->root);
        return true;
    }
    if (!json_add_matches(json, false)) return false;
    if (json->match_count > 0 && condition != IF_ABSENT) return plan_matches(json, assignment);
    if (condition == IF_PRESENT) return true;
    if (json->path.has_several) return json_fail(json, "Err wrong static path");
    return json->match_count > 0 || plan_new_member(json, assignment->value);
}

/* --- JSON.SET and JSON.MERGE ------------------------------------------------------------------ */

static bool parse_width(struct json_call *json, uint32_t at, enum json_float_width *width) {
    static const char *const names[] = {
        [JSON_FP16] = "fp16", [JSON_BF16] = "bf16", [JSON_FP32] = "fp32", [JSON_FP64] = "fp64"};
    for (*width = 0; *width < COUNT_OF(names); ++*width)
        if (command_option(json->call, at, names[*width])) return true;
    return json_fail(json, "ERR invalid FPHA type");
}

/* The value is the only one in json->values. */
static bool narrow_value(struct json_call *json, enum json_float_width width,
                         struct json_given *value) {
    enum { COST_PER_BYTE = 40 }; /* each number is printed several times */
    uint64_t size = value->text.size;
    if (!json_pay(json, size * COST_PER_BYTE) ||
        !json->budget.permits(&json->budget, 2 * size * JSON_NARROW_GROWTH))
        return false;
    struct buffer narrowed = {0};
    bool fits = json_narrow_arrays(buffer_bytes(&json->values), width, &narrowed);
    buffer_clear(&json->values);
    json->values = narrowed;
    if (!fits) return json_fail(json, "ERR a number is out of range for the FPHA type");
    if (narrowed.size > json_size_max(json)) return json_fail(json, JSON_TOO_LARGE_ERROR);
    json->edits.given = buffer_bytes(&narrowed);
    value->text.size = (uint32_t)narrowed.size;
    return true;
}

static bool parse_assignment(struct json_call *json, struct assignment *assignment) {
    const struct command_call *call = json->call;
    bool sets = !assignment->merges, narrows = false;
    enum json_float_width width = JSON_FP64;
    for (uint32_t at = 4; at < call->count; at++) {
        bool takes_condition = sets && assignment->condition == IN_ANY_CASE;
        bool has_value = at + 1 < call->count;
        if (takes_condition && command_option(call, at, "nx")) {
            assignment->condition = IF_ABSENT;
        } else if (takes_condition && command_option(call, at, "xx")) {
            assignment->condition = IF_PRESENT;
        } else if (has_value && command_option(call, at, "format")) {
            at++;
            if (!command_option(call, at, "json") && !command_option(call, at, "string"))
                return json_fail(json, "ERR wrong format");
        } else if (sets && has_value && command_option(call, at, "fpha")) {
            if (!parse_width(json, ++at, &width)) return false;
            narrows = true;
        } else {
            return json_fail(json, REPLY_SYNTAX_ERROR);
        }
    }
    assignment->path = call->args[2];
    return json_parse_value(json, call->args[3], &assignment->value) &&
           (!narrows || narrow_value(json, width, &assignment->value));
}

static void assign(struct json_call *json, bool merges) {
    struct assignment assignment = {.merges = merges};
    if (!parse_assignment(json, &assignment) || !json_open(json, json->call->args[1]) ||
        !plan_assignment(json, &assignment))
        return;
    (json->is_touched ? reply_ok : reply_null)(json->call->reply);
    struct bytes value = json_given_text(json, assignment.value);
    struct json_effect effect = {.args = &value, .count = 1};
    if (merges && json->match_count == 1 && json_kind_of(json->matches->value) == JSON_OBJECT &&
        value.data[0] == '{')
        effect.name = "JSON.MERGE";
    json_commit(json, merges ? "json.merge" : "json.set", &effect);
}

static void set(struct json_call *json) {
    assign(json, false);
}
JSON_COMMAND(set)

static void merge(struct json_call *json) {
    assign(json, true);
}
JSON_COMMAND(merge)

/* --- JSON.MSET -------------------------------------------------------------------------------- */

/* JSON.MSET checks all assignments on the unchanged documents, and then makes them in order. As in
 * RedisJSON, each then only replaces or only creates, as it would have at first.
 *
 * If a key is named twice, and a path may have several matches, those checks do not bound the
 * result. Its assignments are then also tried on a copy of the document. */
struct target {
    struct bytes key;
    uint32_t uses;
    bool has_wide_path;
    uint64_t size; /* the most that its text will have */
    struct json_document *trial;
};

struct batch {
    struct json_call *json;
    uint32_t count;
    struct assignment *assignments;
    struct target *targets;
    struct table *by_key;
    uint64_t growth;
    uint64_t extra_work; /* of the assignments, beyond that of their checks */
};

static struct bytes key_of_target(const void *target) {
    return ((const struct target *)target)->key;
}

static struct bytes key_at(const struct batch *batch, uint32_t number) {
    return batch->json->call->args[1 + 3 * number];
}

static bool parse_batch(struct batch *batch) {
    const struct bytes *args = batch->json->call->args + 1;
    for (uint32_t i = 0; i < batch->count; i++, args += 3) {
        struct target *target = table_get(batch->by_key, args[0]);
        if (target == NULL) {
            target = &batch->targets[table_size(batch->by_key)];
            target->key = args[0];
            table_add(batch->by_key, target);
        }
        target->uses++;
        target->has_wide_path |= !json_path_looks_singular(args[1]);
        batch->assignments[i].path = args[1];
        if (!json_parse_value(batch->json, args[2], &batch->assignments[i].value)) return false;
    }
    return true;
}

/* Returns the size of the copy's new text in *size. */
static bool try_on_copy(struct json_call *json, struct target *target,
                        const struct assignment *assignment, uint64_t *size) {
    if (target->trial == NULL) {
        if (!json_pay(json, cost_of_copy(json->call->storages, json->item))) return false;
        target->trial = json_class.copy(item_value(json->item));
    }
    json_use_item(json, json->key, json->item);
    json->root = json_document_root(target->trial);
    if (!plan_assignment(json, assignment) || !json_admit(json, NULL, size)) return false;
    target->trial = json_apply_to(json, target->trial);
    return true;
}

static bool check_assignment(struct batch *batch, uint32_t number, uint64_t *copied) {
    struct json_call *json = batch->json;
    struct assignment *assignment = &batch->assignments[number];
    struct target *target = table_get(batch->by_key, key_at(batch, number));
    uint64_t size;
    if (!json_open(json, target->key) || !plan_assignment(json, assignment) ||
        !json_admit(json, NULL, &size))
        return false;
    if (json->item != NULL)
        assignment->condition = json->is_touched && json->match_count == 0 ? IF_ABSENT : IF_PRESENT;
    if (target->size == 0) target->size = json->root.size;
    if (target->size > json->root.size) /* Each step of the path may search a larger container. */
        batch->extra_work +=
            json->path.nodes.size / sizeof(struct json_path_node) *
            (json_cost_of_lookup(target->size) - json_cost_of_lookup(json->root.size));
    if (target->uses > 1 && target->has_wide_path && json->item != NULL) {
        *copied += target->trial == NULL ? json_class.logical_size(item_value(json->item)) : 0;
        if (!json->budget.permits(&json->budget, *copied + batch->growth) ||
            !try_on_copy(json, target, assignment, &size))
            return false;
    } else if (target->uses > 1) {
        /* An earlier assignment may create the value that this one replaces. */
        size = target->size + (json->is_touched ? json_edits_totals(&json->edits).inserted
                                                : assignment->value.text.size);
        if (!json->is_touched)
            json->overhead += json_most_overhead(target->size, size, 1, size - target->size);
    }
    if (size <= target->size) return true;
    if (size > json_size_max(json)) return json_fail(json, JSON_TOO_LARGE_ERROR);
    batch->growth += json_logical_size(size - target->size);
    target->size = size;
    return json_require(json, allowance_accept, batch->growth + json->overhead);
}

static bool check_batch(struct batch *batch) {
    uint64_t copied = 0;
    for (uint32_t i = 0; i < batch->count; i++)
        if (!check_assignment(batch, i, &copied)) return false;
    struct command_call *call = batch->json->call;
    /* The work is counted when it is done. json_pay() only reports the refusal. */
    return !command_has_level(call, LEVEL_OF_BOUNDED_MSET) || batch->extra_work == 0 ||
           work_allows(call, batch->extra_work) || json_pay(batch->json, batch->extra_work);
}

/* An assignment that an earlier one has made impossible is left out, and its error is dropped. */
static void apply_batch(struct batch *batch) {
    struct json_call *json = batch->json;
    reply_ok(json->call->reply);
    json_admit_rest(json);
    /* Each assignment gives a feed the whole document twice, so they are limited like a MULTI. */
    struct feeds *feeds = &json->call->storages->feeds;
    if (feeds->count > 0) feeds_limit_values(feeds, allowance_room(json->call));
    for (uint32_t i = 0; i < batch->count; i++)
        if (json_open(json, key_at(batch, i)) && plan_assignment(json, &batch->assignments[i]))
            json_commit(json, "json.mset", NULL);
}

static void mset(struct json_call *json) {
    struct command_call *call = json->call;
    struct batch batch = {.json = json, .count = (call->count - 1) / 3};
    if (call->count % 3 != 1 && !json_fail_arity(json)) return;
    if (!json_pay(json, (uint64_t)batch.count * 4 * COST_INSERT)) return;
    batch.assignments = memory_allocate_zeroed(batch.count * sizeof(*batch.assignments));
    batch.targets = memory_allocate_zeroed(batch.count * sizeof(*batch.targets));
    batch.by_key = table_create(key_of_target, storages_hash_seed(call->storages));
    bool is_good = parse_batch(&batch) && check_batch(&batch);
    for (uint32_t i = 0; i < table_size(batch.by_key); i++)
        if (batch.targets[i].trial != NULL)
            keyspace_release_value(call->storages, ITEM_JSON, batch.targets[i].trial);
    if (is_good) apply_batch(&batch);
    table_destroy(batch.by_key);
    memory_release(batch.targets);
    memory_release(batch.assignments);
}
JSON_COMMAND(mset)

static uint64_t most_growth_of_mset(const struct storages *storages, const struct item *item,
                                    const struct bytes *args, uint32_t count,
                                    uint64_t all_arguments) {
    uint64_t bytes = 0;
    for (uint32_t at = 0; at + 3 < count; at += 3) {
        uint64_t more = json_most_growth(storages, item, args + at, 4, all_arguments);
        if (more == UINT64_MAX) return more;
        bytes += more;
    }
    return bytes;
}

/* --- JSON.DEL --------------------------------------------------------------------------------- */

/* Later containers first, so that the edits within an object are planned before its own. Elements
 * stay in the order of their array, and members in that of the path. */
static int compare_removals(const void *one, const void *other) {
    const struct json_match *a = one, *b = other;
    if (a->parent.offset != b->parent.offset) return a->parent.offset > b->parent.offset ? -1 : 1;
    bool is_array = json_kind_of(a->parent) == JSON_ARRAY;
    return (is_array ? a->index < b->index : a->rank < b->rank) ? -1 : 1;
}

static void plan_elements(struct json_call *json, const struct json_match *first,
                          const struct json_match *end) {
    for (const struct json_match *last = first; first < end; first = ++last) {
        while (last + 1 < end && last[1].index == last->index + 1)
            last++;
        json_plan_element_removal(&json->edits, first->parent, first->offset,
                                  json_end_of(last->value));
    }
}

static void plan_members(struct json_call *json, const struct json_match *first,
                         const struct json_match *end) {
    struct json_edits *edits = &json->edits;
    size_t count = (size_t)(end - first), inner = json_edits_count(edits);
    while (inner > 0 && json_edits_splice(edits, inner - 1).offset < json_end_of(first->parent) &&
           json_spend(&json->budget, 1))
        inner--;
    struct json_member_change *changes = memory_allocate(count * sizeof(*changes));
    for (size_t i = 0; i < count; i++)
        changes[i] = (struct json_member_change){
            .offset = first[i].offset, .end = json_end_of(first[i].value), .index = first[i].index};
    json_plan_member_changes(edits, first->parent, changes, (uint32_t)count, inner);
    memory_release(changes);
}

/* Requires the outermost matches, none of which is the root. */
static void plan_removals(struct json_call *json) {
    struct json_match *first = json->matches, *end = first + json->match_count;
    bool is_sorted = true;
    for (const struct json_match *match = first + 1; match < end; match++)
        is_sorted &= compare_removals(match - 1, match) < 0;
    if (!is_sorted) {
        if (!json_spend(&json->budget, cost_of_sorting(json->match_count, json->match_count) / 2))
            return;
        sort_least(first, json->match_count, sizeof(*first), json->match_count, compare_removals);
    }
    for (struct json_match *next = first; first < end && json->budget.work > 0; first = next) {
        while (next < end && next->parent.offset == first->parent.offset)
            next++;
        (json_kind_of(first->parent) == JSON_ARRAY ? plan_elements : plan_members)(json, first,
                                                                                   next);
        json_touch(json, first->parent);
    }
}

static bool empties_root(const struct json_call *json) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < json->match_count; i++)
        count += json->matches[i].depth == 1;
    return json->matches->depth == 0 || (count > 0 && count == json_length(json->root));
}

static void delete_key(struct json_call *json) {
    keyspace_delete_item(json->call, json->item);
    keyspace_changed(json->call, json->key, "json.del", 0);
    EFFECT(json->call, BYTES("DEL"), json->key);
}

static void remove_matches(struct json_call *json) {
    const struct json_match *match = json->matches;
    struct buffer selector = {0};
    struct json_effect effect = {0};
    struct json_item item;
    if (json->match_count == 1 && effects_are_on(json->call->storages) &&
        json_item_at(match->parent, match->index, &item) &&
        json_append_selector(&selector, match->parent, &item))
        effect = (struct json_effect){"JSON.DEL", buffer_bytes(&selector)};
    plan_removals(json);
    json_commit(json, "json.del", &effect);
    buffer_clear(&selector);
}

static void delete_values(struct json_call *json) {
    if (!json_open(json, json->call->args[1])) return;
    if (json->item != NULL &&
        !(json_find(json, json_path_argument(json, 2)) && json_keep_outermost(json) &&
          json_spend(&json->budget, json_cost_of_lookup(json->root.size))))
        return;
    reply_integer(json->call->reply, json->match_count);
    if (json->match_count > 0) (empties_root(json) ? delete_key : remove_matches)(json);
}
JSON_COMMAND(delete_values)

/* --- JSON.CLEAR ------------------------------------------------------------------------------- */

static bool can_be_cleared(struct json_value value) {
    enum json_kind kind = json_kind_of(value);
    if (kind & JSON_CONTAINERS) return !json_is_empty(value);
    return kind == JSON_NUMBER &&
           json_number_as_double(json_number_of(json_plain_text(value))) != 0;
}

static void clear(struct json_call *json) {
    if (json->call->count > 3 && !json_fail_arity(json)) return;
    if (!json_open(json, json->call->args[1])) return;
    if (json->item == NULL && !json_fail(json, JSON_NO_KEY)) return;
    if (!json_find(json, json_path_argument(json, 2)) || !json_keep_outermost(json)) return;
    json->edits.given = BYTES("[]{}0");
    int64_t count = 0;
    for (uint32_t i = 0; i < json->match_count; i++) {
        struct json_value value = json->matches[i].value;
        if (!can_be_cleared(value)) continue;
        enum json_kind kind = json_kind_of(value);
        struct json_piece empty = {kind == JSON_ARRAY ? 0 : 2, 2}, zero = {4, 1};
        json_edits_replace(&json->edits, value, kind == JSON_NUMBER ? zero : empty);
        json_touch(json, value);
        count++;
    }
    reply_integer(json->call->reply, count);
    json_commit(json, "json.clear", NULL);
}
JSON_COMMAND(clear)

/* --- rows ------------------------------------------------------------------------------------- */

#define REMOVES_A_PATH                                                                             \
    JSON_REMOVES, JSON_ONE_KEY, .complexity = JSON_COMPLEXITY, .arguments = "k:key#0 s:path?"

static const struct command commands[] = {
    {JSON_ROW(1015, "set", run_set, -4), JSON_GROWS, JSON_ONE_KEY, .most_growth = json_most_growth,
     .since = "1.0.0", .complexity = JSON_COMPLEXITY,
     .summary = "Set the values at a path, or create a document.",
     .arguments = "k:key#0 s:path s:value o:condition?(t:nx=NX t:xx=XX) "
                  "o:type=FPHA?(t:fp16=FP16 t:bf16=BF16 t:fp32=FP32 t:fp64=FP64)"},
    {JSON_ROW(1016, "mset", run_mset, -4), JSON_GROWS, .keys = {.first = 1, .last = -1, .step = 3},
     .most_growth = most_growth_of_mset, .since = "2.6.0", .complexity = JSON_COMPLEXITY,
     .summary = "Set values in several documents atomically.",
     .arguments = "b:triplet*(k:key#0 s:path s:value)"},
    {JSON_ROW(1017, "merge", run_merge, -4), JSON_GROWS, JSON_ONE_KEY,
     .most_growth = json_most_growth, .since = "2.6.0", .complexity = JSON_COMPLEXITY,
     .summary = "Apply a JSON Merge Patch to the values at a path.",
     .arguments = "k:key#0 s:path s:value"},
    {JSON_ROW(1018, "del", run_delete_values, -2), REMOVES_A_PATH, .since = "1.0.0",
     .summary = "Delete the values at a path."},
    {JSON_ROW(1019, "forget", run_delete_values, -2), REMOVES_A_PATH, .since = "1.0.0",
     .summary = "Delete the values at a path, as JSON.DEL does."},
    {JSON_ROW(1020, "clear", run_clear, -2), REMOVES_A_PATH, .since = "2.0.0",
     .summary = "Empty the arrays and objects at a path, and set its numbers to 0."},
};

const struct command_family json_write_family = {commands, COUNT_OF(commands)};
