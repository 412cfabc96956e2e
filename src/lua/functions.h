/* functions.h: which functions the libraries of the state have registered, found by loading them.
 * Names count in any case.
 *
 * Node-local: equal libraries give equal functions, so nobody has to agree on it. */
#pragma once

#include "base/error.h"
#include "src/lua/vm/engine.h"
#include "storages/core/scripts/libraries.h"
#include "storages/core/scripts/scripts.h"
#include "storages/core/structures/source_state.h"

struct function {
    struct bytes library, name, description; /* description.data NULL: none */
    uint32_t flags;                          /* enum shebang_flag */
    bool needs_valkey;                       /* Redis cannot load its library */
    uint64_t heap_bytes;                     /* of its library, once loaded */
    struct habit habit;
    char program[SHA1_TEXT_SIZE]; /* the name of its library's image */
    struct bytes key;             /* the name in lower case */
    struct function *next;        /* of the same library, in the order of registration */
    char texts[];
};

struct functions {                 /* zeroed: of no libraries */
    struct table *table;           /* NULL: there never was one */
    struct table *by_library;      /* the first function of each library; exists with `table` */
    uint64_t changes;              /* of the libraries that it follows */
    const struct function *recent; /* which ran last, or NULL: most likely the next one */
};

void functions_clear(struct functions *functions);
uint32_t functions_count(const struct functions *functions);
/* NULL if the library has no functions. */
const struct function *functions_first_of(const struct functions *functions, struct bytes library);
/* Whether any of these libraries uses the name `server` while it loads. */
bool functions_need_valkey(const struct functions *functions, const struct libraries *libraries);
const struct function *functions_find(const struct functions *functions, struct bytes name);

/* The image's name and the text, as the engine wants them: `digest` is lent, and filled. */
struct engine_program functions_program(struct bytes text, char digest[SHA1_TEXT_SIZE]);
/* The same for the text of a function's library. */
struct engine_program functions_program_of(const struct function *function, struct bytes text);

/* Loads a library and appends what it registers, as struct function *, to `found`; false after an
 * error reply. Whoever does not add them releases them. */
bool functions_load(struct engine *engine, struct engine_room room, struct bytes library,
                    struct bytes text, struct buffer *found, struct reply *reply) MUST_USE;
void functions_release(struct buffer *found);
/* The same by the rules of FUNCTION LOAD: it must register a function, and none that another
 * library of `functions` has. */
bool functions_admit(struct engine *engine, struct engine_room room,
                     const struct functions *functions, struct bytes name, struct bytes text,
                     struct buffer *found, struct reply *reply) MUST_USE;
/* For engine_config.library_room. It depends on the size of the process and not on the data,
 * because each node loads the libraries again at moments of its own. `limit` is lent. */
struct engine_room functions_room(const struct memory_limit *limit);
/* Takes over what was found, in the place of what the library had before. */
void functions_add(struct functions *functions, struct bytes library, struct buffer *found);
void functions_remove(struct functions *functions, struct bytes library);
/* After the same change to both. If a library has no functions, it may load now, so the next
 * functions_follow() starts again. */
void functions_note_change(struct functions *functions, const struct libraries *libraries);
/* Finds all anew, if the libraries have changed without its knowledge. `watch` may be NULL. */
void functions_follow(struct functions *functions, struct engine *engine,
                      struct growth_watch *watch, const struct libraries *libraries);

/* Loads the libraries of a file as FUNCTION LOAD would on an empty node, and keeps nothing. After
 * an error, `complaint` is a printable line that names the library; ERROR_FULL means that the node
 * is too small for it. `watch` may be NULL. */
enum error functions_check(struct engine *engine, struct growth_watch *watch,
                           const struct libraries *libraries,
                           char complaint[static SOURCE_ERROR_MAX + 1]) MUST_USE;

struct functions_host {
    void *region;                       /* as in engine_config */
    uint64_t lua_memory, process_bytes; /* the setting, and the smallest member's memory or 0 */
};
/* The same without a running node. */
enum error functions_check_offline(const struct libraries *libraries, struct functions_host host,
                                   char complaint[static SOURCE_ERROR_MAX + 1]) MUST_USE;
