/* engine.h: runs Lua programs so that equal calls come to equal results on every node.
 *
 * All memory of Lua lies in one region. Before each run it is overwritten with an *image*: the
 * bytes that it had when the program was compiled. So nothing that a run does is left for the next
 * one, addresses depend on the run alone, and a run may be abandoned anywhere. Images are this
 * node's own and may be dropped at any time: compiling again gives the same bytes.
 *
 * A run has a budget and a bound on its memory. Who comes to the end of one of them is stopped
 * where it is, and no pcall can catch that: on every node at the same instruction.
 *
 * What programs find and what it costs belongs to a level (storages.h), so that nodes of two
 * versions come to the same.
 *
 * Pure but for the region's memory (base/allocation/region.h). */
#pragma once

#include "base/sha1.h"
#include "resp/reply.h"
#include "storages/core/command/levels.h"
#include "storages/core/structures/growth_watch.h"
#include "storages/core/structures/memory_limit.h"

struct engine; /* Opaque. */

/* What the smallest member has left for a program: its heap, and the buffers of its calls. It
 * applies in addition to engine_config.memory. Zeroed: there is no such limit. */
struct engine_room {
    uint64_t bytes;
    const struct memory_limit *limit; /* lent, for the error */
    struct growth_watch *watch;       /* lent; told before the heap grows. May be NULL */
};

/* What a program reaches outside of Lua. Lent for a run. */
struct engine_host {
    /* redis.call and redis.pcall: carries a command out, or says in an error why not. */
    void (*call)(struct engine_host *host, const struct bytes *args, uint32_t count,
                 struct reply *reply);
    /* redis.acl_check_cmd: returns an error text, or NULL and whether the caller may run it. */
    const char *(*check)(struct engine_host *host, const struct bytes *args, uint32_t count,
                         bool *may);
    void (*log)(struct engine_host *host, int level, struct bytes text); /* levels as LOG_ has */
    /* Called after every few milliseconds of work, or NULL. True ends the run with ENGINE_KILLED.
     */
    bool (*interrupt)(struct engine_host *host);
    bool gives_up;     /* out, by call(): the run ends there, without a reply */
    bool answers_stop; /* a limit ends the run without a reply too */
    /* The rest has an effect from LEVEL_OF_LIMITS on. */
    uint64_t budget_left; /* in, for call() */
    uint64_t work;        /* out, by call() and check(): units beyond the arguments and the reply */
    bool has_changed;     /* out, by call(): the data was changed in this run */
    bool lacks_memory;    /* out, by call() and log(): the run has produced too many messages */
    struct engine_room room; /* out, before the run and by call() and log() */
    uint64_t memory_used;    /* in, for call(): the part of the room that the run has taken */
    /* From level 23 on, in a batch with a gate or as a read; otherwise all 0. */
    uint64_t reply_bytes_max; /* of a call */
    bool owes_reply;          /* although the run changes nothing */
    bool can_undo;            /* out, by call(): stopping the run now would lose no data */
};

/* The last level that changed how programs run. They behave at all later levels as at this one,
 * because library_level() reports no higher one. */
enum { ENGINE_LEVEL_NEWEST = LEVEL_OF_REDIS_8 };

struct engine_config {
    void *region;    /* lent, of one engine at a time; NULL: it reserves its own */
    uint64_t memory; /* bytes that a run may hold */
    uint32_t level;
    bool as_redis_8;      /* redis-compatibility is 8 */
    bool reports_redis_8; /* in redis.REDIS_VERSION */
    /* The most for loading a library, whatever room the caller has. */
    struct engine_room library_room;
    /* The limit for all images, which is read whenever one is added. NULL: ENGINE_IMAGES_BYTES. */
    uint64_t (*images_max)(void *owner);
    void *owner;
};
enum { ENGINE_IMAGES_BYTES = 64 << 20 };

struct engine *engine_create(const struct engine_config *config);
void engine_destroy(struct engine *engine); /* NULL is allowed. */
const struct engine_config *engine_config(const struct engine *engine);

struct engine_program {
    struct bytes name; /* SHA1_TEXT_SIZE bytes that stand for the text */
    struct bytes text;
    bool is_library; /* of functions: the text runs once, before the image is taken */
};

/* False after an error reply: it can't be compiled. */
bool engine_compile(struct engine *engine, const struct engine_program *program,
                    struct reply *reply) MUST_USE;
/* The same for a script that runs next, and perhaps never again. Its second run makes the image. */
bool engine_compile_for_run(struct engine *engine, const struct engine_program *program,
                            struct reply *reply) MUST_USE;

/* Is told what a library registers. Everything is lent for the call. */
struct engine_listener {
    void (*hear)(struct engine_listener *listener, struct bytes name,
                 const struct bytes *description, uint32_t flags); /* NULL: it has none */
    bool uses_server;    /* out: the library has looked up Valkey's name `server` */
    uint64_t heap_bytes; /* out */
};

/* Compiles a script or loads a library anew, so the result does not depend on which images this
 * node has. `listener` is NULL for a script. A library gets its image at its first run. False after
 * an error reply. */
bool engine_load(struct engine *engine, const struct engine_program *program,
                 struct engine_room room, struct engine_listener *listener,
                 struct reply *reply) MUST_USE;

enum engine_outcome {
    ENGINE_DONE = 1,
    ENGINE_FAILED,   /* an error that nothing caught, or it can't be compiled */
    ENGINE_BUDGET,   /* stopped: it had used up its budget */
    ENGINE_MEMORY,   /* stopped: it wanted more memory than it may have */
    ENGINE_GIVEN_UP, /* by its host */
    ENGINE_ROOM,     /* stopped: it had used up its struct engine_room */
    ENGINE_KILLED,   /* stopped by engine_host.interrupt */
};

struct engine_run {
    struct engine_program program;
    struct bytes function; /* of a library: its name as it was registered */
    const struct bytes *keys, *args;
    uint32_t key_count, arg_count;
    uint64_t seed;         /* of math.random */
    uint64_t budget;       /* units of about 2.5 ns: somewhat less than an instruction of Lua */
    uint64_t write_budget; /* from LEVEL_OF_LIMITS on: replaces what is left at the first write */
    struct engine_host *host;
    struct reply *reply; /* gets one reply, whatever the outcome */

    /* Out. Equal on every node; what the program itself did, without the making of its reply. */
    enum engine_outcome outcome;
    uint64_t budget_left, memory_reached;
    uint64_t spent;           /* of both budgets */
    uint32_t repeated_errors; /* among its reply: those that commands had answered */
    uint64_t reply_bytes;     /* about */
    enum engine_outcome stop; /* of the program or of the making of its reply; 0: none */
};
void engine_run(struct engine *engine, struct engine_run *run);
/* The error of a run that ends with ENGINE_ROOM. */
void engine_reply_out_of_room(const struct engine_host *host, struct reply *reply);

/* For tests, which have to notice it: the next run begins with what the last one has left. */
void engine_plant_leftover(struct engine *engine);

/* Bytes of the last run that are still in memory. */
uint64_t engine_size(const struct engine *engine);
/* Bytes that the running program's heap has beyond those that stay in memory between runs. They do
 * not come from the allocator. */
uint64_t engine_heap_excess(const struct engine *engine);
/* Bytes of the images that are kept. */
uint64_t engine_images_size(const struct engine *engine);
void engine_drop_images(struct engine *engine);
void engine_drop_image(struct engine *engine, struct bytes name); /* if it is there */
/* Keeps the most recently used images that fit into `size` bytes. */
void engine_shrink_images(struct engine *engine, uint64_t size);
