/* command_rights.h: what has to be known of each command to say who may run it: its categories, its
 * container, what it does to its keys, which of its arguments are channels.
 *
 * Found out once from the rows that a level knows, into one array by number: rules are compiled and
 * commands judged by that, without looking at a text. Redis's commands that Hamok does not have are
 * there too: whoever brings an ACL file along may name them.
 *
 * Rules that stand in the log rest on this. So for a released row it changes only with a level.
 */
#pragma once

#include "storages/core/acl/foreign_commands.h"
#include "storages/core/command/command.h"

/* A command's number is its id. Those that Hamok does not have are numbered from COMMAND_IDS on.
 * These numbers differ between releases, so they must never be stored, sent or digested. */
enum {
    RIGHTS_WORDS = (COMMAND_IDS + FOREIGN_COMMANDS_MAX + 63) / 64,
    RIGHTS_NUMBERS = RIGHTS_WORDS * 64,
};
_Static_assert(RIGHTS_NUMBERS <= UINT16_MAX, "numbers have 16 bits");

enum key_access { KEY_READ = 1 << 0, KEY_WRITE = 1 << 1 };
static const uint8_t KEY_ALL = KEY_READ | KEY_WRITE;

/* Which arguments are channels that a user needs a right for. */
enum command_channels {
    CHANNELS_NONE,
    CHANNELS_FIRST,
    CHANNELS_EACH,
    CHANNELS_PATTERNS,
    CHANNELS_SECOND, /* the one after a subcommand */
};

/* The databases that a command needs permission for. */
enum command_databases {
    DATABASES_NONE,
    DATABASES_SELECTED,
    DATABASES_NAMED,   /* SELECT, SWAPDB: those in its arguments */
    DATABASES_OF_MOVE, /* the selected one, and the one in its last argument */
    DATABASES_OF_COPY, /* the selected one, and those after DB */
    DATABASES_ALL,
    DATABASES_OF_EXEC, /* the selected one, if it has conditions */
    DATABASES_ZERO,    /* database 0, the only one in cluster mode */
};

/* A command needs more than its own rule. All names are those of ACL rules. */
struct implied_rights {
    const char *name;
    /* For a subcommand of RAFT: the commands of Redis with the same effect. It needs all of them,
     * unless a rule allows it or RAFT by name. */
    const char *equivalents[2];
    const char *required[2]; /* it needs all of these, whatever rule allows it */
    /* For a command outside @write that causes writes or deletions: it needs one of these. */
    const char *writers[4];
    /* It causes them only with this option, at this position or, with 0, at any. NULL: only if its
     * command.key_prefixes says so. */
    const char *option;
    uint8_t option_at;
    bool writes_any_key; /* it then needs write permission for all keys */
};

struct command_rights {
    const char *name;    /* NULL: no command has this number */
    uint32_t categories; /* a bit for each, in the order of command_category_names() */
    uint16_t container;  /* its number; 0: it has none */
    uint16_t counts_as;  /* who may run that one may run this; 0: itself */
    uint8_t level;       /* the first that has the command */
    bool has_keys;
    /* What is done to the first key, to others, to those that stand behind a word. */
    uint8_t first_key, other_keys, searched_keys;
    bool key_varies;       /* that depends on the other arguments: command_varying_flags() */
    bool comparison_reads; /* with key_varies: IFEQ and related options need read permission */
    bool takes_fifeq;      /* which needs read permission too */
    bool writes_any_key;   /* it needs write permission for all keys */
    bool is_open;          /* AUTH, HELLO and their like, which nobody is refused */
    bool splits;           /* one row for all subcommands, which rules may name: rights_number() */
    bool has_parts;        /* it is the container of others */
    uint8_t channels;
    uint8_t databases;                    /* enum command_databases */
    const struct implied_rights *implied; /* or NULL */
};

/* A bit for each number. */
struct command_set {
    uint64_t words[RIGHTS_WORDS];
};

static inline void command_set_add(struct command_set *set, uint32_t number) {
    set->words[number / 64] |= UINT64_C(1) << number % 64;
}
static inline bool command_set_has(const struct command_set *set, uint32_t number) {
    return set->words[number / 64] >> number % 64 & 1;
}

struct rights {
    const struct command_registry *registry; /* lent */
    uint32_t level;
    struct command_rights of[RIGHTS_NUMBERS];
    struct command_set all;                                 /* that there are */
    struct command_set of_category[COMMAND_CATEGORIES_MAX]; /* by the number of its bit */
    struct command_set with_equivalents;                    /* see struct implied_rights */
};

/* For the newest feature level. */
struct rights *rights_create(const struct command_registry *registry);
/* For old_rights_create(). `restore_row` turns a copy of each row into what it was at that level.
 */
struct rights *rights_create_at(const struct command_registry *registry, uint32_t level,
                                void (*restore_row)(struct command *row, uint32_t level));
void rights_destroy(struct rights *rights);

/* The number of the command, "get" or "config|set", in any case; 0: there is none. */
uint16_t rights_find(const struct rights *rights, struct bytes name);
/* Of what stands in these arguments, which `command` is the row for. */
uint16_t rights_number(const struct rights *rights, const struct command *command,
                       const struct bytes *args, uint32_t count);
/* What the flags of a key say, "RW ACCESS UPDATE". A key whose value does not count needs no right.
 */
uint8_t rights_access(struct bytes flags);
/* The bit of a category's name, without its "@"; 0: there is none. */
uint32_t rights_category(struct bytes name);
/* The same for a rule, which may also name a category that Hamok does not have. */
uint32_t rights_find_category(const struct rights *rights, struct bytes name);
