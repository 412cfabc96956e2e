/* groups.c: see groups.h. */
#include "storages/search/aggregate/groups.h"

#include "base/table.h"
#include "storages/core/keyspace/state.h"

enum {
    COST_OF_LOOKUP = 20,
    COST_OF_REDUCER = 4,
    MEMORY_OF_TABLE = 512,
    MEMORY_OF_TABLE_ENTRY = 24,
};

struct group_state {
    struct bytes key; /* the encoded values, which follow the states */
    struct reducer_state states[];
};

struct key_items {
    const struct expression_value *items;
    size_t count, current;
};

static struct bytes key_of_group(const void *entry) {
    return ((const struct group_state *)entry)->key;
}

/* --- adding ----------------------------------------------------------------------------------- */

static bool begin(struct groups *groups) {
    struct evaluation *evaluation = groups->reduction.evaluation;
    groups->keys = evaluation_allocate(evaluation, groups->step->key_count, sizeof(*groups->keys));
    if (groups->keys == NULL || !guard_reserve(evaluation->guard, MEMORY_OF_TABLE) ||
        !evaluation_reserve(evaluation, &groups->encoded, 1)) /* An empty key has an address too. */
        return false;
    groups->table = table_create(key_of_group, evaluation->call->storages->hash_seed);
    return true;
}

/* The group of the keys' current items. NULL if the guard has stopped. */
static struct group_state *open_group(struct groups *groups) {
    struct evaluation *evaluation = groups->reduction.evaluation;
    groups->encoded.size = 0;
    for (uint32_t i = 0; i < groups->step->key_count; i++) {
        const struct key_items *key = &groups->keys[i];
        if (!value_encode(evaluation, &key->items[key->current], &groups->encoded)) return NULL;
    }
    if (!guard_spend(evaluation->guard, COST_OF_LOOKUP)) return NULL;
    struct bytes key = buffer_bytes(&groups->encoded);
    uint64_t hash = table_hash(groups->table, key);
    uint32_t position = table_find_hashed(groups->table, key, hash);
    if (position != TABLE_NONE) return table_at(groups->table, position);

    size_t states_size = groups->step->group.reducer_count * sizeof(struct reducer_state);
    struct group_state *group =
        evaluation_allocate(evaluation, 1, sizeof(*group) + states_size + key.size);
    if (group == NULL || !guard_reserve(evaluation->guard, MEMORY_OF_TABLE_ENTRY)) return NULL;
    memset(group->states, 0, states_size);
    group->key =
        bytes_of(memcpy((char *)group->states + states_size, key.data, key.size), key.size);
    (void)table_add_hashed(groups->table, group, hash);
    return group;
}

/* Returns false after the last combination. */
static bool advance_keys(struct groups *groups) {
    for (uint32_t i = 0; i < groups->step->key_count; i++) {
        if (++groups->keys[i].current < groups->keys[i].count) return true;
        groups->keys[i].current = 0;
    }
    return false;
}

void groups_add(struct groups *groups, struct row *row) {
    static const struct expression_value null = {.kind = EXPRESSION_NULL};
    const struct step *step = groups->step;
    struct reduction *reduction = &groups->reduction;
    if (groups->table == NULL && !begin(groups)) return;
    for (uint32_t i = 0; i < step->key_count; i++) {
        struct expression_value items =
            value_items(row_value(reduction->reader, row, step->keys[i].column));
        if (items.list.count == 0) items = value_list(&null, 1);
        groups->keys[i] = (struct key_items){items.list.items, items.list.count, 0};
    }
    do {
        struct group_state *group = open_group(groups);
        if (group == NULL) return;
        struct reducer_state *state = group->states;
        for (const struct reducer *reducer = step->group.reducers;
             reducer != NULL && guard_spend(reduction->evaluation->guard, COST_OF_REDUCER);
             reducer = reducer->next)
            reducer_add(reducer, reduction, state++, row);
    } while (advance_keys(groups));
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Without keys there is only one group, which is not sorted. */
static struct expression_value lead_of_group(const struct sorter *sorter, const void *item) {
    (void)sorter;
    struct bytes key = key_of_group(item);
    return value_decode(&key);
}

static int compare_groups(const struct sorter *sorter, const void *a, const void *b) {
    struct bytes rest_a = key_of_group(a), rest_b = key_of_group(b);
    int order = 0;
    while (order == 0 && rest_a.size > 0) {
        struct expression_value one = value_decode(&rest_a), other = value_decode(&rest_b);
        order = value_compare(sorter->evaluation->guard, &one, &other, false);
    }
    return order;
}

size_t groups_finish(struct groups *groups) {
    struct evaluation *evaluation = groups->reduction.evaluation;
    if (groups->table == NULL) return 0;
    uint32_t count = table_size(groups->table);
    groups->sorted = evaluation_allocate(evaluation, count, sizeof(*groups->sorted));
    if (groups->sorted == NULL || !guard_spend(evaluation->guard, 2 * (uint64_t)count)) return 0;
    for (uint32_t i = 0; i < count; i++)
        groups->sorted[i].item = table_at(groups->table, i);
    struct sorter sorter = {
        .evaluation = evaluation, .lead = lead_of_group, .compare = compare_groups};
    sort_entries(&sorter, groups->sorted, count);
    return count;
}

void groups_read(struct groups *groups, size_t position, struct expression_value *values) {
    struct group_state *group = groups->sorted[position].item;
    for (struct bytes rest = group->key; rest.size > 0;)
        *values++ = value_decode(&rest);
    struct reducer_state *state = group->states;
    for (const struct reducer *reducer = groups->step->group.reducers; reducer != NULL;
         reducer = reducer->next)
        *values++ = reducer_finish(reducer, &groups->reduction, state++);
}

void groups_clear(struct groups *groups) {
    uint32_t count = groups->table == NULL ? 0 : table_size(groups->table), position = 0;
    for (const struct reducer *reducer = count == 0 ? NULL : groups->step->group.reducers;
         reducer != NULL; reducer = reducer->next, position++) {
        for (uint32_t i = 0; i < count && reducer_owns_memory(reducer); i++) {
            struct group_state *group = table_at(groups->table, i);
            reducer_clear(reducer, &groups->reduction, &group->states[position]);
        }
    }
    table_destroy(groups->table);
    groups->table = NULL;
    buffer_clear(&groups->encoded);
    reduction_clear(&groups->reduction);
}
