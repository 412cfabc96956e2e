/* runner.h: what runs the programs of one node's storages: an engine, and the functions that are
 * known. It is made when it is first needed, and ends with the storages. */
#pragma once

#include "src/lua/caller.h"
#include "src/lua/functions.h"
#include "src/lua/vm/shebang.h"

/* How a program inside ONCE has ended. Zeroed: it has not started. */
struct program_report {
    bool has_effect; /* it has changed the state or sent a message */
    bool is_final;   /* no limit has stopped it, and none of its calls was refused */
};

struct runner {
    struct engine *engine;
    struct functions functions;
    bool is_running;               /* a program occupies the engine, so no library can be loaded */
    struct program_report *report; /* set by ONCE while its script runs; otherwise NULL */
};

struct runner *runner_of(struct storages *storages);
/* The same, its functions being those of the present libraries. */
struct runner *runner_with_functions(struct storages *storages);

/* How many of the arguments from 3 on are keys; false after an error reply, `text` where the third
 * is no number. */
bool runner_read_key_count(struct command_call *call, const char *text, uint32_t *count);
/* Runs a program or one of its functions, with the call's arguments from 3 on. `shebang`: what it
 * says of itself. `habit`: its runs so far. Returns them with this one. */
struct habit runner_run(struct command_call *call, const struct engine_program *program,
                        struct bytes function, uint32_t key_count, const struct shebang *shebang,
                        struct habit habit);

/* Whether to try a program with this text as a read. A script in the log cannot be killed, so one
 * that may never end is *probed* before its first run: it runs as a trial until it ends or tries to
 * write. Only a probe that was stopped is answered; any other is repeated through the log. */
enum read_odds runner_read_odds(struct habit habit, struct bytes text);

/* See engine_heap_excess(). 0 between scripts. */
uint64_t runner_heap_excess(const struct storages *storages);

/* Bytes of compiled images. They are a cache of this node: dropping them changes no result. */
uint64_t runner_images_size(const struct storages *storages);
/* Keeps the most recently used images that fit into `size` bytes. */
void runner_shrink_images(struct storages *storages, uint64_t size);

/* For INFO, which a running script may call too. */
struct runner_figures {
    uint64_t size, images; /* bytes: of Lua, and of the images of programs */
    uint32_t functions;
};
/* It loads the libraries first, unless this node's `process_bytes` are less than the log's limit
 * assumes: the limit is about to fall. */
struct runner_figures runner_look(struct storages *storages, uint64_t process_bytes);
