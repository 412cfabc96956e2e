/* known_scripts.c: scripts of the state: see scripts.h. */
#include "base/hash.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/scripts/scripts.h"

const struct scripts *storages_scripts(const struct storages *storages) {
    return &storages->scripts;
}

const struct script *storages_find_script(const struct storages *storages, struct bytes name) {
    return scripts_find(&storages->scripts, name);
}

bool storages_load_script(struct storages *storages, struct bytes text, bool is_evictable) {
    char name[SHA1_TEXT_SIZE];
    sha1_text(text, name);
    return scripts_add(&storages->scripts, name, text, is_evictable, storages->hash_seed) != NULL;
}

const struct script *storages_add_script(struct storages *storages,
                                         const char name[static SHA1_TEXT_SIZE], struct bytes text,
                                         bool is_evictable) {
    const struct script *script =
        scripts_add(&storages->scripts, name, text, is_evictable, storages->hash_seed);
    if (script != NULL)
        storages_mix_digest(storages, hash_bytes(bytes_of(name, SHA1_TEXT_SIZE), is_evictable));
    return script;
}

void storages_touch_script(struct storages *storages, const struct script *script) {
    scripts_touch(&storages->scripts, script);
}

void storages_keep_script(struct storages *storages, const struct script *script) {
    scripts_make_permanent(&storages->scripts, script);
    storages_mix_digest(storages, hash_bytes(bytes_of(script->name, SHA1_TEXT_SIZE), 0));
}

bool storages_evict_script(struct storages *storages, char name[static SHA1_TEXT_SIZE]) {
    if (!scripts_evict(&storages->scripts, name)) return false;
    storages->statistics.evicted_scripts++;
    storages_mix_digest(storages, hash_bytes(bytes_of(name, SHA1_TEXT_SIZE), 0));
    return true;
}

void storages_flush_scripts(struct storages *storages) {
    storages_mix_digest(storages, scripts_count(&storages->scripts));
    scripts_clear(&storages->scripts);
}

void storages_note_run(struct storages *storages, const struct script *script, struct habit habit) {
    storages->scripts.recent = script;
    ((struct script *)script)->habit = habit; /* lent as one that is const */
}

void storages_note_script_read(struct storages *storages, const struct script *script) {
    if (scripts_is_aging(&storages->scripts, script))
        ((struct script *)script)->has_unlogged_use = storages->scripts.has_unlogged_uses = true;
}

void storages_take_script_uses(struct storages *storages, struct buffer *names) {
    struct scripts *scripts = &storages->scripts;
    for (struct script *script = scripts->oldest; script != NULL; script = script->newer) {
        if (!script->has_unlogged_use) continue;
        buffer_append(names, script->name, sizeof(script->name));
        script->has_unlogged_use = false;
        script->used_at = scripts->additions;
    }
    scripts->has_unlogged_uses = false;
}

struct script_watch *storages_script_watch(struct storages *storages) {
    return &storages->script_watch;
}

void *storages_region(const struct storages *storages) {
    return storages->region;
}

void storages_lend_region(struct storages *storages, void *region) {
    storages->region = region;
}

void *storages_engine(const struct storages *storages) {
    return storages->engine;
}

void storages_set_engine(struct storages *storages, void *engine, void (*destroy)(void *engine)) {
    if (storages->engine != NULL) storages->destroy_engine(storages->engine);
    storages->engine = engine;
    storages->destroy_engine = destroy;
}
