/* test_json_model.c: random JSON commands, compared with the plain trees of json_model.h.
 *
 * Each command runs on two storages. The first keeps its pages, has a snapshot open and feeds a
 * model replica. The second has another hash seed and is often reloaded, so its pages differ.
 *
 * JSON_SEEDS sets the number of seeds, and JSON_FIRST_SEED the first one. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "storages/core/command/module_table.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/work.h"
#include "storages/generic/enabled_modules.h"
#include "storages/json/json_document.h"
#include "tests/unit/fixtures/shadow.h"
#include "tests/unit/fixtures/sized.h"
#include "tests/unit/fixtures/view_box.h"
#include "tests/unit/storages/json_model.h"

enum { SEEDS = 16, STEPS = 120, ARGS_MAX = 8, PAGE = JSON_PAGE_FILL, DEPTH_MAX = 12 };

struct trial {
    struct model model;
    struct model_value *root; /* NULL: the key is absent */
    size_t size, wanted_size; /* of its text */
    struct model_path path;
    uint64_t seed, step, mark;

    struct buffer args[ARGS_MAX];
    uint32_t count;
    struct buffer expected, actual, text;
    struct reply reply; /* writes to `expected` */

    struct command_registry *registry;
    struct storages *aged, *reloaded;
    struct shadow *shadow;
    struct view_box *view;
    uint64_t tree_steps;
};

/* --- building a command ----------------------------------------------------------------------- */

static struct buffer *add_argument(struct trial *trial) {
    CHECK(trial->count < ARGS_MAX);
    trial->args[trial->count].size = 0;
    return &trial->args[trial->count++];
}

static void add_integer(struct trial *trial, int64_t number) {
    buffer_append_format(add_argument(trial), "%lld", (long long)number);
}

static struct model_value *add_value(struct trial *trial, struct model_value *value) {
    model_print(value, add_argument(trial));
    return value;
}

static void begin_command(struct trial *trial, const char *name, struct bytes path) {
    trial->count = 0;
    trial->expected.size = 0;
    buffer_append_bytes(add_argument(trial), bytes_of_text(name));
    buffer_append_byte(add_argument(trial), 'k');
    buffer_append_bytes(add_argument(trial), path);
}

static uint32_t match_count(const struct trial *trial) {
    return model_match_count(&trial->path);
}

static struct model_value *value_at(const struct trial *trial, uint32_t index) {
    return model_match_at(&trial->path, index).value;
}

/* The size of a new value. It keeps the document near the wanted size, and not too deep. */
static size_t choose_size(struct trial *trial) {
    const size_t sizes[] = {1, 20, PAGE / 3, PAGE, 2 * PAGE, 6 * PAGE, trial->wanted_size};
    size_t size = sizes[model_below(&trial->model, COUNT_OF(sizes))];
    if (trial->size > 2 * trial->wanted_size) size = 6;
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (model_match_at(&trial->path, i).depth > DEPTH_MAX) return 0;
    return model_below(&trial->model, 1 + size / (match_count(trial) + !match_count(trial)));
}

static struct model_value *add_random_value(struct trial *trial) {
    return add_value(trial, model_random_value(&trial->model, choose_size(trial)));
}

static void reply_printed(struct trial *trial, const struct model_value *value) {
    trial->text.size = 0;
    model_print(value, &trial->text);
    reply_bulk(&trial->reply, buffer_bytes(&trial->text));
}

/* --- choosing among the matches --------------------------------------------------------------- */

/* Keeps each match once, if it has this mark. */
static void keep_marked(struct trial *trial, uint64_t mark) {
    struct buffer kept = {0};
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_match match = model_match_at(&trial->path, i);
        if (match.value->mark == mark) buffer_append(&kept, &match, sizeof(match));
        match.value->mark = 0;
    }
    buffer_clear(&trial->path.matches);
    trial->path.matches = kept;
}

static void keep_distinct(struct trial *trial, enum model_kind kind) {
    trial->mark++;
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->kind == kind) value_at(trial, i)->mark = trial->mark;
    keep_marked(trial, trial->mark);
}

static void raise_outermost_marks(struct model_value *value, uint64_t mark) {
    if (value->mark == mark)
        value->mark++;
    else
        for (uint32_t i = 0; model_is_container(value) && i < value->length; i++)
            raise_outermost_marks(value->items[i].value, mark);
}

static void keep_outermost(struct trial *trial) {
    trial->mark += 2;
    for (uint32_t i = 0; i < match_count(trial); i++)
        value_at(trial, i)->mark = trial->mark - 1;
    raise_outermost_marks(trial->root, trial->mark - 1);
    keep_marked(trial, trial->mark);
}

/* Replies with the length of each match of this kind, plus `added`. */
static void reply_lengths(struct trial *trial, enum model_kind kind, uint32_t added) {
    reply_array(&trial->reply, match_count(trial));
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->kind == kind)
            reply_integer(&trial->reply, value_at(trial, i)->length + added);
        else
            reply_null(&trial->reply);
}

/* --- the commands: each adds its arguments, writes its reply and changes the model -------------
 */

static void get(struct trial *trial, enum model_kind kind) {
    (void)kind;
    struct model_value *all = model_create(&trial->model, MODEL_ARRAY);
    for (uint32_t i = 0; i < match_count(trial); i++)
        model_insert(&trial->model, all, i, (struct model_item){.value = value_at(trial, i)});
    reply_printed(trial, all);
}

static void length(struct trial *trial, enum model_kind kind) {
    reply_lengths(trial, kind, 0);
}

static void set(struct trial *trial, enum model_kind kind) {
    (void)kind;
    const struct model_value *value = add_random_value(trial);
    buffer_append_bytes(add_argument(trial), BYTES("xx"));
    (match_count(trial) > 0 ? reply_ok : reply_null)(&trial->reply);
    for (uint32_t i = 0; i < match_count(trial); i++)
        *value_at(trial, i) = *model_copy(&trial->model, value);
}

static void set_member(struct trial *trial, enum model_kind kind) {
    if (!trial->path.is_singular || match_count(trial) == 0 || value_at(trial, 0)->kind != kind) {
        set(trial, kind);
        return;
    }
    struct model_value *object = value_at(trial, 0);
    struct model_item member = {model_random_name(&trial->model), add_random_value(trial)};
    buffer_append_format(&trial->args[2], "[\"%.*s\"]", (int)member.name.size, member.name.data);
    uint32_t index = model_find(object, member.name);
    if (index < object->length)
        object->items[index] = member;
    else
        model_insert(&trial->model, object, index, member);
    reply_ok(&trial->reply);
}

/* It removes, changes and adds members of the target. */
static struct model_value *random_patch(struct model *model, const struct model_value *target,
                                        size_t size) {
    if (target->kind != MODEL_OBJECT) return model_random_value(model, size);
    struct model_value *patch = model_create(model, MODEL_OBJECT);
    uint32_t count = model_below(model, model_one_in(model, 4) ? 30 : 5);
    for (uint32_t i = 0; i < count; i++) {
        struct model_item item = {model_random_name(model), model_create(model, MODEL_NULL)};
        uint32_t from_end = model_below(model, 1 + (model_one_in(model, 2) ? target->length : 4));
        if (from_end < target->length && !model_one_in(model, 3))
            item = target->items[target->length - 1 - from_end];
        item.value = model_one_in(model, 3) ? model_create(model, MODEL_NULL)
                                            : random_patch(model, item.value, size / count);
        if (model_find(patch, item.name) == patch->length)
            model_insert(model, patch, patch->length, item);
    }
    return patch;
}

static void merge(struct trial *trial, enum model_kind kind) {
    (void)kind;
    struct model *model = &trial->model;
    const struct model_value *patch =
        add_value(trial, match_count(trial) > 20
                             ? model_random_value(model, 8)
                             : random_patch(model, value_at(trial, 0), choose_size(trial)));
    keep_outermost(trial);
    for (uint32_t i = 0; i < match_count(trial); i++)
        model_merge(model, value_at(trial, i), patch);
    reply_ok(&trial->reply);
}

static void delete_values(struct trial *trial, enum model_kind kind) {
    (void)kind;
    keep_outermost(trial);
    reply_integer(&trial->reply, match_count(trial));
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_match match = model_match_at(&trial->path, i);
        uint32_t index = 0;
        while (match.parent != NULL && match.parent->items[index].value != match.value)
            index++;
        if (match.parent != NULL) model_remove(match.parent, index);
        if (match.parent == NULL || trial->root->length == 0) trial->root = NULL;
        if (trial->root == NULL) return;
    }
}

static void clear(struct trial *trial, enum model_kind kind) {
    (void)kind;
    keep_outermost(trial);
    int64_t count = 0;
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_value *value = value_at(trial, i);
        if (model_is_container(value) ? value->length == 0
                                      : value->kind != MODEL_NUMBER || value->number == 0)
            continue;
        *value = (struct model_value){value->kind};
        count++;
    }
    reply_integer(&trial->reply, count);
}

static void compute(struct trial *trial, bool multiplies) {
    struct model *model = &trial->model;
    struct model_value *operand = model_random_number(model);
    if (multiplies) operand->number = model_one_in(model, 2) ? -1 : 2;
    add_value(trial, operand);
    struct model_value *results = model_create(model, MODEL_ARRAY);
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_value *result = model_create(model, MODEL_NULL), *old = value_at(trial, i);
        double number = multiplies ? old->number * operand->number : old->number + operand->number;
        bool is_real = old->is_real || operand->is_real;
        if (old->kind == MODEL_NUMBER)
            *result =
                (struct model_value){MODEL_NUMBER, is_real || number != 0 ? number : 0, is_real};
        model_insert(model, results, i, (struct model_item){.value = result});
    }
    reply_printed(trial, results);
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->kind == MODEL_NUMBER)
            *value_at(trial, i) = *results->items[i].value;
}

static void arithmetic(struct trial *trial, enum model_kind kind) {
    (void)kind;
    compute(trial, bytes_equal(buffer_bytes(&trial->args[0]), BYTES("json.nummultby")));
}

static void toggle(struct trial *trial, enum model_kind kind) {
    reply_array(&trial->reply, match_count(trial));
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->kind == kind)
            reply_integer(&trial->reply, value_at(trial, i)->number == 0);
        else
            reply_null(&trial->reply);
    keep_distinct(trial, kind);
    for (uint32_t i = 0; i < match_count(trial); i++)
        value_at(trial, i)->number = value_at(trial, i)->number == 0;
}

static void string_append(struct trial *trial, enum model_kind kind) {
    const struct model_value *suffix =
        add_value(trial, model_random_string(&trial->model, choose_size(trial)));
    reply_lengths(trial, kind, suffix->length);
    keep_distinct(trial, kind);
    for (uint32_t i = 0; i < match_count(trial); i++)
        model_append_string(&trial->model, value_at(trial, i), suffix);
}

/* Around the indexes of the first match. */
static int64_t choose_index(struct trial *trial) {
    struct model *model = &trial->model;
    int64_t count = model_one_in(model, 3) ? 1 : (int64_t)value_at(trial, 0)->length + 1;
    int64_t index = model_below(model, count);
    return model_one_in(model, 2) ? index : -1 - index;
}

static void insert_elements(struct trial *trial, bool appends, int64_t index) {
    struct model_value *values[2];
    uint32_t count = 1 + model_below(&trial->model, COUNT_OF(values));
    for (uint32_t i = 0; i < count; i++)
        values[i] = add_random_value(trial);
    for (uint32_t i = 0; i < match_count(trial) && !appends; i++) {
        if (value_at(trial, i)->kind != MODEL_ARRAY || llabs(index) <= value_at(trial, i)->length)
            continue;
        reply_error(&trial->reply, "ERR index out of bounds");
        return;
    }
    reply_lengths(trial, MODEL_ARRAY, count);
    keep_distinct(trial, MODEL_ARRAY);
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_value *array = value_at(trial, i);
        uint32_t at = (uint32_t)(appends ? array->length : index + (index < 0 ? array->length : 0));
        for (uint32_t n = 0; n < count; n++)
            model_insert(&trial->model, array, at + n,
                         (struct model_item){.value = model_copy(&trial->model, values[n])});
    }
}

static void array_append(struct trial *trial, enum model_kind kind) {
    (void)kind;
    insert_elements(trial, true, 0);
}

static void array_insert(struct trial *trial, enum model_kind kind) {
    (void)kind;
    int64_t index = choose_index(trial);
    add_integer(trial, index);
    insert_elements(trial, false, index);
}

static uint32_t nearest_index(const struct model_value *array, int64_t index) {
    if (index < 0) index += array->length;
    return index < 0 ? 0 : index >= array->length ? array->length - 1 : (uint32_t)index;
}

static void array_pop(struct trial *trial, enum model_kind kind) {
    int64_t index = choose_index(trial);
    add_integer(trial, index);
    reply_array(&trial->reply, match_count(trial));
    for (uint32_t i = 0; i < match_count(trial); i++) {
        const struct model_value *array = value_at(trial, i);
        if (array->kind == kind && array->length > 0)
            reply_printed(trial, array->items[nearest_index(array, index)].value);
        else
            reply_null(&trial->reply);
    }
    keep_distinct(trial, kind);
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->length > 0)
            model_remove(value_at(trial, i), nearest_index(value_at(trial, i), index));
}

static uint32_t trimmed_length(const struct model_value *array, int64_t start, int64_t stop) {
    if (array->length == 0 || start >= array->length) return 0;
    uint32_t first = nearest_index(array, start), last = nearest_index(array, stop);
    return first > last ? 0 : last - first + 1;
}

static void array_trim(struct trial *trial, enum model_kind kind) {
    bool keeps_most = !model_one_in(&trial->model, 3);
    int64_t start = keeps_most ? llabs(choose_index(trial)) / 4 : choose_index(trial);
    int64_t stop = keeps_most ? -1 - llabs(choose_index(trial)) / 4 : choose_index(trial);
    add_integer(trial, start);
    add_integer(trial, stop);
    reply_array(&trial->reply, match_count(trial));
    for (uint32_t i = 0; i < match_count(trial); i++)
        if (value_at(trial, i)->kind == kind)
            reply_integer(&trial->reply, trimmed_length(value_at(trial, i), start, stop));
        else
            reply_null(&trial->reply);
    keep_distinct(trial, kind);
    for (uint32_t i = 0; i < match_count(trial); i++) {
        struct model_value *array = value_at(trial, i);
        uint32_t kept = trimmed_length(array, start, stop);
        if (kept > 0)
            memmove(array->items, array->items + nearest_index(array, start),
                    kept * sizeof(*array->items));
        array->length = kept;
    }
}

static const struct operation {
    const char *name;
    void (*run)(struct trial *trial, enum model_kind kind);
    enum model_kind kind; /* that it works on */
    bool needs_match;
} operations[] = {
    {"json.get", get, MODEL_NULL},
    {"json.strlen", length, MODEL_STRING},
    {"json.arrlen", length, MODEL_ARRAY},
    {"json.objlen", length, MODEL_OBJECT},
    {"json.set", set, MODEL_NULL},
    {"json.set", set_member, MODEL_OBJECT},
    {"json.set", set_member, MODEL_OBJECT},
    {"json.merge", merge, MODEL_OBJECT, true},
    {"json.merge", merge, MODEL_OBJECT, true},
    {"json.del", delete_values, MODEL_NULL},
    {"json.forget", delete_values, MODEL_STRING},
    {"json.clear", clear, MODEL_NUMBER},
    {"json.numincrby", arithmetic, MODEL_NUMBER},
    {"json.nummultby", arithmetic, MODEL_NUMBER},
    {"json.toggle", toggle, MODEL_BOOLEAN},
    {"json.strappend", string_append, MODEL_STRING},
    {"json.arrappend", array_append, MODEL_ARRAY},
    {"json.arrinsert", array_insert, MODEL_ARRAY, true},
    {"json.arrinsert", array_insert, MODEL_ARRAY, true},
    {"json.arrpop", array_pop, MODEL_ARRAY, true},
    {"json.arrtrim", array_trim, MODEL_ARRAY, true},
};

static void build_command(struct trial *trial) {
    struct model *model = &trial->model;
    if (trial->root == NULL || (trial->size < trial->wanted_size / 8 && model_one_in(model, 6))) {
        begin_command(trial, "json.set", BYTES("$"));
        trial->root = add_value(trial, model_random_value(model, trial->wanted_size));
        reply_ok(&trial->reply);
        return;
    }
    const struct operation *operation = &operations[model_below(model, COUNT_OF(operations))];
    model_random_path(model, trial->root, operation->kind, &trial->path);
    if (operation->needs_match && match_count(trial) == 0) operation = &operations[0];
    begin_command(trial, operation->name, buffer_bytes(&trial->path.text));
    operation->run(trial, operation->kind);
}

/* --- running ---------------------------------------------------------------------------------- */

/* Returns the counted work. The reply is in trial->actual. */
static uint64_t run(struct trial *trial, struct storages *storages, const struct bytes *args,
                    uint32_t count) {
    uint64_t before = work_done(storages);
    trial->actual.size = 0;
    storages_run(
        &(struct command_call){.command = command_lookup(trial->registry, args, count),
                               .storages = storages,
                               .args = args,
                               .count = count,
                               .reply = &(struct reply){.out = &trial->actual, .protocol = 2}});
    return work_done(storages) - before;
}

static void require(const struct trial *trial, bool holds, const char *what) {
    if (holds) return;
    struct buffer line = {0};
    for (uint32_t i = 0; i < trial->count; i++)
        buffer_append_format(&line, " %.*s",
                             (int)bytes_slice(buffer_bytes(&trial->args[i]), 0, 200).size,
                             trial->args[i].data);
    cr_assert_fail("seed %llu, step %llu: %s after%.*s\nThe last reply: %.*s",
                   (unsigned long long)trial->seed, (unsigned long long)trial->step, what,
                   (int)line.size, line.data,
                   (int)bytes_slice(buffer_bytes(&trial->actual), 0, 200).size, trial->actual.data);
}

static bool replied_as_expected(const struct trial *trial) {
    return bytes_equal(buffer_bytes(&trial->actual), buffer_bytes(&trial->expected));
}

static void check_documents(struct trial *trial) {
    trial->expected.size = 0;
    if (trial->root == NULL)
        reply_null(&trial->reply);
    else
        reply_printed(trial, trial->root);
    trial->size = trial->expected.size;
    (void)run(trial, trial->aged, (struct bytes[]){BYTES("json.get"), BYTES("k")}, 2);
    require(trial, replied_as_expected(trial), "a wrong document");
    const char *failure = shadow_follow(trial->shadow, trial->aged);
    require(trial, failure == NULL, failure);
    if (trial->root == NULL) return;
    const void *aged = item_value(keyspace_physical(trial->aged, 0, BYTES("k")));
    const void *reloaded = item_value(keyspace_physical(trial->reloaded, 0, BYTES("k")));
    require(trial, json_class.digest(aged) == json_class.digest(reloaded), "unequal digests");
    json_class.check(aged);
    trial->tree_steps += json_node_of(json_document_root(aged)) != NULL;
}

static void reload(struct trial *trial) {
    (void)run(trial, trial->reloaded, (struct bytes[]){BYTES("dump"), BYTES("k")}, 2);
    struct buffer dump = trial->actual;
    trial->actual = (struct buffer){0};
    const char *start = (const char *)memchr(dump.data, '\n', dump.size) + 1;
    struct bytes args[] = {BYTES("restore"), BYTES("k"), BYTES("0"),
                           bytes_of(start, (size_t)(dump.data + dump.size - 2 - start)),
                           BYTES("replace")};
    (void)run(trial, trial->reloaded, args, COUNT_OF(args));
    require(trial, bytes_equal(buffer_bytes(&trial->actual), BYTES("+OK\r\n")), "RESTORE fails");
    buffer_clear(&dump);
}

/* The copy replaces the document, so the following commands test it. */
static void copy_and_rename(struct trial *trial) {
    (void)run(trial, trial->aged, (struct bytes[]){BYTES("copy"), BYTES("k"), BYTES("c")}, 3);
    (void)run(trial, trial->aged, (struct bytes[]){BYTES("rename"), BYTES("c"), BYTES("k")}, 3);
}

static void read_view(struct trial *trial, size_t bytes) {
    if (!view_box_step(trial->view, bytes)) return;
    view_box_destroy(trial->view);
    trial->view = NULL;
}

static void run_step(struct trial *trial) {
    struct model *model = &trial->model;
    if (trial->view == NULL) trial->view = view_box_begin(trial->aged, false, 0);
    build_command(trial);
    struct bytes args[ARGS_MAX];
    for (uint32_t i = 0; i < trial->count; i++)
        args[i] = buffer_bytes(&trial->args[i]);
    uint64_t work = run(trial, trial->aged, args, trial->count);
    require(trial, replied_as_expected(trial), "a wrong reply");
    require(trial, run(trial, trial->reloaded, args, trial->count) == work, "unequal work");
    require(trial, replied_as_expected(trial), "a wrong reply of the reloaded document");
    check_documents(trial);
    if (trial->root != NULL && model_one_in(model, 8)) reload(trial);
    if (trial->root != NULL && model_one_in(model, 60)) copy_and_rename(trial);
    if (model_one_in(model, 2)) read_view(trial, 1 + model_below(model, 200 + trial->size / 2));
    (void)storages_free_some(trial->aged, model_below(model, 20));
}

static struct storages *create_storages(uint64_t hash_seed) {
    struct storages *storages = storages_create(hash_seed);
    storages_raise_level(storages, LEVEL_NEWEST);
    storages_set_modules(storages, MODULES_ALL);
    effects_begin(storages_effects(storages), 1, (struct effects_timing){.ping_ms = INT64_MAX},
                  NULL);
    return storages;
}

/* Returns the number of steps after which the document was a tree. */
static uint64_t run_seed(struct command_registry *registry, uint64_t seed) {
    static const size_t sizes[] = {PAGE / 8, 2 * PAGE,  4 * PAGE,  6 * PAGE,
                                   8 * PAGE, 12 * PAGE, 24 * PAGE, 90 * PAGE};
    struct trial trial = {.model = {.page_size = PAGE},
                          .wanted_size = sizes[seed % COUNT_OF(sizes)],
                          .seed = seed,
                          .registry = registry,
                          .aged = create_storages(seed),
                          .reloaded = create_storages(~seed)};
    random_init(&trial.model.random, seed);
    trial.reply = (struct reply){.out = &trial.expected, .protocol = 2};
    trial.shadow = shadow_create(registry, trial.aged);
    for (; trial.step < STEPS; trial.step++)
        run_step(&trial);
    while (trial.view != NULL)
        read_view(&trial, 1 << 20);
    shadow_destroy(trial.shadow);
    storages_destroy(trial.aged);
    storages_destroy(trial.reloaded);
    for (size_t i = 0; i < ARGS_MAX; i++)
        buffer_clear(&trial.args[i]);
    buffer_clear(&trial.expected);
    buffer_clear(&trial.actual);
    buffer_clear(&trial.text);
    model_path_clear(&trial.path);
    model_clear(&trial.model);
    return trial.tree_steps;
}

static uint64_t option(const char *name, uint64_t fallback) {
    const char *text = getenv(name);
    return text == NULL ? fallback : strtoull(text, NULL, 10);
}

Test(json_model, commands_agree_with_the_model) {
    struct command_registry *registry = command_registry_create();
    storages_register(registry);
    uint64_t first = option("JSON_FIRST_SEED", 0), count = option("JSON_SEEDS", sized(4, SEEDS));
    uint64_t tree_steps = 0;
    for (uint64_t seed = first; seed < first + count; seed++)
        tree_steps += run_seed(registry, seed);
    if (count >= SEEDS) cr_expect_gt(tree_steps, count * STEPS / 3);
    command_registry_destroy(registry);
}
