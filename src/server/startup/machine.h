/* machine.h: the inside of struct startup, shared by the files of this folder. */
#pragma once

#include "src/server/os/log.h"
#include "src/server/startup/configured.h"
#include "src/server/startup/startup.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"

enum startup_phase {
    PHASE_OPENING, /* the node has no cluster yet */
    PHASE_LOADING, /* it has had no leader yet; a witness stays here */
    PHASE_CATCHING_UP,
    PHASE_APPLYING,  /* the edits */
    PHASE_RECORDING, /* the files, for the next start */
    PHASE_RUNNING,
    PHASE_REFUSED, /* the node exits */
};

/* The items of the queue, by priority. One command is in flight at a time. */
enum proposal {
    PROPOSAL_CLAIM,
    PROPOSAL_SETTINGS,
    PROPOSAL_USERS,
    PROPOSAL_SOURCE,
    PROPOSAL_DATABASES,
    PROPOSAL_MIN_REPLICAS,
    PROPOSAL_SCRIPT_NAMES,
    PROPOSAL_WITHDRAWAL,
    PROPOSAL_EDIT,
    PROPOSAL_REMOVAL,
    PROPOSAL_MAXMEMORY,
    PROPOSAL_COUNT,
};

/* An edit of a user has two parts, which are decided separately. A setting has only a value. */
enum edit_part { PART_VALUE = 1, PART_PASSWORDS = 2, PART_ALL = 3 };

/* What becomes of the parts in which the files differ from the cluster. */
struct edit_decision {
    unsigned applied;
    unsigned removed; /* they need all data members */
    unsigned outdated;
    bool is_edit;     /* false: the line is as it was, or has no effect */
    bool is_omission; /* a part is removed, or would be if it were not outdated */
};

struct first_settings {
    bool is_open;
    bool has_begun;           /* some are in the log */
    bool defers_min_replicas; /* this run has seen a cluster without that setting */
    uint64_t since_us; /* the last attempt, or the last sign that the leader has more to do */
    int64_t values[CONFIG_ROW_COUNT]; /* of the files, or of the plan */
    bool was_set[CONFIG_ROW_COUNT];   /* the log has had a value other than the default */
};

struct first_users {
    bool is_open;
    bool are_own; /* this node may propose them */
    bool is_delay_logged;
    bool has_seen_backup; /* and has compared its users with these */
    uint64_t since_us;
    struct log_arguments command; /* RAFT USERS first */
    uint32_t named;               /* of its arguments: those before an implied line */
};

struct script_names {
    uint64_t proposed,
        accepted; /* the cluster's list at a proposal, and at one without an effect */
    bool has_warned;
};

struct deferred_maxmemory {
    bool is_authorized, is_replaying;
    uint64_t edits, user_changes; /* the counts at the command, or at the end of the replay */
};

struct edit_queue {
    struct config_item **items; /* of the record; "user:default" stands for requirepass too */
    uint32_t count, next;
    struct edit_decision decision; /* of the next one */
};

struct removal_state {
    struct config_item *completed; /* of the proposal in flight; NULL: that is a ballot */
    uint64_t value;                /* of that removal */
    enum edit_scope scope;         /* of that ballot */
    bool is_settled;               /* the log has this node's votes, or has failed to take them */
    bool has_settled;              /* once since the start */
    bool has_withdrawn;            /* the votes for lines that are back, before the edits */
    bool has_drops;                /* the record has some that the log lacks */
    bool keeps_source;             /* the cluster has refused the removal of replicaof */
    uint64_t pending, logged;      /* hashes of what is pending */
    uint64_t pending_us;           /* since when */
};

struct startup {
    enum startup_phase phase;
    struct startup_status status;
    const struct config *config;
    const struct command_registry *registry;
    struct startup_directory directory; /* without its bytes */
    uint64_t author;                    /* this node in the edit history */
    uint64_t began_us, served_us;
    uint64_t review_us, compare_us; /* when removals and differences are looked at next */

    enum proposal submitted; /* or PROPOSAL_COUNT */
    uint64_t retry_us[PROPOSAL_COUNT];
    uint32_t level; /* for which those times hold */

    struct first_settings settings;
    struct first_users users;
    struct script_names names;
    struct deferred_maxmemory maxmemory;
    bool is_source_edited, is_source_dropped;

    struct configured files;
    struct config_record record;
    struct edit_queue edits;
    struct removal_state removals;
    uint64_t followed[EDIT_SCOPES]; /* the history is searched for completed removals up to here */
    uint64_t scanned[EDIT_SCOPES];  /* likewise, for config_item.noted */
    uint64_t missed[EDIT_SCOPES];   /* the last entry that was forgotten before that */
    uint64_t state_at_start;        /* a hash of the users and settings */
    uint64_t state_at_review;       /* likewise, when the skipped edits were counted; or 0 */
    bool compares;                  /* the differences are to be logged */
    struct log_arguments loaded;    /* the users of an ACL LOAD that may not be applied yet */
    bool awaits_load;
    uint64_t load_changes; /* of the cluster's users, when those were last compared */
    uint64_t load_lists;   /* users.lists at the command */
};

struct step {
    struct startup *startup;
    const struct startup_facts *facts;
    struct startup_actions *actions;
    struct storages *storages; /* of the facts */
};

PRINTF_LIKE(3, 4)
void step_log(const struct step *step, enum log_level level, const char *format, ...);

static inline uint32_t step_level(const struct step *step) {
    return storages_level(step->storages);
}

static inline struct user_rules step_user_rules(const struct step *step) {
    return (struct user_rules){storages_rights(step->storages, step->startup->registry),
                               step->startup->files.all_channels};
}

/* ERR is the cluster's decision. Other errors say that it cannot decide now. */
static inline bool reply_is_refusal(struct bytes reply) {
    return bytes_equal(bytes_slice(reply, 0, strlen("-ERR ")), BYTES("-ERR "));
}

/* Except -INCOMPLETE, whose command has been executed. */
static inline bool reply_is_failure(struct bytes reply) {
    return reply.data[0] == '-' &&
           !bytes_equal(bytes_slice(reply, 0, strlen("-INCOMPLETE ")), BYTES("-INCOMPLETE "));
}

/* Each item of the queue has a function that may add a proposal to the actions while the node
 * serves, and one that takes the reply. */

/* --- first_settings.c ------------------------------------------------------------------------- */

void first_settings_init(struct startup *startup);
void first_settings_follow_plan(const struct step *step);
void first_settings_begin(const struct step *step); /* when the node first serves */
void first_settings_tend(const struct step *step);
/* Whether some that all members support are missing. */
bool first_settings_are_due(const struct step *step);
void first_settings_propose(const struct step *step);
void first_settings_done(const struct step *step, struct bytes reply);
void databases_propose(const struct step *step);
/* A line for min-replicas-to-write may be older than the setting. It waits for an upgrade. */
bool min_replicas_are_supported(const struct step *step);
void min_replicas_propose(const struct step *step);
/* Whether the claim of `cluster-slots` has yet to enter the log. */
bool claim_is_pending(const struct startup *startup, const struct storages *storages);
bool claim_is_joining(const struct startup *startup, const struct storages *storages);
void claim_propose(const struct step *step);

/* --- first_users.c ---------------------------------------------------------------------------- */

void first_users_init(struct startup *startup);
void first_users_follow_plan(const struct step *step);
void first_users_begin(const struct step *step);
void first_users_tend(const struct step *step);
/* Whether this node expects them and has not applied them yet. */
bool first_users_are_pending(const struct startup *startup, const struct storages *storages);
void first_users_propose(const struct step *step);
void first_users_done(const struct step *step, struct bytes reply);

/* --- first_source.c --------------------------------------------------------------------------- */

void first_source_begin(const struct step *step);
void first_source_caught_up(const struct step *step);
void first_source_propose(const struct step *step);
void first_source_done(const struct step *step, struct bytes reply);
/* Changes when the cluster begins or ceases to follow a source. */
uint64_t first_source_hash(const struct step *step);

/* --- script_names.c --------------------------------------------------------------------------- */

bool script_names_are_due(const struct step *step);
void script_names_propose(const struct step *step);
void script_names_done(const struct step *step, struct bytes reply);
void script_names_add_edit(const struct step *step);
void script_names_warn(const struct step *step); /* only the first call */

/* --- deferred_maxmemory.c --------------------------------------------------------------------- */

void deferred_maxmemory_tend(const struct step *step);
void deferred_maxmemory_propose(const struct step *step);

/* --- edit_decision.c -------------------------------------------------------------------------- */

/* Whether the history notes all changes of this scope, and its removals reach all members. */
bool edits_are_tracked(const struct storages *storages, enum edit_scope scope);
/* The hash of the item's line. For "default" it is that of requirepass, unless its line is new. */
uint64_t edit_value(const struct startup *startup, struct bytes name);
struct edit_decision edit_decide(const struct step *step, const struct config_item *item);
/* Whether a removal of the item was cancelled since this node had its line in force. */
bool edit_is_cancelled(const struct step *step, const struct config_item *item);
/* The `value` of the removal that would give these parts what the files have. `item` is NULL if the
 * files have never had it. */
uint64_t edit_removal_value(const struct step *step, const struct config_item *item,
                            unsigned parts);
enum { REMOVAL_OF_WHOLE_LINE = 1 << 3 }; /* a bit of that value: the files have no other value */
static inline unsigned edit_removal_parts(uint64_t value) {
    return value >> 1 & PART_ALL;
}
/* A hash of what the cluster has. */
uint64_t edit_hash_of_cluster(const struct step *step, struct bytes name);
/* Fills config_record.states. */
void edits_record_states(const struct step *step);
/* Sets config_record.default_passwords and default_is_off from the present files. */
void edit_record_default_line(struct startup *startup);
/* Notes in the record that these parts of the item's edit were skipped, or none. */
void edit_note_skipped(const struct step *step, struct config_item *item, unsigned parts);
/* Whether the cluster still lacks them. */
bool edit_is_missing(const struct step *step, const struct config_item *item);
/* Adds "RAFT EDIT" and its numbers, on the condition that the history still has this count. */
void edit_add_head(const struct step *step, struct edit edit, uint64_t count);
/* Adds the command that gives these parts what the files have. */
void edit_add_command(const struct step *step, struct bytes name, unsigned parts);

/* --- edit_texts.c ----------------------------------------------------------------------------- */

/* "maxmemory-policy noeviction", "user alice", "removal of requirepass" */
void edit_print(const struct step *step, struct bytes name, unsigned parts, struct buffer *out);
/* The command with which an operator applies it. */
void edit_print_remedy(const struct step *step, struct bytes name, unsigned parts,
                       struct buffer *out);
/* The line of a pending removal and that command, on any node. */
struct removal_texts {
    struct buffer line, remedy;
};
struct removal_texts removal_print(const struct step *step, const struct config_item *item,
                                   uint64_t value, bool hides_user);

/* --- edits.c ---------------------------------------------------------------------------------- */

bool edits_begin(const struct step *step, const struct startup_directory *directory,
                 struct buffer *error) MUST_USE;
void edits_prepare(const struct step *step); /* when the node has caught up */
void edits_propose(const struct step *step);
void edits_done(const struct step *step, struct bytes reply);
void edits_finish(const struct step *step); /* when all are done */
void edits_follow(const struct step *step); /* from then on */
/* Whether the edit or removal of the first item has to wait for that of the second. */
bool edit_must_follow(const struct step *step, struct bytes name, struct bytes other);

/* --- removal_votes.c -------------------------------------------------------------------------- */

/* Whether a removal needs no other member. */
bool removal_is_immediate(const struct step *step, enum edit_scope scope);
/* Notes in the record that this start has dropped these parts. */
void removal_drop(const struct step *step, struct config_item *item, unsigned parts);
void withdrawal_propose(const struct step *step);
void removal_propose(const struct step *step);
void removal_done(const struct step *step, struct bytes reply);
void removals_report(const struct step *step);

/* --- differences.c ---------------------------------------------------------------------------- */

/* Whether these lines of an ACL file describe exactly the cluster's users. */
bool users_match_cluster(const struct step *step, const struct log_arguments *users);
/* The name of a configured directive from which the cluster differs, or NULL. */
const char *find_difference(const struct step *step, bool logs);
