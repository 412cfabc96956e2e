/* renamed_commands.c: see renamed_commands.h. */
#include "storages/core/structures/renamed_commands.h"

#include "base/hash.h"
#include "base/sha1.h"

enum { ENTRY_SIZE = sizeof(struct renamed_command), NEW_NAME_MAX = 128 };

void renamed_commands_clear(struct renamed_commands *list) {
    buffer_clear(&list->entries);
}

uint32_t renamed_commands_count(const struct renamed_commands *list) {
    return (uint32_t)(list->entries.size / ENTRY_SIZE);
}

const struct renamed_command *renamed_commands_at(const struct renamed_commands *list,
                                                  uint32_t at) {
    CHECK(at < renamed_commands_count(list));
    return (const struct renamed_command *)(const void *)list->entries.data + at;
}

/* Zeroes the rest of the entry. Returns false if no command can have this name. */
static bool set_name(struct renamed_command *entry, struct bytes name) {
    *entry = (struct renamed_command){0};
    if (name.size == 0 || name.size >= RENAMED_NAME_SIZE || name.data[0] == '-') return false;
    for (size_t i = 0; i < name.size; i++) {
        entry->name[i] = byte_lower(name.data[i]);
        if (name.data[i] <= ' ' || name.data[i] > 'z' || name.data[i] == '=') return false;
    }
    return true;
}

/* Returns false if no command can get this name. */
static bool set_digest(struct renamed_command *entry, struct bytes new_name) {
    char lower[NEW_NAME_MAX], text[SHA1_TEXT_SIZE];
    if (new_name.size == 0 || new_name.size > sizeof(lower)) return false;
    for (size_t i = 0; i < new_name.size; i++)
        lower[i] = byte_lower(new_name.data[i]);
    sha1_text(bytes_of(lower, new_name.size), text);
    memcpy(entry->digest, text, RENAMED_DIGEST_SIZE);
    return true;
}

/* Sets `at` to the position of the entry with the key's name, or to where it belongs. */
static bool search(const struct renamed_commands *list, const struct renamed_command *key,
                   uint32_t *at) {
    uint32_t end = renamed_commands_count(list);
    for (*at = 0; *at < end;) {
        uint32_t middle = (*at + end) / 2;
        int order = memcmp(renamed_commands_at(list, middle)->name, key->name, RENAMED_NAME_SIZE);
        if (order == 0) {
            *at = middle;
            return true;
        }
        if (order < 0)
            *at = middle + 1;
        else
            end = middle;
    }
    return false;
}

const struct renamed_command *renamed_commands_find(const struct renamed_commands *list,
                                                    struct bytes original) {
    struct renamed_command key;
    uint32_t at;
    return set_name(&key, original) && search(list, &key, &at) ? renamed_commands_at(list, at)
                                                               : NULL;
}

const struct renamed_command *renamed_commands_find_new(const struct renamed_commands *list,
                                                        struct bytes new_name) {
    struct renamed_command key;
    if (!set_digest(&key, new_name)) return NULL;
    for (uint32_t i = 0; i < renamed_commands_count(list); i++)
        if (memcmp(renamed_commands_at(list, i)->digest, key.digest, RENAMED_DIGEST_SIZE) == 0)
            return renamed_commands_at(list, i);
    return NULL;
}

int64_t renamed_commands_hash(const struct renamed_commands *list) {
    if (list->entries.size == 0) return 0;
    return (int64_t)(hash_bytes(buffer_bytes(&list->entries), 0) >> 1) | 1;
}

/* --- changes ---------------------------------------------------------------------------------- */

static void erase(struct renamed_commands *list, const struct renamed_command *key) {
    uint32_t at;
    if (!search(list, key, &at)) return;
    char *place = list->entries.data + (size_t)at * ENTRY_SIZE;
    list->entries.size -= ENTRY_SIZE;
    memmove(place, place + ENTRY_SIZE, list->entries.size - (size_t)at * ENTRY_SIZE);
}

/* Returns false if the list is full. */
static bool store(struct renamed_commands *list, const struct renamed_command *entry) {
    uint32_t at;
    erase(list, entry);
    if (renamed_commands_count(list) == RENAMED_COMMANDS_MAX) return false;
    (void)search(list, entry, &at);
    (void)buffer_reserve(&list->entries, ENTRY_SIZE);
    char *place = list->entries.data + (size_t)at * ENTRY_SIZE;
    memmove(place + ENTRY_SIZE, place, list->entries.size - (size_t)at * ENTRY_SIZE);
    memcpy(place, entry, ENTRY_SIZE);
    list->entries.size += ENTRY_SIZE;
    return true;
}

void renamed_commands_rename(struct renamed_commands *list, struct bytes old,
                             struct bytes new_name) {
    const struct renamed_command *earlier = renamed_commands_find_new(list, old);
    struct renamed_command entry;
    if (!set_name(&entry, earlier == NULL ? old : bytes_of_text(earlier->name))) return;
    (void)set_digest(&entry, new_name);
    if (bytes_equal_ignoring_case(new_name, bytes_of_text(entry.name)))
        erase(list, &entry);
    else
        (void)store(list, &entry);
}

void renamed_command_print(const struct renamed_command *entry, struct buffer *text) {
    buffer_append_format(text, "%s%s%s%.*s", text->size > 0 ? " " : "", entry->name,
                         entry->digest[0] != '\0' ? "=" : "", RENAMED_DIGEST_SIZE, entry->digest);
}

void renamed_command_print_removal(const struct renamed_command *entry, struct buffer *text) {
    buffer_append_format(text, "%s-%s", text->size > 0 ? " " : "", entry->name);
}

/* Takes the bytes before the separator, or all of them, off `rest`. */
static struct bytes take_until(struct bytes *rest, char separator) {
    const char *end = rest->size == 0 ? NULL : memchr(rest->data, separator, rest->size);
    struct bytes part = bytes_slice(*rest, 0, end == NULL ? SIZE_MAX : (size_t)(end - rest->data));
    *rest = bytes_slice(*rest, part.size + (end != NULL), SIZE_MAX);
    return part;
}

static bool apply_word(struct renamed_commands *list, struct bytes word) {
    struct renamed_command entry;
    if (word.size > 0 && word.data[0] == '-') {
        if (!set_name(&entry, bytes_slice(word, 1, SIZE_MAX))) return false;
        erase(list, &entry);
        return true;
    }
    if (!set_name(&entry, take_until(&word, '='))) return false;
    if (word.size != 0 && word.size != RENAMED_DIGEST_SIZE) return false;
    if (word.size > 0) memcpy(entry.digest, word.data, word.size);
    return store(list, &entry);
}

bool renamed_commands_change(const struct renamed_commands *list, struct bytes text,
                             struct renamed_commands *changed) {
    if (text.size > 0) buffer_append_bytes(&changed->entries, buffer_bytes(&list->entries));
    for (uint32_t count = 0; text.size > 0; count++)
        if (count == RENAMED_COMMANDS_MAX || !apply_word(changed, take_until(&text, ' ')))
            return false;
    return true;
}

bool renamed_commands_load(struct renamed_commands *list, struct bytes entries) {
    if (entries.size % ENTRY_SIZE != 0 || entries.size / ENTRY_SIZE > RENAMED_COMMANDS_MAX)
        return false;
    for (size_t at = 0; at < entries.size; at += ENTRY_SIZE) {
        const char *name = entries.data + at;
        if (name[RENAMED_NAME_SIZE - 1] != '\0') return false;
        if (at > 0 && memcmp(name - ENTRY_SIZE, name, RENAMED_NAME_SIZE) >= 0) return false;
    }
    list->entries.size = 0;
    buffer_append_bytes(&list->entries, entries);
    return true;
}
