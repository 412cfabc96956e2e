/* startup.h: the state machine that turns a node's files into the cluster's users and settings: at
 * bootstrap, and after an edit. It also decides which commands wait meanwhile, and when the node is
 * ready. See docs/internals/server.md#start-up.
 *
 * Pure: control/startup_driver.c gathers the facts and carries out the actions. */
#pragma once

#include "raft/types/members.h"
#include "src/server/config/bootstrap_plan.h"
#include "src/server/config/config_record.h"
#include "src/server/config/log_arguments.h"

struct command;
struct command_registry;
struct startup; /* Opaque. */
struct storages;

/* What the rest of the server may know. Only the state machine writes it. */
struct startup_status {
    bool has_served; /* the node has had a leader */
    bool is_ready;   /* and has announced that */
    bool is_closed;  /* commands wait for the bootstrap or for edits */
    bool may_hold;   /* startup_admit() may hold a command, even if the node is not closed */

    const struct bootstrap_plan *plan; /* being carried out, or NULL */
    bool awaits_users;      /* a new cluster will have users, so no client can log in yet */
    bool restricts_default; /* those do not let every client do everything */
    bool offers_users;      /* this node's may become the first, and the log has none yet */
    bool awaits_source;     /* the directive replicaof is not in the log yet */
    /* The files ask for these, and the log has not decided yet. */
    bool expects_cluster_mode;
    int64_t databases_wanted; /* 0: the cluster has that many */

    /* Of the files, and of a command that the log does not have yet; or MAXMEMORY_UNSET. */
    int64_t configured_maxmemory, deferred_maxmemory;

    bool has_edits;             /* they are not applied yet */
    char edit_error[16];        /* the error code of one that is being retried, or empty */
    struct buffer edited_users; /* of struct bytes: they cannot log in until then */
    bool keeps_password;        /* requirepass was removed, and still is this node's own password */
    const char *differing_directive; /* one in which the files differ from the cluster, or NULL */
    char removal[384];      /* describes a pending removal, without a user's name; or empty */
    uint32_t skipped_edits; /* that the cluster still lacks */
    uint32_t pending_edits; /* those of this start, and then the pending removals */
};

/* Whether this user cannot log in yet, because its configured rules are on their way to the log. */
bool startup_awaits_user(const struct startup_status *status, struct bytes name);

/* What is known once the node belongs to a cluster. */
struct startup_directory {
    uint32_t id;
    char uuid[MEMBER_UUID_SIZE], cluster[MEMBER_UUID_SIZE];
    bool is_alone;      /* it has seen no other member */
    bool is_new;        /* this start has bootstrapped the cluster */
    bool offered_users; /* startup_status.offers_users, when the previous start ended */
    bool has_initial_data;
    const struct bootstrap_plan *own_plan; /* borrowed */
    const char *previous_source;           /* replicaof at the previous start; borrowed */
    uint64_t source_epoch;                 /* last_run_source_epoch() */
    bool has_record;                       /* there is a file `configured` */
    struct bytes record;
    /* Releases without that file have tracked only requirepass: whether it is new, and the digest
     * of the previous one, if any. */
    bool has_new_password;
    struct bytes previous_password;
};

enum source_owner { SOURCE_IS_UNCHECKED, SOURCE_IS_MEMBER, SOURCE_IS_OTHER };

struct startup_facts {
    uint64_t now_us;
    struct storages *storages; /* only read */
    bool is_running;           /* the node has read its log */
    bool is_unloaded;
    bool is_out; /* halted or removed */
    bool is_alone;
    bool has_leader, leads;
    bool serves;        /* so the level is at least the floor; on a witness: it participates */
    bool has_caught_up; /* it has applied all that was committed when it first served */
    bool has_passed_maxmemory; /* likewise, at the last startup_defer_maxmemory() */
    bool level_may_rise;
    const struct members *members;
    uint32_t witnesses; /* bits 1 << id */

    struct bytes reply; /* to the last proposal, in one step only; otherwise empty */
    bool is_submitting; /* a proposal has no reply yet */
    bool is_writing_record;
    bool is_writing_users; /* the file `access` does not have the applied ones yet */
    enum source_owner source_owner;
};

/* The caller zeroes it first, and calls startup_actions_clear() afterwards. */
struct startup_actions {
    struct log_arguments proposal; /* a command to submit, unless it is empty */
    struct buffer log;             /* lines with a final zero, each after a byte: enum log_level */
    bool writes_record;            /* startup_encode_record() */
    bool removes_plan;
    bool checks_source; /* for startup_facts.source_owner */
    bool records_source;
    bool renews_source;  /* the recorded directive stands for the cluster's present source */
    bool polls_join;     /* for `cluster-meet` */
    bool reviews_logins; /* of the clients that have shown no credentials */
    bool opens;          /* waiting commands may run now */
    bool announces;      /* that the node is ready */
    bool exits;          /* an edit was refused */
};

void startup_actions_clear(struct startup_actions *actions);

/* `users` has "name rule …" for each user that the files name. The other two are borrowed. Call it
 * while `config` still has the files' values. */
struct startup *startup_create(const struct config *config, const struct command_registry *registry,
                               bool has_config_file, const struct log_arguments *users);
void startup_destroy(struct startup *startup); /* NULL is allowed. */
const struct startup_status *startup_status(const struct startup *startup);

/* Fills in the users of this node's own plan. */
void startup_describe_users(const struct startup *startup, struct bootstrap_plan *plan);
/* Before startup_begin(), if there is a merged plan, which is borrowed. */
void startup_follow_plan(struct startup *startup, const struct bootstrap_plan *plan,
                         struct startup_actions *actions);
/* Returns false with one line in `error` if the node must not start. */
bool startup_begin(struct startup *startup, const struct startup_directory *directory,
                   const struct startup_facts *facts, struct startup_actions *actions,
                   struct buffer *error) MUST_USE;

/* Call after each event-loop iteration, unless it is idle. */
void startup_step(struct startup *startup, const struct startup_facts *facts,
                  struct startup_actions *actions);
bool startup_is_idle(const struct startup *startup, const struct storages *storages,
                     uint64_t now_us);
void startup_encode_record(const struct startup *startup, struct buffer *out);

enum startup_verdict {
    STARTUP_RUNS,
    STARTUP_DELAYS, /* it waits, and runs if that takes too long: an operator may depend on it */
    STARTUP_HOLDS,  /* it waits, and is refused if that takes too long */
};
enum startup_verdict startup_admit(const struct startup *startup, const struct startup_facts *facts,
                                   const struct command *command, bool is_logged_in);

/* Whether the default user has a password from its line in this node's files, or like that line has
 * none. */
bool startup_has_password_of_line(const struct startup *startup, struct storages *storages);

/* "name rule …" for each user of the files, as this node last read or wrote them. */
const struct log_arguments *startup_stored_users(const struct startup *startup);

/* For a CONFIG SET that cannot enter the log now; MAXMEMORY_UNSET withdraws it. `is_authorized` is
 * false if this node may have admitted the client by outdated users. */
void startup_defer_maxmemory(struct startup *startup, const struct startup_facts *facts,
                             int64_t value, bool is_authorized);

/* A file that the server has written or loaded is no edit at the next start. `config` is what that
 * start would read, and `users` are the lines of the ACL file. */
void startup_note_rewrite(struct startup *startup, const struct config *config,
                          struct startup_actions *actions);
/* The same for only these items. `users` come from `config` or from its ACL file. */
void startup_note_items(struct startup *startup, const struct config_items *items,
                        const struct config *config, const struct log_arguments *users,
                        struct startup_actions *actions);
void startup_note_acl_save(struct startup *startup, const struct log_arguments *users,
                           struct startup_actions *actions);
/* This one counts only once the cluster has these users. */
void startup_note_acl_load(struct startup *startup, const struct storages *storages,
                           const struct log_arguments *users);
