/* json_commit.c: see json_commit.h. */
#include "storages/json/json_commit.h"

#include "base/memory.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/changes.h"
#include "storages/core/keyspace/costs.h"
#include "storages/core/keyspace/item.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/work.h"
#include "storages/json/json_names.h"
#include "storages/json/json_parse.h"

void json_touch(struct json_call *json, struct json_value value) {
    if (!json->is_touched || value.offset < json->touched_from) json->touched_from = value.offset;
    if (!json->is_touched || json_end_of(value) > json->touched_to)
        json->touched_to = json_end_of(value);
    json->is_touched = true;
}

/* --- effects ---------------------------------------------------------------------------------- */

bool json_append_selector(struct buffer *path, struct json_value container,
                          const struct json_item *item) {
    enum { NAME_MAX_SIZE = 1024 }; /* keeps the whole path within JSON_PATH_SIZE_MAX */
    if (json_kind_of(container) == JSON_ARRAY) {
        buffer_append_format(path, "[%u]", item->index);
        return true;
    }
    struct bytes name = json_item_name(item);
    if (name.size > NAME_MAX_SIZE || name.data[1] == ' ' || memchr(name.data, '\\', name.size))
        return false;
    buffer_append_byte(path, '[');
    buffer_append_bytes(path, name);
    buffer_append_byte(path, ']');
    return true;
}

/* The innermost value around these offsets that has a path. */
static struct json_value descend(struct json_value value, uint32_t from, uint32_t to,
                                 struct buffer *path) {
    buffer_append_byte(path, '$');
    struct json_item item;
    while (value.offset < from && (json_kind_of(value) & JSON_CONTAINERS) &&
           json_item_reaching(value, from, &item) && item.value.offset <= from &&
           to <= json_end_of(item.value) && json_append_selector(path, value, &item))
        value = item.value;
    return value;
}

static bool repeats_command(const struct json_effect *effect, struct json_value value,
                            uint32_t from, uint32_t to) {
    return effect != NULL && effect->name != NULL && value.offset == from &&
           json_end_of(value) == to;
}

/* The old text that the effect will contain, beyond what the edits insert. That can be far more
 * than was touched. A new member has no old text, unless its name has no selector. */
static uint64_t old_text_in_effect(const struct json_call *json, const struct json_effect *effect,
                                   uint64_t removed) {
    if (json->root.size <= ALLOWANCE_MINIMUM_BYTES) return json->root.size;
    bool is_new_member = json->touched_from > json->touched_to;
    uint32_t to = json->touched_to + is_new_member;
    uint32_t from = is_new_member ? json->touched_to : json->touched_from;
    struct buffer path = {0};
    struct json_value value = descend(json->root, from, to, &path);
    buffer_clear(&path);
    bool is_left_out =
        is_new_member ? json_end_of(value) == to : repeats_command(effect, value, from, to);
    return is_left_out ? 0 : value.size - removed;
}

/* json->root still has the size of the old text. */
static void emit_effect(struct json_call *json, struct json_value root,
                        const struct json_effect *effect) {
    struct buffer path = {0}, scratch = {0};
    uint32_t from = json->touched_from, to = json->touched_to + root.size - json->root.size;
    struct json_value value = descend(root, from, to, &path);
    if (!repeats_command(effect, value, from, to)) {
        work_add(json->call->storages, 2 * cost_of_new_bytes(value.size));
        EFFECT(json->call, BYTES("JSON.SET"), json->key, buffer_bytes(&path),
               json_whole_text(value, &scratch));
    } else {
        buffer_append_bytes(&path, effect->selector);
        struct bytes head[] = {bytes_of_text(effect->name), json->key, buffer_bytes(&path)};
        struct effects *effects = effect_open(json->call, COUNT_OF(head) + effect->count);
        effect_add_all(effects, head, COUNT_OF(head));
        effect_add_all(effects, effect->args, effect->count);
    }
    buffer_clear(&path);
    buffer_clear(&scratch);
}

/* --- admitting -------------------------------------------------------------------------------- */

static uint64_t size_after(const struct json_call *json, struct json_totals totals) {
    return json->root.size - totals.removed + totals.inserted;
}

/* Whether building a new document takes less time than splicing the old one. A snapshot then keeps
 * the old one, and need not copy what is removed. */
static bool prefers_rebuild(const struct json_call *json, struct json_totals totals) {
    enum { BYTES_PER_SPLICE = 256 };
    size_t count = json_edits_count(&json->edits);
    return count > 0 && (json->root.size - totals.removed <= totals.removed ||
                         (count > 1 && count * BYTES_PER_SPLICE > size_after(json, totals)));
}

/* The caller releases *rendered. */
static struct bytes new_text(const struct json_call *json, size_t size, char **rendered) {
    struct json_splice first = json_edits_splice(&json->edits, 0);
    *rendered = NULL;
    if (first.offset == 0) return first.text;
    *rendered = memory_allocate(size);
    json_edits_render(&json->edits, json->root, *rendered);
    return bytes_of(*rendered, size);
}

/* Adds the overhead of the plan's new nodes to json->overhead. An upper bound serves if it leaves
 * most of the room. Otherwise the new text is scanned. */
static bool count_overhead(struct json_call *json, struct json_totals totals, uint64_t old) {
    uint64_t size = size_after(json, totals), count = json_edits_count(&json->edits);
    uint64_t added = json_most_overhead(json->root.size, size, count, totals.inserted);
    if (added == 0 || json->is_admitted || !(json->call->command->flags & COMMAND_DENYOOM))
        return true;
    if (json->overhead + added + totals.inserted > allowance_room(json->call) / 2) {
        if (!json_pay(json, size) || !json->budget.permits(&json->budget, size)) return false;
        char *rendered;
        uint64_t overhead = json_overhead_of(new_text(json, size, &rendered));
        memory_release(rendered);
        added = overhead > old ? overhead - old : 0;
    }
    json->overhead += added;
    return true;
}

/* `old` is the overhead of the document. */
static bool admit_growth(struct json_call *json, struct json_totals totals, uint64_t old) {
    uint64_t before = json->item == NULL ? 0 : json_logical_size(json->root.size);
    uint64_t after = json_logical_size(size_after(json, totals)), earlier = json->overhead;
    if (after > before && !json_require(json, allowance_require, after - before)) return false;
    if (!count_overhead(json, totals, old)) return false;
    after += json->overhead;
    return json->overhead == earlier || after <= before ||
           json_require(json, allowance_accept, after - before);
}

/* What is in memory together with the new text: the growth, and the values that the text is made
 * from, unless it is such a value itself. */
static uint64_t held_with_new_text(const struct json_call *json, uint64_t size) {
    if (size <= json->root.size || !command_has_level(json->call, LEVEL_OF_LIMITED_COPIES))
        return 0;
    bool replaces_root = json_edits_splice(&json->edits, 0).offset == 0;
    return size - json->root.size + (replaces_root ? 0 : json->values.size);
}

/* An object's index of names is in memory twice while it grows. When that happens differs between
 * nodes, so there must always be room for it. */
static bool admit_new_names(struct json_call *json) {
    uint64_t bytes = (uint64_t)json->edits.most_names * JSON_NAMES_RESIZE_BYTES;
    return LIKELY(bytes <= ALLOWANCE_MINIMUM_BYTES) ||
           !command_has_level(json->call, LEVEL_OF_MEMORY_GATE) ||
           json_require(json, allowance_permits_copy, bytes);
}

bool json_admit(struct json_call *json, const struct json_effect *effect, uint64_t *size) {
    json_edits_settle(&json->edits, 0);
    if (json->budget.work == 0) return false;
    struct json_totals totals = json_edits_totals(&json->edits);
    *size = size_after(json, totals);
    if (*size > json->root.size && *size > json_size_max(json))
        return json_fail(json, JSON_TOO_LARGE_ERROR);
    bool rebuilds = prefers_rebuild(json, totals);
    uint64_t built = rebuilds ? *size : totals.inserted;
    uint64_t splices = rebuilds ? 0 : json_edits_count(&json->edits);
    uint64_t building = *size > JSON_SCANNED_MAX ? built : built / 2; /* pages or plain text */
    if (!json_pay(json, building + cost_of_bytes(totals.removed) +
                            splices * json_cost_of_lookup(json->root.size)))
        return false;
    uint64_t overhead = json->item == NULL ? 0 : json_document_overhead(item_value(json->item));
    if (!admit_growth(json, totals, overhead) || !admit_new_names(json)) return false;
    /* The new text, and the pages that are built from it before the old ones are freed. */
    uint64_t scratch = built + (rebuilds ? *size - totals.inserted : 0);
    scratch += held_with_new_text(json, *size);
    if (rebuilds && overhead > 0) scratch += overhead * (*size - totals.inserted) / json->root.size;
    if (effects_are_on(json->call->storages) && json->is_touched)
        scratch += totals.inserted + old_text_in_effect(json, effect, totals.removed);
    return json->budget.permits(&json->budget, scratch);
}

/* --- applying --------------------------------------------------------------------------------- */

static struct json_document *rebuild(const struct json_call *json, size_t size) {
    char *rendered;
    struct json_document *document = json_document_create(new_text(json, size, &rendered),
                                                          storages_hash_seed(json->call->storages));
    memory_release(rendered);
    return document;
}

struct json_document *json_apply_to(struct json_call *json, struct json_document *document) {
    size_t count = json_edits_count(&json->edits);
    if (count == 0) return document;
    struct json_totals totals = json_edits_totals(&json->edits);
    size_t size = size_after(json, totals);
    if (document != NULL && json_document_takes_splices(document, count, size) &&
        (json_node_of(json->root) == NULL || !prefers_rebuild(json, totals))) {
        while (count-- > 0)
            document = json_document_splice(document, json_edits_splice(&json->edits, count));
        return document;
    }
    struct json_document *rebuilt = rebuild(json, size);
    if (document != NULL) keyspace_release_value(json->call->storages, ITEM_JSON, document);
    return rebuilt;
}

void json_apply(struct json_call *json, const char *event, const struct json_effect *effect) {
    if (!json->is_touched) return;
    struct command_call *call = json->call;
    if (UNLIKELY(call->storages->feeds.count > 0))
        changes_note_old_string(call->storages, call->db, json->key, json->item);
    struct json_document *document =
        json_apply_to(json, json->item == NULL ? NULL : item_value(json->item));
    if (json->item == NULL)
        (void)keyspace_add(call, json->key, ITEM_JSON, document);
    else
        item_set_word(json->item, (uintptr_t)document);
    struct json_value root = json_document_root(document);
    keyspace_changed(call, json->key, event, root.size);
    if (effects_are_on(call->storages)) emit_effect(json, root, effect);
}

void json_commit(struct json_call *json, const char *event, const struct json_effect *effect) {
    uint64_t size;
    if (json_admit(json, effect, &size)) json_apply(json, event, effect);
}

uint64_t json_most_growth(const struct storages *storages, const struct item *item,
                          const struct bytes *args, uint32_t count, uint64_t all_arguments) {
    enum { EXPANSION = 6 }; /* "1e15" becomes 18 bytes, and a control character in a name 6 */
    (void)storages;
    (void)item;
    (void)all_arguments;
    if (count > 2 && !json_path_looks_singular(args[2])) return UINT64_MAX;
    uint64_t bytes = 0;
    for (uint32_t i = 2; i < count; i++)
        bytes += args[i].size;
    return json_logical_size(EXPANSION * bytes + JSON_NUMBER_TEXT_MAX);
}
