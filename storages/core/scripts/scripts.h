/* scripts.h: the texts of scripts by their SHA-1: part of the replicated state, so that EVALSHA
 * works on every node and after any change of leader. What runs them stands above this folder
 * (src/lua); the storages only keep its engine, which is this node's own.
 *
 * From LEVEL_OF_PARITY on, a script that came only by EVAL is evictable: as in Redis 7.4, the 500
 * most recently used ones are kept. Only the log changes their order, so all nodes evict alike. If
 * a script runs as a read while it is *aging*, its node therefore logs its name.
 *
 * Pure; owned by struct storages. */
#pragma once

#include "base/buffer.h"
#include "base/sha1.h"
#include "storages/core/command/command.h"
#include "storages/core/scripts/script_watch.h"

struct storages;
struct table;

/* What the runs of a program have done so far, as this node saw them: no part of the state. */
struct habit {
    uint8_t reads;   /* runs in a row that called nothing that may write; it saturates */
    uint8_t backoff; /* how often such a series has misled */
    bool has_written;
};
enum { HABIT_READS = 8, HABIT_BACKOFF_MAX = 3 };

static inline bool habit_is_new(struct habit habit) {
    return habit.reads == 0 && !habit.has_written;
}

static inline enum read_odds habit_odds(struct habit habit) {
    if (habit.reads < HABIT_READS << habit.backoff) return READS_UNLIKELY;
    return habit.has_written ? READS_NOW : READS_ALWAYS;
}

static inline void habit_note(struct habit *habit, bool may_have_written) {
    if (may_have_written) {
        if (habit_odds(*habit) != READS_UNLIKELY && habit->backoff < HABIT_BACKOFF_MAX)
            habit->backoff++;
        habit->reads = 0;
        habit->has_written = true;
    } else if (habit->reads < UINT8_MAX) {
        habit->reads++;
    } else {
        habit->backoff = 0;
    }
}

enum { SCRIPTS_EVICTABLE_MAX = 500, SCRIPTS_AGING_ADDITIONS = 50 };

struct script {
    struct script *newer, *older; /* if it is evictable: in the order of use */
    char name[SHA1_TEXT_SIZE];
    struct habit habit;
    bool is_evictable;
    bool names_usage;      /* script_names_usage() */
    bool has_unlogged_use; /* node-local */
    uint32_t used_at;      /* scripts.additions when a use was last logged, or taken for the log */
    uint64_t size;         /* of the text */
    char text[];
};

struct scripts {                         /* zeroed: none */
    struct table *permanent, *evictable; /* NULL until the first script of the kind */
    struct script *newest, *oldest;      /* of the evictable ones */
    uint64_t size;                       /* bytes of all texts */
    uint32_t additions;                  /* of evictable scripts; node-local, and it wraps */
    bool may_name_usage;                 /* some script may have `names_usage` */
    bool has_unlogged_uses;              /* some script may have one */
    const struct script *recent; /* which ran last, or NULL: most likely the next one; not kept */
};

/* Whether the text looks as if it calls OBJECT IDLETIME or OBJECT FREQ. */
bool script_names_usage(struct bytes text);

void scripts_clear(struct scripts *scripts);
uint32_t scripts_count(const struct scripts *scripts);
/* Iterates from position 0 until it returns NULL: the permanent scripts in the order in which they
 * were added, then the evictable ones, oldest first. `previous` is the result for position - 1. */
const struct script *scripts_next(const struct scripts *scripts, uint32_t position,
                                  const struct script *previous);
/* In that order; without any it is the chain as it was. */
uint64_t scripts_digest(const struct scripts *scripts, uint64_t chain);

/* NULL: there is none of this name. */
const struct script *scripts_find(const struct scripts *scripts, struct bytes name);
/* `name`: the text's SHA-1. NULL: it is there already. */
const struct script *scripts_add(struct scripts *scripts, const char name[static SHA1_TEXT_SIZE],
                                 struct bytes text, bool is_evictable, uint64_t hash_seed);
void scripts_touch(struct scripts *scripts, const struct script *script);
/* Whether many scripts were added since its last use. Uses of other scripts do not count: they
 * evict nothing, and scripts that only read would keep sending each other through the log. */
static inline bool scripts_is_aging(const struct scripts *scripts, const struct script *script) {
    return script->is_evictable && scripts->additions - script->used_at >= SCRIPTS_AGING_ADDITIONS;
}
/* Requires an evictable script. */
void scripts_make_permanent(struct scripts *scripts, const struct script *script);
/* Removes the least recently used script if there are too many, and copies its name. */
bool scripts_evict(struct scripts *scripts, char name[static SHA1_TEXT_SIZE]);

static inline struct bytes script_text(const struct script *script) {
    return bytes_of(script->text, script->size);
}

/* --- for commands -------------------------------------------------------------------------------
 */

const struct scripts *storages_scripts(const struct storages *storages);
/* The name is SHA1_TEXT_SIZE lower-case digits; NULL: there is none of this name. */
const struct script *storages_find_script(const struct storages *storages, struct bytes name);
/* Stores what the runs of this script have done. */
void storages_note_run(struct storages *storages, const struct script *script, struct habit habit);
/* It has run outside the log. That is noted only if it is aging. */
void storages_note_script_read(struct storages *storages, const struct script *script);
/* Appends the names of the scripts so noted, oldest first. They begin to age anew on this node. */
void storages_take_script_uses(struct storages *storages, struct buffer *names);
/* By a log entry only. `name`: the text's SHA-1. NULL: it is there already. */
const struct script *storages_add_script(struct storages *storages,
                                         const char name[static SHA1_TEXT_SIZE], struct bytes text,
                                         bool is_evictable);
/* By a log entry only: scripts_touch(), scripts_make_permanent() and scripts_evict(). */
void storages_touch_script(struct storages *storages, const struct script *script);
void storages_keep_script(struct storages *storages, const struct script *script);
bool storages_evict_script(struct storages *storages, char name[static SHA1_TEXT_SIZE]);
void storages_flush_scripts(struct storages *storages);
/* For files: notes nothing in the rolling digest. False: it is there already. */
bool storages_load_script(struct storages *storages, struct bytes text, bool is_evictable);

/* Address space for programs (base/allocation/region.h), lent by the node: NULL until it is set. */
void *storages_region(const struct storages *storages);
void storages_lend_region(struct storages *storages, void *region);
/* Zeroed until it is set. */
struct script_watch *storages_script_watch(struct storages *storages);
/* Lent, NULL until it is set; `destroy` is called with it when the storages end. */
void *storages_engine(const struct storages *storages);
void storages_set_engine(struct storages *storages, void *engine, void (*destroy)(void *engine));
