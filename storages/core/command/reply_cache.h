/* reply_cache.h: the encoded replies of COMMAND that describe all commands.
 *
 * Clients ask for them on each new connection, and building one takes as long as a thousand GETs.
 * The registry owns the cache, and empties it when a row is added or renamed. It has one reply of
 * each kind for each protocol, which is less than a megabyte in all. Only the thread that runs
 * commands may use it. */
#pragma once

#include "base/buffer.h"

struct command_registry;

enum cached_kind { CACHED_INFO, CACHED_DOCS, CACHED_COUNT, CACHED_LIST, CACHED_KINDS };

struct cached_reply {
    struct buffer encoded; /* empty: not built yet */
    /* The fields of the call that it was built for. */
    bool replies_as_redis_8;
    uint8_t hidden_modules;
};

struct cached_reply *command_cached_reply(const struct command_registry *registry,
                                          enum cached_kind kind, uint8_t protocol);
