/* module_table.h: the names of the built-in modules, and the syntax of settings that list them. */
#pragma once

#include "base/buffer.h"
#include "storages/core/command/modules.h"

struct module_row {
    enum module bit;
    uint32_t level;
    const char *name;        /* in settings */
    const char *listed_name; /* in MODULE LIST, INFO and HELLO; settings accept it too */
    int version;             /* of the Redis module whose behavior it has */
    const char *files[4];    /* what `loadmodule` calls it, without ".so"; NULL after the last */
};

/* NULL after the last row. */
const struct module_row *module_row_at(uint32_t index);

/* The name in settings. Requires a single module. */
const char *module_name(enum module module);

/* The feature level that brings the module. Requires a single module. */
uint32_t module_level(enum module module);
/* What "all" means at a feature level. Below LEVEL_OF_MODULES it is what that level brings, because
 * a bootstrap or an import chooses the modules before the level has risen. */
uint8_t modules_of_level(uint32_t level);
/* The modules that a server with these probably has. The loadable ones come together, but a plain
 * Redis 8 has only vector sets. */
uint8_t modules_implied_by(uint8_t modules);

/* "/usr/lib/librejson.so.2" gives "rejson". */
struct bytes module_file_stem(struct bytes path);
/* The module that a `loadmodule` line with this path would load, or 0. */
enum module module_of_file(struct bytes path);

/* Reads names that are separated by spaces or commas, in any case. "all" and "none" are names too.
 * Returns false and explains in `error` if a name is unknown. */
bool modules_parse(struct bytes text, int64_t *modules, struct buffer *error) MUST_USE;
/* The same, with only the modules of a feature level. */
bool modules_parse_at_level(struct bytes text, uint32_t level, int64_t *modules,
                            struct buffer *error) MUST_USE;
/* Appends the names, separated by spaces. */
void modules_print(int64_t modules, struct buffer *out);
