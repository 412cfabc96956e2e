/* libraries.c: see libraries.h. */
#include "storages/core/scripts/libraries.h"

#include "base/hash.h"
#include "base/memory.h"
#include "base/table.h"
#include "resp/request.h"

/* --- the first line -----------------------------------------------------------------------------
 */

static bool complain(struct buffer *complaint, const char *text) {
    buffer_append_bytes(complaint, bytes_of_text(text));
    return false;
}

static bool is_name(struct bytes name) {
    for (size_t i = 0; i < name.size; i++) {
        char c = byte_lower(name.data[i]);
        if (c != '_' && !(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9')) return false;
    }
    return name.size > 0;
}

/* The words behind the engine's. */
static bool read_words(const struct request_parser *words, struct buffer *name,
                       struct buffer *complaint) {
    struct bytes key = BYTES("name="), value = {0};
    for (uint32_t i = 1; i < words->count; i++) {
        struct bytes word = words->args[i];
        if (!bytes_equal_ignoring_case(bytes_slice(word, 0, key.size), key)) {
            buffer_append_format(complaint, "Invalid metadata value given: %.*s", (int)word.size,
                                 word.data);
            return false;
        }
        if (value.data != NULL)
            return complain(complaint,
                            "Invalid metadata value, name argument was given multiple times");
        value = bytes_slice(word, key.size, word.size);
    }
    if (value.data == NULL) return complain(complaint, "Library name was not given");
    if (!is_name(value))
        return complain(complaint, "Library names can only contain letters, numbers, or "
                                   "underscores(_) and must be at least one character long");
    struct bytes engine = bytes_slice(words->args[0], 2, words->args[0].size);
    if (!bytes_equal_ignoring_case(engine, BYTES("lua"))) {
        buffer_append_format(complaint, "Engine '%.*s' not found", (int)engine.size, engine.data);
        return false;
    }
    buffer_append_bytes(name, value);
    return true;
}

/* The line is split as one that a client types. */
bool library_read_name(struct bytes text, struct buffer *name, struct buffer *complaint) {
    if (text.size < 2 || memcmp(text.data, "#!", 2) != 0)
        return complain(complaint, "Missing library metadata");
    const char *end = memchr(text.data, '\n', text.size);
    size_t size = end == NULL ? 0 : (size_t)(end - text.data) + 1;
    struct request_limits limits = {.bulk_max = REQUEST_LINE_MAX, .args_max = REQUEST_ARGS_MAX};
    struct request_parser words = {0};
    bool good = size > 0 && memchr(text.data, 0, size) == NULL &&
                request_parse(&words, &limits, text.data, size) == REQUEST_DONE;
    good = good ? read_words(&words, name, complaint)
                : complain(complaint, "Invalid library metadata");
    request_clear(&words);
    return good;
}

/* --- the list -----------------------------------------------------------------------------------
 */

static struct library **places(const struct libraries *libraries) {
    return (struct library **)(void *)libraries->list.data;
}

uint32_t libraries_count(const struct libraries *libraries) {
    return (uint32_t)(libraries->list.size / sizeof(struct library *));
}

const struct library *libraries_at(const struct libraries *libraries, uint32_t position) {
    CHECK(position < libraries_count(libraries));
    return places(libraries)[position];
}

static struct bytes key_of(const void *entry) {
    return library_name(entry);
}

static uint32_t position_of(const struct libraries *libraries, const struct library *library) {
    uint32_t at = 0;
    while (libraries_at(libraries, at) != library)
        at++;
    return at;
}

const struct library *libraries_find(const struct libraries *libraries, struct bytes name) {
    return libraries->by_name == NULL ? NULL : table_get(libraries->by_name, name);
}

void libraries_clear(struct libraries *libraries) {
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        memory_release(places(libraries)[i]);
    buffer_clear(&libraries->list);
    table_destroy(libraries->by_name);
    libraries->by_name = NULL;
    libraries->size = 0;
    libraries->changes++;
}

uint64_t libraries_digest(const struct libraries *libraries, uint64_t chain) {
    for (uint32_t i = 0; i < libraries_count(libraries); i++)
        chain = hash_chain(chain, hash_bytes(library_text(libraries_at(libraries, i)), 0));
    return chain;
}

void libraries_put(struct libraries *libraries, struct bytes name, struct bytes text) {
    struct library *library = memory_allocate(sizeof(*library) + name.size + text.size);
    library->size = text.size;
    library->name_size = (uint32_t)name.size;
    memcpy(library->name_and_text, name.data, name.size);
    memcpy(library->name_and_text + name.size, text.data, text.size);
    if (libraries->by_name == NULL) libraries->by_name = table_create(key_of, 0);
    uint32_t found = table_find(libraries->by_name, name);
    if (found != TABLE_NONE) {
        struct library *old = table_replace(libraries->by_name, found, library);
        places(libraries)[position_of(libraries, old)] = library;
        libraries->size -= old->size;
        memory_release(old);
    } else {
        (void)table_add(libraries->by_name, library);
        buffer_append(&libraries->list, &library, sizeof(library));
    }
    libraries->size += text.size;
    libraries->changes++;
}

bool libraries_remove(struct libraries *libraries, struct bytes name) {
    const struct library *library = libraries_find(libraries, name);
    if (library == NULL) return false;
    uint32_t at = position_of(libraries, library), count = libraries_count(libraries);
    (void)table_remove(libraries->by_name, table_find(libraries->by_name, name));
    struct library **place = &places(libraries)[at];
    libraries->size -= (*place)->size;
    libraries->changes++;
    memory_release(*place);
    memmove(place, place + 1, (count - at - 1) * sizeof(*place));
    libraries->list.size -= sizeof(*place);
    return true;
}
