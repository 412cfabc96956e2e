/* config.h: the directives of redis.conf, told once, and their values.
 *
 * Pure: no file, no environment; config_file.c reads files, server.c applies changes. Each row of
 * CONFIG_ROWS (config_rows.h) names a directive, its bounds, its default, where it lives and, when
 * it is accepted without effect, why. CONFIG GET, SET and REWRITE, the file parser, start-up's
 * notes and the tests all follow the table.
 *
 * Ownership: a config owns its texts; config_text() lends until the row is next assigned. */
#pragma once

#include "base/buffer.h"
#include "base/offset_index.h"
#include "storages/core/structures/renamed_commands.h"

enum config_kind {
    CONFIG_INTEGER,
    CONFIG_MEMORY,            /* bytes, with Redis's units */
    CONFIG_MEMORY_OR_PERCENT, /* a percentage stands as a negative number */
    CONFIG_OCTAL,
    CONFIG_FRACTION, /* above 0 and below 1; the number is the bits of the double */
    CONFIG_REAL,     /* finite and not negative; likewise */
    CONFIG_BOOLEAN,
    CONFIG_CHOICE,
    CONFIG_EVENTS,  /* letters, each a class of keyspace events */
    CONFIG_MODULES, /* names, in one argument or several; the number is bits of enum module */
    CONFIG_TEXT,
    CONFIG_LIST, /* several arguments; stands as one text with single spaces */
};

enum config_flag {
    CONFIG_MUTABLE = 1 << 0,   /* CONFIG SET may change it */
    CONFIG_CLUSTER = 1 << 1,   /* one value for the cluster, stored in the Raft log */
    CONFIG_RESTRICTS = 1 << 2, /* other values than the default promise what is not enforced */
    CONFIG_REFUSED = 1 << 3,   /* any other value than the default ends the start: see note */
    CONFIG_PROTECTED = 1 << 4, /* CONFIG SET only with enable-protected-configs */
    CONFIG_SECRET = 1 << 5,    /* never logged */
    CONFIG_AT_START = 1 << 7,  /* CONFIG SET stores the value, but only a start reads it */
    CONFIG_HIDDEN = 1 << 8,    /* CONFIG GET shows it by its whole name, not by a pattern */
    CONFIG_FILE_ONLY = 1 << 9, /* a file may have the line; CONFIG GET and SET know of none */
    CONFIG_CUT = 1 << 10, /* who asks for more than the maximum gets the maximum, and is told */
    CONFIG_CONTENTS = 1 << 11, /* names a file: the same name again means what it holds by now */
    CONFIG_NEWER = 1 << 12,    /* not in Redis 7.0: CONFIG_HIDDEN unless redis-compatibility is 8 */
    CONFIG_NEWER_ALIAS = 1 << 13, /* the same, for its alias only */
    CONFIG_PER_NODE = 1 << 14, /* a SETTING() without CONFIG_CLUSTER: files do not reach the log */
    /* What a new member gets (CONFIG EXPORT, `hamok add`), and where `hamok set` applies a value.
     * A node setting without the first four flags should be equal on all data nodes. */
    CONFIG_OWN = 1 << 15,         /* concerns only this node, and is not exported */
    CONFIG_UNIQUE = 1 << 16,      /* likewise, and one value for all nodes would be wrong */
    CONFIG_MACHINE = 1 << 17,     /* a path or an address, which another machine may not have */
    CONFIG_EXCLUSIVE = 1 << 18,   /* two nodes on one machine cannot have the same value */
    CONFIG_LINKS = 1 << 19,       /* a change can disconnect the nodes from each other */
    CONFIG_DATA_ONLY = 1 << 20,   /* a witness does not need it, or has another default */
    CONFIG_BEFORE_JOIN = 1 << 21, /* a node must not start without it, so it is always copied */
};

enum { IO_THREADS_MAX = 128 }; /* with the main thread */

enum config_sync { CONFIG_SYNC_EACH_SECOND, CONFIG_SYNC_ALWAYS, CONFIG_SYNC_NEVER };
enum config_role { CONFIG_ROLE_DATA, CONFIG_ROLE_WITNESS };
enum config_port_mode { CONFIG_PORT_MODE_CLUSTER, CONFIG_PORT_MODE_STANDALONE };
enum config_pipeline_order { CONFIG_ORDER_CONNECTION, CONFIG_ORDER_SLOT };
enum config_tls { CONFIG_TLS_NO, CONFIG_TLS_YES, CONFIG_TLS_AUTO };
enum config_read_mode { CONFIG_READ_LEASE, CONFIG_READ_INDEX, CONFIG_READ_LOCAL };

struct config_choice {
    const char *name;
    int64_t value;
};

/* Checks a LIST's arguments and writes its canonical text. NULL, or what is wrong. `before` is the
 * text so far when a file gives the directive more than once; else empty. */
typedef const char *config_list_function(const struct bytes *arguments, uint32_t count,
                                         struct bytes before, struct buffer *text);

struct config_row {
    const char *name, *alias; /* alias: NULL if none */
    const char *standard;     /* the default, as in a file; NULL: `setting_default` */
    int64_t setting_default;  /* CONFIG_CLUSTER: the default in setting_rows.h */
    const char *note;         /* why it has no effect, or why it is refused; NULL if it works */
    enum config_kind kind;
    uint32_t flags;
    int64_t minimum, maximum;            /* INTEGER, MEMORY, OCTAL, and all CONFIG_CLUSTER rows */
    const struct config_choice *choices; /* CHOICE: ends with a NULL name */
    config_list_function *list;          /* LIST; TEXT with a check of its own */
};

#include "src/server/config/config_rows.h"

#define CONFIG_ENUMERATOR(symbol, ...) CONFIG_##symbol##_ROW,
enum config_id { CONFIG_ROWS(CONFIG_ENUMERATOR, CONFIG_ENUMERATOR) CONFIG_ROW_COUNT };
#undef CONFIG_ENUMERATOR

extern const struct config_row config_rows[CONFIG_ROW_COUNT];

struct config_value {
    int64_t number;
    char *text; /* TEXT and LIST; owned */
    size_t size;
    bool given;              /* by a file or an argument, not only by default */
    bool is_from_client;     /* CONFIG SET has assigned it */
    bool is_argument;        /* the command line has it; not copied */
    bool implied;            /* `given` only as the consequence of a rename-command line */
    bool cut;                /* more was asked for (CONFIG_CUT) */
    bool has_extra_line_end; /* a secret's file: see secret_files_check_upgrade(); not copied */
    bool overrides;          /* an earlier line had `overridden`; these two are not copied */
    int64_t overridden;
    uint8_t percent; /* maxmemory: `number` is this share of config.system_memory; 0: it is not */
    /* config_hash() of the files' value when this node last read or wrote it; not copied. */
    uint64_t stored_hash;
};

struct config {
    struct config_value values[CONFIG_ROW_COUNT];
    uint64_t system_memory;  /* bytes; set it before maxmemory is assigned. Not copied */
    bool names_contents;     /* a client names a file of a CONFIG_CONTENTS row; not copied */
    bool loads_module;       /* it has a `loadmodule` line for a built-in module; not copied */
    bool lacks_file;         /* one of its files could not be read; not copied */
    struct buffer renamings; /* of rename-command: a line each, two words as a file has them; nor
                                is this */
    struct renamed_commands renamed_commands; /* the result of those lines; not copied */
    struct buffer overridden_password;        /* of an earlier requirepass; not copied */
    struct buffer module_warnings;            /* module_lines.h: one line each; not copied */
    struct buffer included;                   /* the files, a line each; not copied */
    struct offset_index user_index;           /* of the `user` lines, by name; not copied */
    size_t users_of_earlier_files;            /* bytes of those lines */
};

/* Some directives and users. A zeroed one is empty, and its owner clears `users`. */
struct config_items {
    bool has_row[CONFIG_ROW_COUNT]; /* the row of `user` stands for all users */
    struct buffer users;            /* names, a line each */
    struct bytes included_users;    /* likewise: those that need no line in the main file */
};
void config_items_add_user(struct config_items *items, struct bytes name);
bool config_items_have_user(const struct config_items *items, struct bytes name);
bool config_items_have_users(const struct config_items *items);

/* The value of directive PORT is CONFIG_NUMBER(config, PORT). */
#define CONFIG_NUMBER(config, symbol) ((config)->values[CONFIG_##symbol##_ROW].number)
#define CONFIG_IS_ON(config, symbol) (CONFIG_NUMBER(config, symbol) != 0)
#define CONFIG_STRING(config, symbol) ((const char *)(config)->values[CONFIG_##symbol##_ROW].text)
/* Of a password, which may hold zero bytes. */
#define CONFIG_BYTES(config, symbol)                                                               \
    bytes_of((config)->values[CONFIG_##symbol##_ROW].text,                                         \
             (config)->values[CONFIG_##symbol##_ROW].size)
#define CONFIG_IS_GIVEN(config, symbol) ((config)->values[CONFIG_##symbol##_ROW].given)

void config_init(struct config *config); /* every row at its default */
void config_clear(struct config *config);
void config_copy(struct config *to, const struct config *from); /* `to`: initialised */
void config_copy_value(struct config *to, const struct config *from, enum config_id id);

/* Users as ACL LIST shows them, a line each, as the lines that a file has. */
void config_set_users(struct config *config, struct bytes lines);
/* The following lines come from another file or from the command line. They may define a user
 * again, because CONFIG REWRITE also writes the users of included files and of the command line. */
void config_change_file(struct config *config);
/* Takes the next line off `*rest`, which starts as the text of the `user` row. Skips a line if a
 * later one defines the same user. `index` starts zeroed and is the caller's to clear. */
bool config_next_user(const struct config *config, struct offset_index *index, struct bytes *rest,
                      struct bytes *line);
/* requirepass; any text will do. */
void config_set_password(struct config *config, struct bytes password);
/* The value of `replicaof`: "host port", or empty. */
void config_set_source(struct config *config, struct bytes address);

/* The row that names the file from which this secret comes; CONFIG_ROW_COUNT if none is given. */
enum config_id config_secret_file(const struct config *config, enum config_id id);

/* By name or alias, in any case; CONFIG_ROW_COUNT if there is none. */
enum config_id config_find(struct bytes name);
/* Row names that look like this one, for a hint: NULL if none is near. */
const char *config_nearest(struct bytes name);

enum config_source { CONFIG_FROM_FILE, CONFIG_FROM_CLIENT };
/* Validates and takes over a value. False with a text in `error` (Redis's where it has one); then
 * nothing has changed. */
bool config_assign(struct config *config, enum config_id id, enum config_source source,
                   const struct bytes *arguments, uint32_t count, struct buffer *error) MUST_USE;
/* The value in the form of CONFIG GET. */
void config_print(const struct config *config, enum config_id id, struct buffer *out);
/* The same of a value that the config does not have. */
void config_print_number(enum config_id id, int64_t number, struct buffer *out);
/* The default as a file would give it, such as "512mb". */
void config_print_default(enum config_id id, struct buffer *out);
bool config_is_standard(const struct config *config, enum config_id id);
/* Whether the value promises a restriction that is not enforced, which deserves a warning. */
bool config_is_unenforced(const struct config *config, enum config_id id);
bool config_is_equal(const struct config *a, const struct config *b, enum config_id id);
/* Equal for values that mean the same in a file. For a secret from a file, it covers the path. */
uint64_t config_hash(const struct config *config, enum config_id id);
/* Whether it is a node setting that should be equal on all data nodes, and no secret or path. */
bool config_is_shared(enum config_id id);
/* TLS on the connections that this node dials. AUTO, the default of a node with only a TLS port,
 * encrypts them but lets no certificate replace raft-secret, because clients have certificates too.
 */
enum config_tls config_link_tls(const struct config *config);
/* Other nodes have to prove who they are: by a secret, or by a certificate for their address. */
bool config_guards_peers(const struct config *config);
/* Whether it has `enabled-modules` or a `loadmodule` line. */
bool config_chooses_modules(const struct config *config);
bool config_is_witness(const struct config *config);
/* A cluster setting that exists for old logs and backups. Its directive has no effect. */
static inline bool config_has_no_choice(enum config_id id) {
    return (config_rows[id].flags & CONFIG_CLUSTER) != 0 && config_rows[id].note != NULL;
}
/* `raft-log no`: persistence/memory_only.h. */
static inline bool config_is_memory_only(const struct config *config) {
    return !CONFIG_IS_ON(config, RAFT_LOG);
}
/* The row's note, as it applies to this node. */
const char *config_note(const struct config *config, enum config_id id);
/* The directive that lets this node reply before a write is synced, or NULL. */
const char *config_why_unsynced(const struct config *config);
/* After all files and arguments: gives a witness its own defaults. */
void config_apply_role(struct config *config);
/* `maxmemory`, or 0 on a witness, which has no data to limit. */
int64_t config_maxmemory(const struct config *config);
/* Convert `maxmemory` to and from the form of the replicated setting (setting_rows.h). */
int64_t config_maxmemory_setting(const struct config *config);
void config_set_maxmemory(struct config *config, int64_t setting);
/* `memory-limit`, or else config.system_memory. */
uint64_t config_system_memory(const struct config *config);
/* By which other nodes know this one: `port`, or `tls-port` where that is the only one. */
int64_t config_own_port(const struct config *config);

/* After all files and arguments: keeps CONFIG GET appendfsync from promising too much. */
void config_settle(struct config *config);

/* client-output-buffer-limit, by class. Bytes and seconds; 0: no limit. */
enum config_client_class { CONFIG_CLASS_NORMAL, CONFIG_CLASS_REPLICA, CONFIG_CLASS_PUBSUB };
struct config_output_limit {
    uint64_t hard_bytes, soft_bytes, soft_seconds;
};
struct config_output_limit config_output_limit(const struct config *config,
                                               enum config_client_class client_class);

/* Memory sizes as Redis reads them: "64mb" is 64 * 1024 * 1024, "64m" 64 * 1000 * 1000, "" is 0;
 * what is too large becomes the largest there is. */
bool config_parse_memory(struct bytes text, int64_t *value);
