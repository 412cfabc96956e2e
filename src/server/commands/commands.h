/* commands.h: the server's own command families, and what their functions share.
 *
 * Their rows are SESSION (they touch the client's session, as soon as they are parsed) or LOCAL
 * (in their turn among the client's replies). Ids: connection 700-719, CLIENT 720-749, CONFIG
 * 750-769, server 770-799, SLOWLOG, COMMANDLOG, LATENCY and MONITOR 800-819, ACL 820-839, BGSAVE
 * and kin 840-849, MIGRATE 850, HOTKEYS 852-859, MEMORY and MODULE 860-869; RAFT 672-679, about
 * members 680-689. */
#pragma once

#include "src/server/client/client.h"
#include "storages/core/command/command.h"

const struct command_family *connection_family(void);
const struct command_family *client_family(void);
const struct command_family *tracking_family(void); /* CLIENT TRACKING and its kin */
const struct command_family *config_family(void);
const struct command_family *server_family(void);
const struct command_family *debug_family(void);
const struct command_family *observer_family(void);
const struct command_family *command_log_family(void);
const struct command_family *hotkeys_family(void);
const struct command_family *wait_family(void);
const struct command_family *acl_family(void);
const struct command_family *shard_family(void);
const struct command_family *save_family(void);
const struct command_family *migrate_family(void);
const struct command_family *psync_family(void); /* SYNC, PSYNC, REPLCONF */
const struct command_family *replicaof_family(void);
const struct command_family *memory_family(void); /* MEMORY, but for a key's; MODULE */
const struct command_family *raft_family(void);
const struct command_family *raft_member_family(void);
const struct command_family *raft_skip_family(void);
const struct command_family *precheck_family(void);

enum { COMMANDS_ID_DEBUG = 776, COMMANDS_ID_RAFT_CRASH = 698 }; /* locked by enable-debug-command */
enum { COMMANDS_ID_CLUSTER = 790, COMMANDS_ID_RAFT_HEALTH = 834 };
/* Whether RAFT CRASH aborts this process when it is applied. */
void commands_allow_crash(bool allowed);

/* Replica's question between two commands (replica_config.turn_is_long). */
bool commands_turn_is_long(void *driver, const struct session *session);
/* Who may log in is not known yet. */
extern const char commands_still_loading[];
/* What CLUSTER replies instead of LOADING. */
extern const char commands_cluster_loading[];
/* Whether the command is an AUTH or HELLO that the node can
 * neither accept nor reject before it has applied more of the log. */
bool commands_login_is_undecided(struct session *session, const struct command *command,
                                 const struct bytes *args, uint32_t count);
/* replica_config.try_login */
struct login commands_try_login(struct session *session, const struct command *command,
                                const struct bytes *args, uint32_t count, struct bytes *name);
extern const char commands_master_down[];
/* Replica's admission (replica_config.admit): NOAUTH, OOM, DEBUG's lock. */
struct verdict commands_admit(struct session *session, const struct command *command);
struct verdict commands_admit_login(struct session *session, const struct command *command,
                                    const struct bytes *args, uint32_t count);
/* A Redis replica may send only replication commands. False: it is being disconnected. */
bool commands_admit_from_replica(struct client *client, const struct command *command);
/* Its "OOM" is to be of now (replica_config.look_at_memory). */
void commands_look_at_memory(const struct session *session);
/* Its question about a session that awaits its user (replica_config.log_in): a certificate says who
 * that is. */
void commands_log_in_certified(struct session *session, bool users_are_known);
/* redis.log() of a script. */
void commands_write_line(const struct session *session, int level, struct bytes text);

/* Makes `node` the leader, or any other voter if it is 0. The call waits until that is done. */
void commands_transfer_leadership(struct command_call *call, uint32_t node);

/* CLUSTER MEET, with at least two arguments. */
void commands_cluster_meet(struct command_call *call);
/* For a command that needs the Raft log: true after an error reply, if the node has none. */
bool commands_refuse_if_memory_only(struct command_call *call, const char *advice);
/* Whether the client may run this subcommand. `argument` may be NULL. */
bool commands_may_run(const struct command_call *call, const char *name, const char *subcommand,
                      const char *argument);
/* A backup has the users' password hashes, which ACL LIST shows too. */
bool commands_may_read_users(const struct command_call *call);

/* All users there are, in their order, each a line as redis.conf and ACL files have it. */
void acl_print_users(const struct command_call *call, struct buffer *text);

/* What a container answers to HELP: the lines between Redis's head and foot. */
void commands_reply_help(struct command_call *call, const char *const *lines, uint32_t count);

/* A name for a connection or library: printable ASCII without spaces. */
bool commands_is_plain_name(struct bytes name);

/* Of the subcommands of SLOWLOG, COMMANDLOG and LATENCY. */
#define COMMANDS_LOG_FLAGS (COMMAND_ADMIN | COMMAND_LOADING | COMMAND_STALE)

/* What the rows of RAFT's subcommands share, but for those that the log runs. */
#define COMMANDS_RAFT_ROW .place = COMMAND_LOCAL, .group = "server", .since = "7.0.0"

#define COMMANDS_NAME_ERROR                                                                        \
    "ERR Client names cannot contain spaces, newlines or special characters."
