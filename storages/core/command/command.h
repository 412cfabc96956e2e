/* command.h: a command is a function and a row that describes it.
 *
 * Rows drive everything that is said about commands: arity checks, routing, key positions, ACL
 * categories, COMMAND's replies, the fuzzers' dictionary. A command's function depends on the call
 * alone: keyspace, arguments, stamp and seed; so every node computes the same. */
#pragma once

#include "base/bytes.h"
#include "base/random.h"
#include "resp/reply.h"
#include "storages/core/command/modules.h"

struct item;
struct storages;
struct command;
struct command_family;
struct command_registry;
struct record_kernels;
struct command_call;
struct scan_memory;

/* Flags as COMMAND INFO shows them (names in command_docs.c), and where a command runs. A row has
 * 64 of them: write those from bit 32 on as UINT64_C(1) << n. They are never stored. */
enum command_flag {
    COMMAND_WRITE = 1u << 0,
    COMMAND_READONLY = 1u << 1,
    COMMAND_DENYOOM = 1u << 2,
    COMMAND_ADMIN = 1u << 3,
    COMMAND_PUBSUB = 1u << 4,
    COMMAND_NOSCRIPT = 1u << 5,
    COMMAND_BLOCKING = 1u << 6,
    COMMAND_LOADING = 1u << 7,
    COMMAND_STALE = 1u << 8,
    COMMAND_SKIP_MONITOR = 1u << 9,
    COMMAND_SKIP_SLOWLOG = 1u << 10,
    COMMAND_FAST = 1u << 11,
    COMMAND_NO_AUTH = 1u << 12,
    COMMAND_MAY_REPLICATE =
        1u << 13, /* CLIENT PAUSE WRITE stops it; COMMAND INFO is silent on it */
    COMMAND_NO_MULTI = 1u << 14,
    COMMAND_MOVABLEKEYS = 1u << 15,
    COMMAND_ALLOW_BUSY = 1u << 16,
    COMMAND_NO_ASYNC_LOADING = 1u << 17,
    COMMAND_NO_MANDATORY_KEYS = 1u << 18,
    COMMAND_ASKING = 1u << 19, /* runs where Redis Cluster is importing its key's slot */
    /* What the client's node has to know of it; COMMAND INFO does not show these. */
    COMMAND_SUBSCRIBES = 1u << 24,      /* changes what its client listens to; always confirmed */
    COMMAND_FOR_SUBSCRIBERS = 1u << 25, /* a subscriber that speaks RESP2 may send it too */
    COMMAND_NOT_QUEUED = 1u << 26,      /* done at once also between MULTI and EXEC */
    COMMAND_SELECTS = 1u << 27,         /* args[1] is the database that is selected then */
    COMMAND_TURNS_REPLIES = 1u << 28,   /* args[2], if any, says if its client is answered */
    COMMAND_INTERNAL = 1u << 29,        /* for Redis's own use, say its documents */
    COMMAND_NEEDS_KEY = 1u << 30,       /* with blocks_on: a waiter is told when the key goes */
    COMMAND_LOGS_IN = 1u << 31,  /* goes by the users of now: AUTH, HELLO, and what shows users */
    COMMAND_SCRIPTED = 1u << 23, /* calls others: `is_out_of_memory` tells it of them */
    COMMAND_IGNORES_PAUSE = 1u << 20, /* runs during CLIENT PAUSE ALL: see pause.h */
    COMMAND_READS_INDEX = 1u << 21,   /* reads the node's contents of the search index args[1] */
    COMMAND_SUBSTITUTE = 1u << 22,    /* a node writes it for its clients, who may not send it */
};
/* A node-local command that shows or stores replicated state. In a transaction, it runs after the
 * writes that precede it. It must not name a substitute. */
#define COMMAND_FOLLOWS_WRITES (UINT64_C(1) << 32)
/* Two flags for the memory gate (intake.h). Changing them for a row needs a new feature level.
 * Repeating the command cannot fill the memory, so it runs however full a member is. */
#define COMMAND_NEVER_GROWS (UINT64_C(1) << 33)
/* It adds no more than its arguments and a small key: it neither converts nor pads a value. */
#define COMMAND_ADDS_ARGUMENTS (UINT64_C(1) << 34)
/* Outside the log, it shares the time of search queries, and may be deferred like one. */
#define COMMAND_QUERIES_KEY (UINT64_C(1) << 35)

/* Where a command's function runs.
 * LOG: in the apply of a log entry, on every node (all writes, PUBLISH, SUBSCRIBE, …).
 * READ: on one node, on its own keyspace, at a read index; changes nothing.
 * SESSION: on the client's node as soon as it is parsed; touches only the session (SELECT, HELLO).
 * LOCAL: on the client's node, when its turn among the client's replies has come (INFO, CONFIG).
 * The last two are not parsed before the client's earlier commands are done: see `pipelines`. */
enum command_place { COMMAND_LOG, COMMAND_READ, COMMAND_SESSION, COMMAND_LOCAL };

/* What a command without keys covers on the standalone port of several shards. The server requires
 * it of each such row that clients can send. The manual's table comes from the rows, and
 * tests/cluster/gateway/test_scopes.py tries each command that covers all shards or is refused. */
enum command_scope {
    SCOPE_UNDECLARED,
    SCOPE_ALL_SHARDS,
    SCOPE_SHARD, /* it administers the node's Raft group */
    SCOPE_NODE,  /* it is about the node or the connection */
    SCOPE_REFUSED,
};

/* How a write can use more memory than its arguments suggest (allowance.h, forecast.h). */
enum command_growth {
    GROWTH_BY_ARGUMENTS, /* it cannot */
    GROWTH_COPIES,       /* it stores a result computed from keys that it only reads */
    GROWTH_SORTS,        /* likewise, and patterns lead it to keys that it does not name */
    GROWTH_PADS,         /* it fills a string with zeros up to an offset */
    GROWTH_UNPACKS,      /* its argument may be compressed */
    GROWTH_FIXED,        /* by one dense HyperLogLog at most */
    GROWTH_DELIVERS,     /* it adds a pending entry for each stream entry that it returns */
    GROWTH_MOVES,        /* it moves data between keys: later copies of them may be larger */
    GROWTH_BY_VALUE,     /* it depends on the key's value: see command.most_growth */
};

/* What makes a Redis replica repeat a command of the log (docs/internals/effects.md). */
enum command_effect {
    EFFECT_UNDECLARED, /* the registry refuses such a row */
    EFFECT_NONE,       /* it changes nothing that Redis replicates, except through its calls */
    /* The command itself, if it changed a key and its function emitted nothing else. */
    EFFECT_AS_GIVEN,
    EFFECT_AS_GIVEN_TO_REDIS_8, /* likewise, but only Redis 8.8 can apply it */
    EFFECT_UNLESS_FAILED,       /* the command itself, unless it replied with an error */
    EFFECT_OWN,                 /* only what its function emits (keyspace/changes.h) */
};

/* Key positions as in Redis's legacy triple: first 0 means no keys; last -1 the last argument.
 * numkeys_at: the position of a key count (ZUNION style), 0 if none; `step` applies to its keys.
 * behind: words, looked for from `list_from` on, each of which may have one more key behind it
 * ("STORE"), or NULL.
 * list_behind: the word, looked for from `list_from` on, behind which the first half are keys.
 * all_behind: the word, looked for from `list_from` on, behind which all are; then the key at
 * `first` has to be empty.
 * valued: words that have a value behind them, which may look like one of the above; one that has
 * two stands here twice. Or NULL. */
struct command_keys {
    int first, last, step, numkeys_at;
    const char *behind, *list_behind, *all_behind, *valued;
    int list_from;
};

/* Looks on while a command of COMMAND_SCRIPTED calls others. */
struct command_witness {
    /* `was_refused`: it did not run. `errors`: error replies among its reply. */
    void (*saw)(struct command_witness *witness, const struct command_call *call, uint32_t errors,
                bool was_refused);
};

/* One call of one command. args->at[0] is the command's name as typed or from its row. */
/* How CLIENT UNBLOCK ends what a client waits for. */
enum command_unblocking { UNBLOCK_NOT, UNBLOCK_LIKE_TIMEOUT, UNBLOCK_WITH_ERROR };

struct command_call {
    const struct command *command;
    struct storages *storages;
    const struct bytes *args; /* lent for the time of the call: point into a query or log buffer */
    uint32_t count;           /* of args, the name included; the arity has been checked */
    uint8_t db;
    struct reply *reply;
    uint64_t key_hash;         /* storages_key_hash() of args[1], if the caller knows it; or 0 */
    int64_t now_ms;            /* the entry's stamp (a write) or the last applied stamp (a read) */
    int64_t present_ms;        /* log time as replies tell it: in an entry its stamp, else later */
    int64_t own_ms;            /* a READ's: its node's own clock, for whoever waits there alone */
    uint64_t seed;             /* H(entry seed, ordinal): LOG only; command_random() draws */
    uint64_t origin;           /* the client's node, as an origin id; 0 when unknown (reads) */
    uint64_t client;           /* the client's id on that node */
    uint32_t user;             /* the client's, as a number (users.h) */
    void *session;             /* SESSION and LOCAL only: the caller's object (src/) */
    int64_t deadline_met_ms;   /* out, 0 when none: the earliest deadline, later than now_ms, of a
                                  key that a READ met (SAFETY 3); the caller sets it to 0 before */
    uint32_t letters;          /* out: how many the outbox has by what was read or missed */
    struct scan_memory *scans; /* of a READ outside the log, or NULL */
    bool is_node_local;        /* only this node runs it, so its result may differ between nodes */
    bool is_for_client_only;   /* a READ in a logged transaction that no other node runs */
    bool notes_reads;          /* letters are to say which keys its client was shown */
    /* Out, SESSION, and LOCAL where the row `waits`: this row runs instead, through the log, with
     * these arguments; the array is the callee's and has to last until its next call. */
    const struct command *instead;
    const struct bytes *instead_args;
    uint32_t instead_count;
    bool is_alone; /* SESSION: a row that is named above is refused, so nothing else may happen */
    /* Commands that may wait (waiters.h). A waiter is served: only this key counts. Out: no answer
     * yet. Out, if not NULL: the answer may be discarded, and this gives back what was taken. */
    const struct bytes *serves;
    bool is_parked;
    bool is_deaf;            /* its client is gone */
    uint32_t undo_bytes_max; /* beyond it, `undo` is freed and becomes NULL; 0: no limit */
    struct buffer *undo;
    /* Out: CLIENT UNBLOCK found nobody who waits for a key. This client may wait for something that
     * only its own node knows of: the caller ends that, and answers whether there was any. */
    enum command_unblocking unblocks;
    uint64_t unblocked_client;
    /* LOCAL, and SESSION where the row `waits`: how long it has waited. */
    uint64_t waited_us;
    bool replies_as_redis_8; /* LOCAL only: the setting, for COMMAND, which cannot read it */
    uint8_t hidden_modules;  /* likewise: the modules that are off */
    /* A command of the LOG runs as a READ (command_place_of): it must change nothing. Out: it found
     * something to be stored, and is to run in the log too, where nobody waits for its reply. */
    bool only_reads, to_be_logged;
    /* Likewise, and it may turn out to write (command.likely_reads). Out: it does. What it answered
     * does not count then: it is to run in the log. */
    bool is_trial, has_failed;
    /* LOG, of COMMAND_SCRIPTED: its client's node was above maxmemory. */
    bool is_out_of_memory;
    uint8_t restrictions; /* of COMMAND_SCRIPTED: those of its client's node (restrictions.h) */
    struct command_witness *witness; /* of COMMAND_SCRIPTED; or NULL */
    /* Of COMMAND_SCRIPTED in the log: its client's session, if that is on this node. Only the run
     * that repeats it as a read may use it (src/lua/runner.c), and that run has `is_repeated`. */
    void *own_session;
    bool is_repeated;
    uint32_t caught; /* out, of COMMAND_SCRIPTED: errors of what it called that its reply lacks */
    bool only_ran;   /* out, of COMMAND_SCRIPTED: nothing has changed by it */
    bool in_group;   /* part of a MULTI group: storages_unit_end() ends the atomic unit */
    bool in_script;
    bool owes_reply; /* of COMMAND_SCRIPTED: a later write of its transaction may remove its result
                      */
    bool is_of_gateway; /* of COMMAND_SCRIPTED: a standalone port has sent it to this shard */
    bool no_touch;      /* CLIENT NO-TOUCH: it does not count as a use of its keys (key_usage.h) */
    bool is_imported;   /* from an AOF, before there is a cluster: no feature level restricts it */
    const struct command_registry *registry; /* for COMMAND and container HELP; may be NULL else */
};

/* A command that could run as a read, on a state that is current at `present_ms` in log time. */
struct command_trial {
    const struct command *command;
    const struct storages *storages;
    const struct bytes *args;
    uint32_t count;
    uint8_t db;
    int64_t present_ms;
};

enum read_odds {
    READS_UNLIKELY,
    READS_NOW,    /* on this state, or in its latest runs */
    READS_ALWAYS, /* a script that has never written */
};

typedef void command_function(struct command_call *call);

/* Ids are below this. It can rise, because it is never stored: a record has 16 bits for its id, and
 * ACL rules are stored as text. Only the size of some arrays and bit sets depends on it. */
enum { COMMAND_IDS = 1500 };

struct command {
    /* Stable for ever: stands in the log. Unique; 0 is none. Strings, bitmaps, HyperLogLog and geo
     * 1-99, keys 100-199, maps 200-299, queues 300-399, sets 400-499, sorted sets 500-599, emitter
     * 600-649, COMMAND 650-669, RAFT 670-689, connection, server and session 700-899, streams
     * 900-999, JSON 1000-1049, filters and sketches 1050-1099, search 1100-1149, top-k and t-digest
     * 1150-1179, time series 1180-1199, vector sets 1200-1249. The ids from 1250 on are free: a new
     * type takes a multiple of 50 of them. */
    uint16_t id;
    const char *name;      /* lower case; subcommands "client|list" */
    command_function *run; /* NULL: a container, which only the rows of its subcommands run */
    int arity;             /* as in Redis: the name counts; negative means at least */
    /* With a positive arity: how many more arguments it accepts from LEVEL_OF_REDIS_8 on. */
    uint8_t newer_arguments;
    /* EXEC: from LEVEL_OF_REDIS_8 on it accepts conditions on keys (exec_condition.h). */
    bool takes_conditions;
    enum command_place place;
    enum command_effect effect; /* LOG only */
    enum command_scope scope;   /* only without keys */
    /* LOG only: the words, one of which among its arguments makes it write; "" if it reads, and at
     * most finds something to be stored (command_call.to_be_logged); NULL if it always may write.
     * Without such a word it runs as a READ, unless it is in a group. */
    const char *writes_with;
    /* With `writes_with`: says so in its place, where words can't tell. By what the node has
     * applied: whatever is logged or read wrongly for that must still come out right. */
    bool (*may_write)(const struct storages *storages, const struct bytes *args, uint32_t count);
    /* With COMMAND_BLOCKING: the option without which the command never blocks. NULL: it may always
     * block. Where it runs as a READ, it blocks on its client's node alone (waiters.h). */
    const char *waits_with;
    /* LOG, or NULL: whether to try it as a READ first (command_call.is_trial). Scripts and PUBLISH
     * can give up such a trial. For other commands, this must prove that nothing changes. */
    enum read_odds (*likely_reads)(const struct command_trial *trial);
    uint64_t flags; /* enum command_flag */
    /* With COMMAND_MAY_REPLICATE, or NULL: true if its first argument names what writes nothing.
     * May make the node find out what that is. */
    bool (*only_reads)(struct storages *storages, struct bytes first);
    /* With only_reads: true if it names a function or a script with flags, without `no-writes`. */
    bool (*declares_writes)(struct storages *storages, struct bytes first);
    struct command_keys keys;
    /* The argument that names an element of the key's value (a field, a member), 0 if none does:
     * for prefetches; a wrong one costs nothing but time. */
    uint8_t element;
    bool prefetches_value; /* it names no element, but item_class.prefetch finds what it uses */
    uint8_t growth;        /* enum command_growth */
    uint8_t blocks_on;     /* LOG: its client may wait for keys of this enum item_type; 0: never */
    bool looks_only;       /* does not count as a use of its keys (key_usage.h) */
    bool is_of_node;       /* what it answers is each node's own, except in logged scripts */
    uint8_t module;        /* the enum module that has to be enabled for it; 0: none */
    /* With GROWTH_BY_VALUE: the most bytes that the command adds beyond its arguments, or
     * UINT64_MAX if only a dry run can tell (forecast.h). `item` is the first key before the
     * transaction; it may be NULL or of another type. The whole transaction has `all_arguments`
     * arguments. */
    uint64_t (*most_growth)(const struct storages *storages, const struct item *item,
                            const struct bytes *args, uint32_t count, uint64_t all_arguments);
    /* READ, or NULL: the most bytes of its reply, if that is far less than its key. The key is
     * `item`, which may be of another type (delivery.h). */
    uint64_t (*most_reply)(const struct command_call *call, const struct item *item);
    /* For a command that reaches keys through a search index, or NULL. Appends a struct bytes for
     * each key prefix that the user's patterns must cover; they borrow from the state or `args`.
     * Returns true if the command deletes such keys. */
    bool (*key_prefixes)(const struct storages *storages, const struct bytes *args, uint32_t count,
                         struct buffer *prefixes);
    /* LOG, with `waits`, or NULL: whether these arguments change what several shards share. The
     * command then runs in the log of the catalog's home (docs/internals/shards.md#the-catalog). */
    bool (*changes_catalog)(const struct bytes *args, uint32_t count);
    /* SESSION, or NULL: whether it does nothing with these arguments but name a substitute. */
    bool (*only_substitutes)(const struct bytes *args, uint32_t count);
    /* Its client's next commands wait for its reply. LOCAL, SESSION: it may have no answer yet
     * (task.h). LOG: it changes the users or settings by which those commands are admitted. */
    bool waits;
    /* LOCAL, SESSION: it need not wait for its client's earlier commands. Set this only if all that
     * it reads or changes of its connection is copied into each command when that is parsed. */
    bool pipelines;
    /* The 7.0 key-spec flags, e.g. "RW ACCESS UPDATE"; NULL without keys. Several specs of one key
     * each are separated by ';': "RO ACCESS;OW UPDATE". A spec of keys behind a word begins with it
     * and where it may stand, "STORE@6 OW UPDATE"; one of keys that can't be told with "?". */
    const char *key_flags;
    const char *key_notes; /* on the key specs, separated by ';' too; or NULL */
    /* For a command that the last release lacks: its feature level (levels.h). Otherwise 0. */
    uint8_t level;
    /* ACL categories beyond those implied by flags: "string", "keyspace" … separated by spaces.
     * With the word "=", nothing is implied. */
    const char *categories;
    const char *tips; /* COMMAND INFO's tips, separated by spaces, or NULL */
    const char *deprecated_since, *replaced_by;       /* or NULL */
    const char *group, *since, *complexity, *summary; /* COMMAND DOCS */
    const char *arguments; /* COMMAND DOCS argument tree in the compact form of command_docs.c, or
                              NULL */
    /* CLUSTER: subcommands that `run` dispatches itself. Their rows have no id and are not in the
     * registry. In a transaction, one with the place READ runs in its turn, during the apply. */
    const struct command *parts;
    uint32_t part_count;
};

/* A family is one file's rows. */
struct command_family {
    const struct command *commands;
    uint32_t count;
};

/* --- the registry: all rows of a program, found by name or id ------------------------------------
 */

struct command_registry *command_registry_create(void);
void command_registry_destroy(struct command_registry *registry);

/* The loops for this CPU, which change no result. NULL until they are set. */
void command_set_kernels(struct command_registry *registry, const struct record_kernels *kernels);
const struct record_kernels *command_kernels(const struct command_registry *registry);
/* The family outlives the registry. CHECKs that names and ids are unique; a container's row
 * ("client") has to precede its subcommands' ("client|list"). */
void command_registry_add(struct command_registry *registry, const struct command_family *family);

/* The row of this name (in any case), without looking at subcommands; NULL if none. */
const struct command *command_find(const struct command_registry *registry, struct bytes name);
const struct command *command_by_id(const struct command_registry *registry, uint16_t id);
/* The row for these arguments, subcommand included; NULL if unknown. Requires count > 0. */
const struct command *command_lookup(const struct command_registry *registry,
                                     const struct bytes *args, uint32_t count);
/* As command_lookup, its arity checked; or NULL after Redis's error
 * reply. Requires count > 0. */
const struct command *command_resolve(const struct command_registry *registry,
                                      const struct bytes *args, uint32_t count,
                                      struct reply *reply);
/* The row among command->parts for this subcommand (in any case); NULL if none. */
const struct command *command_find_part(const struct command *command, struct bytes name);
/* Redis 8's error for an unknown command without arguments. */
void command_reply_unknown_name(struct bytes name, struct reply *reply);
void command_reply_wrong_arity(const struct command *command, struct reply *reply);
bool command_arity_fits(const struct command *command, uint32_t count);
/* Whether the count fits only from LEVEL_OF_REDIS_8 on: see `newer_arguments`. */
static inline bool command_arity_is_newer(const struct command *command, uint32_t count) {
    bool has_newer = command->newer_arguments > 0 || command->takes_conditions;
    return UNLIKELY(has_newer) && count > (uint32_t)command->arity;
}
/* Whether a command with COMMAND_BLOCKING may block with these arguments: see `waits_with`. */
bool command_may_block(const struct command *command, const struct bytes *args, uint32_t count);
/* Where the command runs with these arguments: a row's place, but see `writes_with`. */
enum command_place command_place_of(const struct command *command, const struct storages *storages,
                                    const struct bytes *args, uint32_t count);

/* Where the names that this node's clients use are found: the same rows, the registry itself if
 * none has got another name. The log, rights and scripts know the rows' own. */
const struct command_registry *command_names(const struct command_registry *registry);
/* Redis's rename-command, once all rows are there. `old`: as clients call it by now; no `name`:
 * they find it no more. NULL, or what is wrong. */
const char *command_rename(struct command_registry *registry, struct bytes old, struct bytes name);
/* What clients call a command, or a subcommand's container; empty: nothing. */
struct bytes command_called(const struct command_registry *registry, const struct command *command);

/* All rows in the order in which they were added, subcommands included. */
uint32_t command_registry_count(const struct command_registry *registry);
const struct command *command_registry_at(const struct command_registry *registry, uint32_t index);
/* The container of a subcommand's row, or NULL. */
const struct command *command_parent(const struct command_registry *registry,
                                     const struct command *command);
bool command_is_container(const struct command_registry *registry, const struct command *command);

/* The positions of the keys in these arguments: appended as uint32_t to `positions`, their number
 * returned. False if the arguments don't say (a bad numkeys). */
bool command_key_positions(const struct command *command, const struct bytes *args, uint32_t count,
                           struct buffer *positions);
/* Writes the ACL categories ("@read", …) of a row, implied ones included, as Redis orders them;
 * returns how many. */
enum { COMMAND_CATEGORIES_MAX = 32 };
uint32_t command_categories(const struct command *command,
                            const char *categories[COMMAND_CATEGORIES_MAX]);
bool command_has_category(const struct command *command, const char *category);
/* All categories that there are, in that order. */
uint32_t command_category_names(const char *names[COMMAND_CATEGORIES_MAX]);
/* The enum module of the category with this index in that list; 0 if it belongs to none. */
uint8_t command_category_module(uint32_t index);

/* Seeded from call->seed: the same on every node. */
static inline struct random command_random(const struct command_call *call) {
    struct random random;
    random_init(&random, call->seed);
    return random;
}

/* Exact Redis texts used by many commands. */
#define REPLY_SYNTAX_ERROR "ERR syntax error"
#define REPLY_WRONG_TYPE "WRONGTYPE Operation against a key holding the wrong kind of value"
#define REPLY_NOT_INTEGER "ERR value is not an integer or out of range"
#define REPLY_NOT_FLOAT "ERR value is not a valid float"
#define REPLY_NO_SUCH_KEY "ERR no such key"
#define REPLY_OUT_OF_RANGE "ERR index out of range"
#define REPLY_UNBLOCKED "UNBLOCKED client unblocked via CLIENT UNBLOCK"

/* Parse an argument or reply with Redis's error; false after an error reply. */
bool command_integer(struct command_call *call, uint32_t at, int64_t *value);
bool command_double(struct command_call *call, uint32_t at, double *value);
/* As command_integer, but within 32 bits, with Redis's text for other integers. */
bool command_int(struct command_call *call, uint32_t at, int64_t *value);
/* An integer from `min` up; otherwise answers with `text`, as also for what is no integer. */
bool command_at_least(struct command_call *call, uint32_t at, int64_t min, const char *text,
                      int64_t *value);
/* The `changes_catalog` of a command that does so with any arguments. */
static inline bool command_always_changes_catalog(const struct bytes *args, uint32_t count) {
    (void)args;
    (void)count;
    return true;
}
/* The function of containers ("object"): never called, because command_resolve() finds a
 * subcommand or refuses. */
void command_run_container(struct command_call *call);
/* A container's HELP: its name is taken from the call's row ("object|help"); `lines` are those
 * between the heading and HELP's own two, ended by NULL. */
void command_reply_help(struct command_call *call, const char *const *lines);
/* Redis's words where a subcommand's row allows more arguments than it takes. */
void command_refuse_arguments(struct command_call *call);
/* Argument `at` equals this option word, in any case. */
static inline bool command_option(const struct command_call *call, uint32_t at, const char *word) {
    return bytes_equal_ignoring_case(call->args[at], bytes_of_text(word));
}
