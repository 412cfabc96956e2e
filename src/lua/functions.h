/* functions.h: which functions the libraries of the state have registered, found by loading them.
 * Names count in any case.
 *
 * Node-local: equal libraries give equal functions, so nobody has to agree on it. */
#pragma once

#include "src/lua/vm/engine.h"
#include "storages/core/scripts/libraries.h"
#include "storages/core/scripts/scripts.h"

struct function {
    struct bytes library, name, description; /* description.data NULL: none */
    uint32_t flags;                          /* enum shebang_flag */
    bool needs_valkey;                       /* Redis cannot load its library */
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
/* Takes over what was found, in the place of what the library had before. */
void functions_add(struct functions *functions, struct bytes library, struct buffer *found);
void functions_remove(struct functions *functions, struct bytes library);
/* Finds all anew, if the libraries have changed without its knowledge. */
void functions_follow(struct functions *functions, struct engine *engine,
                      const struct libraries *libraries);
