/* known_libraries.c: libraries of the state: see libraries.h. */
#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/libraries.h"

const struct libraries *storages_libraries(const struct storages *storages) {
    return &storages->libraries;
}

void storages_put_library(struct storages *storages, struct bytes name, struct bytes text) {
    libraries_put(&storages->libraries, name, text);
    storages_mix_digest(storages, hash_bytes(text, 0));
}

bool storages_remove_library(struct storages *storages, struct bytes name) {
    if (!libraries_remove(&storages->libraries, name)) return false;
    storages_mix_digest(storages, hash_bytes(name, 1));
    return true;
}

void storages_flush_libraries(struct storages *storages) {
    storages_mix_digest(storages, libraries_count(&storages->libraries));
    libraries_clear(&storages->libraries);
}

bool storages_load_library(struct storages *storages, struct bytes text) {
    struct buffer name = {0}, complaint = {0};
    bool good = library_read_name(text, &name, &complaint) &&
                libraries_find(&storages->libraries, buffer_bytes(&name)) == NULL;
    if (good) libraries_put(&storages->libraries, buffer_bytes(&name), text);
    buffer_clear(&name);
    buffer_clear(&complaint);
    return good;
}
