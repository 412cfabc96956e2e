/* functions.c: see functions.h. */
#include "src/lua/functions.h"

#include "base/memory.h"
#include "base/table.h"

static struct bytes key_of(const void *entry) {
    const struct function *function = entry;
    return function->key;
}

static struct bytes library_of(const void *entry) {
    const struct function *function = entry;
    return function->library;
}

void functions_clear(struct functions *functions) {
    if (functions->table == NULL) return;
    for (uint32_t i = 0; i < table_size(functions->table); i++)
        memory_release(table_at(functions->table, i));
    table_destroy(functions->table);
    table_destroy(functions->by_library);
    *functions = (struct functions){0};
}

uint32_t functions_count(const struct functions *functions) {
    return functions->table == NULL ? 0 : table_size(functions->table);
}

const struct function *functions_first_of(const struct functions *functions, struct bytes library) {
    return functions->table == NULL ? NULL : table_get(functions->by_library, library);
}

bool functions_need_valkey(const struct functions *functions, const struct libraries *libraries) {
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        const struct function *first =
            functions_first_of(functions, library_name(libraries_at(libraries, i)));
        if (first != NULL && first->needs_valkey) return true;
    }
    return false;
}

const struct function *functions_find(const struct functions *functions, struct bytes name) {
    enum { SHORT_NAME = 256 };
    if (functions->recent != NULL && bytes_equal(name, functions->recent->name))
        return functions->recent;
    if (functions->table == NULL) return NULL;
    char on_stack[SHORT_NAME];
    char *lower = name.size <= SHORT_NAME ? on_stack : memory_allocate(name.size);
    for (size_t i = 0; i < name.size; i++)
        lower[i] = byte_lower(name.data[i]);
    const struct function *function = table_get(functions->table, bytes_of(lower, name.size));
    if (lower != on_stack) memory_release(lower);
    return function;
}

/* --- loading ------------------------------------------------------------------------------------
 */

/* The first line is for the server; its end stays, so that lines are counted rightly. No script has
 * such a name. */
static struct engine_program program_of(struct bytes text, const char *digest) {
    const char *end = text.size == 0 ? NULL : memchr(text.data, '\n', text.size);
    return (struct engine_program){
        .name = bytes_of(digest, SHA1_TEXT_SIZE),
        .text = bytes_slice(text, end == NULL ? text.size : (size_t)(end - text.data), SIZE_MAX),
        .is_library = true,
    };
}

struct engine_program functions_program(struct bytes text, char digest[SHA1_TEXT_SIZE]) {
    sha1_text(text, digest);
    digest[0] = 'L';
    return program_of(text, digest);
}

struct engine_program functions_program_of(const struct function *function, struct bytes text) {
    return program_of(text, function->program);
}

struct gatherer {
    struct engine_listener listener;
    struct bytes library;
    const char *program; /* SHA1_TEXT_SIZE bytes */
    struct buffer *found;
};

static struct bytes put(char **at, struct bytes text) {
    char *start = *at;
    if (text.size > 0) memcpy(start, text.data, text.size);
    *at += text.size;
    return bytes_of(start, text.size);
}

static void hear(struct engine_listener *listener, struct bytes name,
                 const struct bytes *description, uint32_t flags) {
    struct gatherer *gatherer = (struct gatherer *)(void *)listener;
    struct bytes about = description == NULL ? (struct bytes){0} : *description;
    struct function *function =
        memory_allocate(sizeof(*function) + gatherer->library.size + 2 * name.size + about.size);
    char *at = function->texts;
    *function = (struct function){.flags = flags};
    memcpy(function->program, gatherer->program, sizeof(function->program));
    function->library = put(&at, gatherer->library);
    function->name = put(&at, name);
    function->key = put(&at, name);
    if (description != NULL) function->description = put(&at, about);
    for (size_t i = 0; i < name.size; i++)
        function->texts[gatherer->library.size + name.size + i] = byte_lower(name.data[i]);
    buffer_append(gatherer->found, &function, sizeof(function));
}

static struct function **places(const struct buffer *found) {
    return (struct function **)(void *)found->data;
}

bool functions_load(struct engine *engine, struct engine_room room, struct bytes library,
                    struct bytes text, struct buffer *found, struct reply *reply) {
    char digest[SHA1_TEXT_SIZE];
    struct engine_program program = functions_program(text, digest);
    struct gatherer gatherer = {{.hear = hear}, library, digest, found};
    if (!engine_load(engine, &program, room, &gatherer.listener, reply)) {
        functions_release(found);
        return false;
    }
    for (size_t i = 0; i < found->size / sizeof(struct function *); i++) {
        places(found)[i]->needs_valkey = gatherer.listener.uses_server;
        places(found)[i]->heap_bytes = gatherer.listener.heap_bytes;
    }
    return true;
}

void functions_release(struct buffer *found) {
    for (size_t i = 0; i < found->size / sizeof(struct function *); i++)
        memory_release(places(found)[i]);
    buffer_clear(found);
}

static bool is_free(const struct functions *functions, struct bytes library,
                    const struct buffer *found, struct reply *reply) {
    struct function **places = (struct function **)(void *)found->data;
    for (size_t i = 0; i < found->size / sizeof(*places); i++) {
        const struct function *other = functions_find(functions, places[i]->name);
        if (other == NULL || bytes_equal(other->library, library)) continue;
        reply_error_format(reply, "ERR Function %.*s already exists", (int)places[i]->name.size,
                           places[i]->name.data);
        return false;
    }
    return true;
}

bool functions_admit(struct engine *engine, struct engine_room room,
                     const struct functions *functions, struct bytes name, struct bytes text,
                     struct buffer *found, struct reply *reply) {
    if (!functions_load(engine, room, name, text, found, reply)) return false;
    if (found->size == 0) reply_error(reply, "ERR No functions registered");
    if (found->size > 0 && is_free(functions, name, found, reply)) return true;
    functions_release(found);
    return false;
}

/* Three quarters of the usable memory, which is what FUNCTION LOAD gets on an empty node. */
struct engine_room functions_room(const struct memory_limit *limit) {
    const uint64_t reserve = 32 << 20, all = limit->process_bytes;
    if (all == 0) return (struct engine_room){0};
    return (struct engine_room){(all > 2 * reserve ? all - reserve : all / 2) / 4 * 3, limit};
}

/* --- changes ------------------------------------------------------------------------------------
 */

void functions_remove(struct functions *functions, struct bytes library) {
    if (functions_first_of(functions, library) == NULL) return;
    struct function *next =
        table_remove(functions->by_library, table_find(functions->by_library, library));
    while (next != NULL) {
        struct function *function = next;
        next = function->next;
        uint64_t hash = table_hash(functions->table, function->key);
        (void)table_remove(functions->table, table_position(functions->table, function, hash));
        if (function == functions->recent) functions->recent = NULL;
        memory_release(function);
    }
}

void functions_add(struct functions *functions, struct bytes library, struct buffer *found) {
    functions_remove(functions, library);
    if (functions->table == NULL) {
        functions->table = table_create(key_of, 0);
        functions->by_library = table_create(library_of, 0);
    }
    size_t count = found->size / sizeof(struct function *);
    for (size_t i = 0; i < count; i++) {
        places(found)[i]->next = i + 1 < count ? places(found)[i + 1] : NULL;
        (void)table_add(functions->table, places(found)[i]);
    }
    if (count > 0) (void)table_add(functions->by_library, places(found)[0]);
    buffer_clear(found);
}

void functions_note_change(struct functions *functions, const struct libraries *libraries) {
    uint32_t loaded = functions->table == NULL ? 0 : table_size(functions->by_library);
    functions->changes = libraries->changes - (loaded < libraries_count(libraries));
}

void functions_follow(struct functions *functions, struct engine *engine,
                      struct growth_watch *watch, const struct libraries *libraries) {
    if (LIKELY(functions->changes == libraries->changes)) return;
    functions_clear(functions);
    /* While a library did not load, another may have taken the name of one of its functions. */
    const struct functions none = {0};
    const struct functions *rivals =
        engine_config(engine)->level >= LEVEL_OF_RESTORE ? functions : &none;
    for (uint32_t i = 0; i < libraries_count(libraries); i++) {
        const struct library *library = libraries_at(libraries, i);
        struct buffer found = {0};
        struct reply nowhere = {.protocol = 2};
        /* It may fail, on every node alike: only the engine's configuration limits it. */
        if (functions_admit(engine, (struct engine_room){.watch = watch}, rivals,
                            library_name(library), library_text(library), &found, &nowhere))
            functions_add(functions, library_name(library), &found);
    }
    functions->changes = libraries->changes;
}

/* --- files ----------------------------------------------------------------------------------- */

static enum error complain(const struct engine *engine, struct bytes library, struct bytes error,
                           char complaint[static SOURCE_ERROR_MAX + 1]) {
    struct bytes name = bytes_slice(library, 0, 100);
    struct bytes reason = bytes_slice(bytes_slice(error, 0, error.size - 2), strlen("-ERR "), 180);
    const struct memory_limit *limit = engine_config(engine)->library_room.limit;
    bool lacks_room = bytes_equal(bytes_slice(error, 0, 4), BYTES("-OOM"));
    struct buffer text = {0};
    buffer_append_format(&text, "the function library '%.*s' ", (int)name.size, name.data);
    if (lacks_room)
        buffer_append_format(&text, "is too large for a node with %llu MB of memory",
                             (unsigned long long)(limit->process_bytes >> 20));
    else
        buffer_append_format(&text, "cannot be loaded (%.*s)", (int)reason.size, reason.data);
    buffer_append_format(&text, ": %s, or run FUNCTION DELETE on the server that wrote the file",
                         lacks_room ? "add memory" : "correct it");
    source_copy_error(complaint, buffer_bytes(&text));
    buffer_clear(&text);
    return lacks_room ? ERROR_FULL : ERROR_MALFORMED;
}

enum error functions_check(struct engine *engine, struct growth_watch *watch,
                           const struct libraries *libraries,
                           char complaint[static SOURCE_ERROR_MAX + 1]) {
    struct functions functions = {0};
    struct buffer found = {0}, text = {0};
    struct reply reply = {.out = &text, .protocol = 2};
    enum error error = ERROR_NONE;
    for (uint32_t i = 0; error == ERROR_NONE && i < libraries_count(libraries); i++) {
        const struct library *library = libraries_at(libraries, i);
        if (functions_admit(engine, (struct engine_room){.watch = watch}, &functions,
                            library_name(library), library_text(library), &found, &reply))
            functions_add(&functions, library_name(library), &found);
        else
            error = complain(engine, library_name(library), buffer_bytes(&text), complaint);
    }
    functions_clear(&functions);
    buffer_clear(&text);
    return error;
}

enum error functions_check_offline(const struct libraries *libraries, struct functions_host host,
                                   char complaint[static SOURCE_ERROR_MAX + 1]) {
    if (libraries_count(libraries) == 0) return ERROR_NONE;
    struct memory_limit limit = {.process_bytes = host.process_bytes};
    struct engine *engine =
        engine_create(&(struct engine_config){.region = host.region,
                                              .memory = host.lua_memory,
                                              .level = LEVEL_NEWEST,
                                              .library_room = functions_room(&limit)});
    enum error error = functions_check(engine, NULL, libraries, complaint);
    engine_destroy(engine);
    return error;
}
