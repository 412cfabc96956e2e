/* initial_users.c: see initial_users.h. */
#include "src/server/acl/initial_users.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/server/acl/log_arguments.h"
#include "src/server/acl/logins.h"
#include "src/server/acl/user_files.h"
#include "src/server/acl/user_lines.h"
#include "src/server/config/bootstrap_plan.h"
#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"

static const uint64_t GIVEN_TO_TELL_US = 3000 * 1000;

enum { HEAD = 4 }; /* "raft users first resetchannels" */

struct initial_users {
    struct log_arguments arguments; /* the users of this node's files, for the log */
    uint32_t named;                 /* count of arguments, without a line implied for "default" */
    bool implies_default;           /* the last argument is such a line, from an ACL file */
    struct buffer of_witness;       /* users_save() */
    uint64_t since_us;
    bool delay_logged;
};

static bool is_given(const struct server *server) {
    return CONFIG_STRING(&server->config, ACLFILE)[0] != '\0' ||
           CONFIG_STRING(&server->config, USER)[0] != '\0';
}

static struct user_rules rules_by(const struct server *server, const struct rights *rights) {
    bool is_open = CONFIG_NUMBER(&server->config, ACL_PUBSUB_DEFAULT) == 0 /* allchannels */;
    return (struct user_rules){.rights = rights, .all_channels = is_open};
}

/* --- reading ------------------------------------------------------------------------------------
 */

static const struct bytes *line_of_default(const struct log_arguments *users) {
    for (uint32_t i = HEAD; i < users->count; i++)
        if (bytes_equal(user_line_name(users->args[i]), BYTES("default"))) return &users->args[i];
    return NULL;
}

static bool lets_anybody_in(struct bytes line, const struct user_rules *by) {
    struct buffer complaint = {0};
    struct user user;
    bool is_open =
        user_line_read(line, by, &user, &complaint) && user_is_free(&user) &&
        (user.flags & (USER_ON | USER_NEEDS_NO_PASSWORD)) == (USER_ON | USER_NEEDS_NO_PASSWORD);
    user_clear(&user);
    buffer_clear(&complaint);
    return is_open;
}

/* Beside `user` lines, of which none is about "default", and where there are none. */
static void add_password(struct server *server, struct log_arguments *users) {
    struct bytes password = CONFIG_BYTES(&server->config, REQUIREPASS);
    struct buffer line = {0}, rule = {0};
    if (password.size == 0) return;
    buffer_append_byte(&rule, '>');
    buffer_append_bytes(&rule, password);
    buffer_append_bytes(&line, BYTES("default on "));
    password_hide(buffer_bytes(&rule), &line);
    buffer_append_bytes(&line, BYTES(" ~* &* +@all"));
    log_arguments_add(users, buffer_bytes(&line));
    buffer_clear(&line);
    buffer_clear(&rule);
}

static bool read_users(struct server *server, struct log_arguments *users, struct buffer *error) {
    const char *name = CONFIG_STRING(&server->config, ACLFILE);
    struct rights *rights = rights_create(server->registry, LEVEL_NEWEST);
    struct user_rules by = rules_by(server, rights);
    struct buffer wrong = {0};
    if (name[0] == '\0') user_lines_add(&server->config, users);
    bool implies_default = false;
    bool is_good = name[0] == '\0' || user_files_read(name, &by, users, &implies_default, &wrong);
    if (!is_good) user_lines_add_remedy(&wrong);
    server->initial_users->named = users->count - implies_default;
    server->initial_users->implies_default = implies_default;
    log_arguments_end(users);
    const struct bytes *line = line_of_default(users);
    if (!is_good)
        buffer_append_format(error, "Aborting startup because of ACL errors: %.*s", (int)wrong.size,
                             wrong.data);
    else if (line == NULL)
        add_password(server, users);
    else
        server->first_users_bind = !lets_anybody_in(*line, &by);
    log_arguments_end(users);
    buffer_clear(&wrong);
    rights_destroy(rights);
    return is_good;
}

/* The line for requirepass is left out, so that CONFIG SET can change that password. */
static bool keep_for_witness(struct server *server, struct buffer *error) {
    struct initial_users *initial = server->initial_users;
    uint32_t count = initial->named + initial->implies_default - HEAD;
    if (count == 0) return true;
    struct storages *scratch = storages_create(0);
    storages_raise_level(scratch, LEVEL_NEWEST);
    struct user_rules by = rules_by(server, storages_rights(scratch, server->registry));
    bool is_set = storages_set_users(scratch, &by, initial->arguments.args + HEAD, count, error);
    if (is_set && storages_users(scratch)->changes > 0)
        users_save(storages_users(scratch), &initial->of_witness);
    storages_destroy(scratch);
    return is_set;
}

struct bytes initial_users_of_witness(const struct server *server) {
    return buffer_bytes(&server->initial_users->of_witness);
}

const struct bytes *initial_users_lines(const struct server *server, uint32_t *count) {
    *count = server->initial_users->named - HEAD;
    return server->initial_users->arguments.args + HEAD;
}

bool initial_users_open(struct server *server, struct buffer *error) {
    server->initial_users = memory_allocate_zeroed(sizeof(*server->initial_users));
    struct log_arguments *users = &server->initial_users->arguments;
    const struct config *config = &server->config;
    bool has_file = CONFIG_STRING(config, ACLFILE)[0] != '\0';
    bool is_open = CONFIG_NUMBER(config, ACL_PUBSUB_DEFAULT) == 0;
    if (has_file && CONFIG_STRING(config, USER)[0] != '\0') {
        buffer_append_format(
            error, "Configuring Redis with users defined in redis.conf and at the same setting an "
                   "ACL file path is invalid. This setup is very likely to lead to configuration "
                   "errors and security holes, please define either an ACL file or declare users "
                   "directly in your redis.conf, but not both.");
        return false;
    }
    log_arguments_add(users, BYTES("raft"));
    log_arguments_add(users, BYTES("users"));
    log_arguments_add(users, BYTES("first"));
    log_arguments_add(users, is_open ? BYTES("allchannels") : BYTES("resetchannels"));
    if (!read_users(server, users, error)) return false;
    if (config_is_witness(config)) return keep_for_witness(server, error);
    server->first_users_wait = users->count > HEAD;
    server->awaits_users = is_given(server);
    return true;
}

void initial_users_close(struct server *server) {
    if (server->initial_users == NULL) return;
    log_arguments_clear(&server->initial_users->arguments);
    buffer_clear(&server->initial_users->of_witness);
    memory_release(server->initial_users);
    server->initial_users = NULL;
}

/* --- telling ------------------------------------------------------------------------------------
 */

void initial_users_describe(const struct server *server, struct bootstrap_plan *plan) {
    const struct log_arguments *users = &server->initial_users->arguments;
    if (users->count == HEAD) return;
    plan->users = is_given(server) ? USERS_FROM_FILE : USERS_FROM_REQUIREPASS;
    plan->users_hash = server->initial_users->named;
    for (uint32_t i = 0; i < users->count; i++)
        plan->users_hash = hash_bytes(users->args[i], plan->users_hash);
    plan->restricts_default =
        server->first_users_bind || CONFIG_BYTES(&server->config, REQUIREPASS).size > 0;
}

/* The plan, if it decides on the users. */
static const struct bootstrap_plan *plan_of(const struct server *server) {
    const struct bootstrap_plan *plan = server->plan;
    return plan != NULL && (plan->users_differ || plan->restores_users) ? plan : NULL;
}

static void log_plan(const struct server *server, const struct bootstrap_plan *plan) {
    if (plan->restores_users)
        log_line(&server->log, LOG_LEVEL_NOTICE,
                 "Bootstrap: the backup's users are restored, except where the configuration "
                 "names a user or a password");
    if (!plan->users_differ) return;
    const struct identity_member *source = identity_member(&server->identity, plan->users_node);
    if (source == NULL) return; /* removed since */
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Bootstrap: the nodes configure different users (user, aclfile, requirepass): using "
             "those of node %u (%s:%u)",
             source->id, source->host, source->port);
}

bool initial_users_follow_plan(struct server *server) {
    const struct bootstrap_plan *plan = plan_of(server);
    if (plan == NULL) return false;
    log_plan(server, plan);
    bool was_open = server_lets_in(server);
    server->first_users_wait = server->awaits_users = true;
    server->first_users_bind = plan->restricts_default || plan->restores_users;
    return was_open;
}

void initial_users_begin(struct server *server) {
    const struct bootstrap_plan *plan = plan_of(server);
    if (plan == NULL) {
        server->awaits_users &= server->tells_users;
        return;
    }
    struct bootstrap_plan own = {0};
    initial_users_describe(server, &own);
    bool has_them = plan->users_node == server->identity.id || plan->users_hash == own.users_hash;
    server->tells_users = plan->users != USERS_NONE && has_them;
}

static uint64_t changes_before(const struct bootstrap_plan *plan) {
    return plan->restores_users ? USERS_RESTORED_CHANGES : 0;
}

static bool are_told(const struct server *server) {
    const struct bootstrap_plan *plan = plan_of(server);
    const struct storages *storages = replica_storages(server->replica);
    uint64_t changes = storages_users(storages)->changes;
    if (plan == NULL) return changes > 0;
    /* A backup's rules may name commands that lower levels do not know. */
    return storages_level(storages) >= LEVEL_OF_PARITY &&
           changes >= changes_before(plan) + (plan->users != USERS_NONE);
}

bool initial_users_are_pending(const struct server *server) {
    bool expects = server->tells_users || plan_of(server) != NULL;
    return server->first_users_wait && expects && !are_told(server);
}

/* Over a backup, only what the files name is sent: a line implied for "default" would replace the
 * backup's rules for that user. */
static void add_planned(const struct server *server, const struct bootstrap_plan *plan,
                        struct log_arguments *arguments) {
    const struct log_arguments *users = &server->initial_users->arguments;
    uint32_t count = plan->restores_users ? server->initial_users->named : users->count;
    bool has_password = count < users->count && CONFIG_STRING(&server->config, ACLFILE)[0] == '\0';
    struct bytes password = CONFIG_BYTES(&server->config, REQUIREPASS);
    char changes[NUMBER_TEXT_MAX], rule[1 + PASSWORD_SIZE] = "#";
    password_digest(password, rule + 1);
    const struct bytes head[] = {
        BYTES("raft"),
        BYTES("users"),
        BYTES("initial"),
        users->args[HEAD - 1],
        bytes_of(changes, number_print_i64(changes, (int64_t)changes_before(plan))),
        bytes_of(rule, has_password && password.size > 0 ? sizeof(rule) : 0),
    };
    log_arguments_add_all(arguments, head, COUNT_OF(head));
    log_arguments_add_all(arguments, users->args + HEAD, count - HEAD);
}

static bool prepare(struct server *server, struct log_arguments *arguments) {
    const struct bootstrap_plan *plan = plan_of(server);
    const struct log_arguments *users = &server->initial_users->arguments;
    if (plan != NULL)
        add_planned(server, plan, arguments);
    else
        log_arguments_add_all(arguments, users->args, users->count);
    return true;
}

static void done(struct server *server, struct bytes reply) {
    if (reply.data[0] == '-')
        log_line(&server->log, LOG_LEVEL_WARNING, "The configured users were not applied: %.*s",
                 (int)reply.size, reply.data);
}

static void log_delay(struct server *server) {
    if (server->initial_users->delay_logged) return;
    server->initial_users->delay_logged = true;
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Bootstrap: still waiting for the initial users: start all nodes. If one is lost, "
             "stop the others, empty their data directories and bootstrap again");
}

static enum proposal_need tend(struct server *server) {
    const struct bootstrap_plan *plan = plan_of(server);
    if (are_told(server)) server->awaits_users = false;
    if (!replica_serves(server->replica)) return PROPOSAL_NOT_NOW;
    uint32_t level = storages_level(replica_storages(server->replica));
    bool is_known = level >= (plan != NULL ? LEVEL_OF_PARITY : LEVEL_OF_USERS);
    bool leads = raft_role(replica_raft(server->replica)) == RAFT_LEADER;
    uint64_t now_us = clock_us();
    if ((!is_known && plan == NULL) || server->initial_users->since_us == 0)
        server->initial_users->since_us = now_us;
    bool is_late = now_us - server->initial_users->since_us >= GIVEN_TO_TELL_US;
    bool waits_for_plan = plan != NULL && !are_told(server);
    if (waits_for_plan && is_late) log_delay(server);
    if (!is_known) return PROPOSAL_NOT_NOW;
    /* Without a plan, if the leader has none, another founder's are the first. */
    bool tells = server->tells_users && (plan != NULL || leads || (is_late && is_given(server)));
    if (tells && !are_told(server)) return PROPOSAL_WANTED;
    /* Another founder may have others, or a restarted node something to catch up with. */
    if (is_late && !waits_for_plan) server->first_users_wait = false;
    return PROPOSAL_NOT_NOW;
}

static bool users_wait(const struct server *server) {
    return server->first_users_wait;
}

static bool are_expected_soon(const struct server *server) {
    return storages_level(replica_storages(server->replica)) >= LEVEL_OF_USERS &&
           initial_users_are_pending(server);
}

static bool closes_gate(struct server *server) {
    return are_expected_soon(server);
}

/* A change of users that reached the log before the first users would keep them out. */
static bool holds(const struct server *server, const struct command *command) {
    return command->level == LEVEL_OF_USERS && strncmp(command->name, "acl|", 4) == 0 &&
           are_expected_soon(server);
}

const struct startup_proposal initial_users_proposal = {
    .is_open = users_wait,
    .tend = tend,
    .prepare = prepare,
    .done = done,
    .retry_us = 1000L * 1000,
    .closes_gate = closes_gate,
    .holds = holds,
};
