/* scripts.c: see scripts.h. */
#include "storages/core/scripts/scripts.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"

static struct bytes name_of(const void *entry) {
    const struct script *script = entry;
    return bytes_of(script->name, sizeof(script->name));
}

static void clear_table(struct table *table) {
    if (table == NULL) return;
    uint64_t all = UINT64_MAX;
    (void)table_release_some(table, &all);
    table_destroy(table);
}

static bool has_word(struct bytes text, const char *word) {
    return text.size > 0 && memmem(text.data, text.size, word, strlen(word)) != NULL;
}

bool script_names_usage(struct bytes text) {
    static const char *const words[] = {"IDLETIME", "idletime", "FREQ'",
                                        "freq'",    "FREQ\"",   "freq\""};
    if (!has_word(text, "OBJECT") && !has_word(text, "object")) return false;
    for (size_t i = 0; i < COUNT_OF(words); i++)
        if (has_word(text, words[i])) return true;
    return false;
}

void scripts_clear(struct scripts *scripts) {
    clear_table(scripts->permanent);
    clear_table(scripts->evictable);
    *scripts = (struct scripts){0};
}

static uint32_t count_of(const struct table *table) {
    return table == NULL ? 0 : table_size(table);
}

uint32_t scripts_count(const struct scripts *scripts) {
    return count_of(scripts->permanent) + count_of(scripts->evictable);
}

const struct script *scripts_next(const struct scripts *scripts, uint32_t position,
                                  const struct script *previous) {
    uint32_t permanent = count_of(scripts->permanent);
    if (position < permanent) return table_at(scripts->permanent, position);
    return position == permanent ? scripts->oldest : previous->newer;
}

uint64_t scripts_digest(const struct scripts *scripts, uint64_t chain) {
    const struct script *script = NULL;
    for (uint32_t i = 0; (script = scripts_next(scripts, i, script)) != NULL; i++)
        chain = hash_chain(chain, hash_bytes(name_of(script), script->is_evictable));
    return chain;
}

static struct script *find_in(const struct table *table, struct bytes name) {
    return table == NULL ? NULL : table_get(table, name);
}

const struct script *scripts_find(const struct scripts *scripts, struct bytes name) {
    if (scripts->recent != NULL && bytes_equal(name, name_of(scripts->recent)))
        return scripts->recent;
    const struct script *script = find_in(scripts->permanent, name);
    return script != NULL ? script : find_in(scripts->evictable, name);
}

static void link_newest(struct scripts *scripts, struct script *script) {
    script->used_at = scripts->additions;
    script->has_unlogged_use = false;
    script->newer = NULL;
    script->older = scripts->newest;
    *(scripts->newest == NULL ? &scripts->oldest : &scripts->newest->newer) = script;
    scripts->newest = script;
}

static void unlink_script(struct scripts *scripts, struct script *script) {
    *(script->newer == NULL ? &scripts->newest : &script->newer->older) = script->older;
    *(script->older == NULL ? &scripts->oldest : &script->older->newer) = script->newer;
}

static void insert(struct scripts *scripts, struct script *script, uint64_t hash_seed) {
    struct table **table = script->is_evictable ? &scripts->evictable : &scripts->permanent;
    if (*table == NULL) *table = table_create(name_of, hash_seed);
    (void)table_add(*table, script);
    scripts->additions += script->is_evictable;
    if (script->is_evictable) link_newest(scripts, script);
}

static struct script *take_evictable(struct scripts *scripts, const struct script *script) {
    struct script *taken =
        table_remove(scripts->evictable, table_find(scripts->evictable, name_of(script)));
    unlink_script(scripts, taken);
    return taken;
}

const struct script *scripts_add(struct scripts *scripts, const char name[static SHA1_TEXT_SIZE],
                                 struct bytes text, bool is_evictable, uint64_t hash_seed) {
    if (scripts_find(scripts, bytes_of(name, SHA1_TEXT_SIZE)) != NULL) return NULL;
    struct script *script = memory_allocate(sizeof(*script) + text.size);
    *script = (struct script){
        .is_evictable = is_evictable, .names_usage = script_names_usage(text), .size = text.size};
    scripts->may_name_usage |= script->names_usage;
    memcpy(script->name, name, sizeof(script->name));
    if (text.size > 0) memcpy(script->text, text.data, text.size);
    insert(scripts, script, hash_seed);
    scripts->size += text.size;
    return script;
}

void scripts_touch(struct scripts *scripts, const struct script *script) {
    if (!script->is_evictable) return;
    struct script *own = script->newer == NULL ? scripts->newest : script->newer->older;
    unlink_script(scripts, own);
    link_newest(scripts, own);
}

void scripts_make_permanent(struct scripts *scripts, const struct script *script) {
    struct script *taken = take_evictable(scripts, script);
    taken->is_evictable = false;
    insert(scripts, taken, table_seed(scripts->evictable));
}

bool scripts_evict(struct scripts *scripts, char name[static SHA1_TEXT_SIZE]) {
    if (count_of(scripts->evictable) <= SCRIPTS_EVICTABLE_MAX) return false;
    struct script *script = take_evictable(scripts, scripts->oldest);
    memcpy(name, script->name, sizeof(script->name));
    if (scripts->recent == script) scripts->recent = NULL;
    scripts->size -= script->size;
    memory_release(script);
    return true;
}
