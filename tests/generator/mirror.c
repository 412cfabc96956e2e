/* mirror.c: see mirror.h. */
#include "tests/generator/mirror.h"

#include <stdio.h>

#include "base/memory.h"
#include "storages/core/keyspace/key_change.h"
#include "storages/core/keyspace/state.h"

enum { FAILURE_SIZE = 200, SHOWN_KEY_MAX = 60 };

struct mirrored_key {
    uint64_t digest;
    bool is_stale;
    size_t size;
    char name[];
};

struct mirrored_database {
    struct table *keys; /* of struct mirrored_key; NULL until the first one */
    bool is_stale;
};

struct mirror {
    struct key_observer observer; /* first, so that its address is the mirror's */
    struct mirrored_database databases[STORAGES_DATABASES_MAX];
    char failure[FAILURE_SIZE];
};

static struct bytes name_of(const void *entry) {
    const struct mirrored_key *key = entry;
    return bytes_of(key->name, key->size);
}

static void mark_key(struct mirrored_database *database, struct bytes name) {
    if (database->keys == NULL) database->keys = table_create(name_of, 0);
    struct mirrored_key *key = table_get(database->keys, name);
    if (key == NULL) {
        key = memory_allocate_zeroed(sizeof(*key) + name.size);
        key->size = name.size;
        if (name.size > 0) memcpy(key->name, name.data, name.size);
        (void)table_add(database->keys, key);
    }
    key->is_stale = true;
}

static void clear_database(struct mirrored_database *database) {
    for (uint32_t i = 0; database->keys != NULL && i < table_size(database->keys); i++)
        memory_release(table_at(database->keys, i));
    table_destroy(database->keys);
    *database = (struct mirrored_database){0};
}

static void on_key_changed(struct key_observer *observer, uint8_t db, struct bytes key) {
    mark_key(&((struct mirror *)observer)->databases[db], key);
}

static void on_database_changed(struct key_observer *observer, uint8_t db) {
    ((struct mirror *)observer)->databases[db].is_stale = true;
}

struct mirror *mirror_create(void) {
    struct mirror *mirror = memory_allocate_zeroed(sizeof(*mirror));
    mirror->observer = (struct key_observer){on_key_changed, on_database_changed};
    return mirror;
}

void mirror_destroy(struct mirror *mirror) {
    for (unsigned db = 0; db < STORAGES_DATABASES_MAX; db++)
        clear_database(&mirror->databases[db]);
    memory_release(mirror);
}

void mirror_attach(struct mirror *mirror, struct storages *storages) {
    keyspace_observe(storages, &mirror->observer);
    for (unsigned db = 0; db < STORAGES_DATABASES_MAX; db++)
        mirror->databases[db].is_stale = true;
}

static void mark_all_keys(struct mirrored_database *database, const struct table *items) {
    clear_database(database);
    for (uint32_t i = 0; i < table_size(items); i++)
        mark_key(database, item_key(table_at(items, i)));
}

/* Returns how the key differs from the keyspace, or NULL. Removes it if its deletion was announced.
 */
static const char *compare_key(struct table *keys, uint32_t position,
                               const struct storages *storages, uint8_t db) {
    struct mirrored_key *key = table_at(keys, position);
    const struct item *item = keyspace_physical(storages, db, name_of(key));
    if (item == NULL) {
        if (!key->is_stale) return "deleted";
        memory_release(table_remove(keys, position));
        return NULL;
    }
    uint64_t digest = keyspace_item_digest(storages, item);
    if (key->is_stale) key->digest = digest;
    key->is_stale = false;
    return key->digest == digest ? NULL : "changed";
}

static const char *describe(struct mirror *mirror, uint8_t db, struct bytes key, const char *how) {
    (void)snprintf(mirror->failure, sizeof(mirror->failure),
                   "the key \"%.*s\" of database %u was %s without an announcement",
                   (int)bytes_slice(key, 0, SHOWN_KEY_MAX).size, key.data, db, how);
    return mirror->failure;
}

static const char *compare_database(struct mirror *mirror, const struct storages *storages,
                                    uint8_t db) {
    struct mirrored_database *database = &mirror->databases[db];
    const struct table *items = storages->databases[db].table;
    if (database->is_stale) mark_all_keys(database, items);
    struct table *keys = database->keys;
    for (uint32_t i = keys == NULL ? 0 : table_size(keys); i-- > 0;) {
        const char *how = compare_key(keys, i, storages, db);
        if (how != NULL) return describe(mirror, db, name_of(table_at(keys, i)), how);
    }
    for (uint32_t i = 0; i < table_size(items); i++) {
        struct bytes name = item_key(table_at(items, i));
        if (keys == NULL || table_get(keys, name) == NULL)
            return describe(mirror, db, name, "created");
    }
    return NULL;
}

const char *mirror_compare(struct mirror *mirror, const struct storages *storages) {
    const char *failure = NULL;
    for (unsigned db = 0; db < storages_database_count(storages) && failure == NULL; db++)
        failure = compare_database(mirror, storages, (uint8_t)db);
    return failure;
}
