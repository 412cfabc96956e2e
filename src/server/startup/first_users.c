/* first_users.c: the first users of a new cluster. Those of one node enter the log in one entry: of
 * the node that the plan names, or without a plan of the leader. */
#include "base/config/config_text.h"
#include "base/hash.h"
#include "src/server/startup/machine.h"
#include "storages/core/acl/user_comparison.h"
#include "storages/core/acl/users.h"
#include "storages/generic/user_commands.h"

/* How long another bootstrap node leaves this to the leader. */
static const uint64_t leader_wait_for_users_us = 3000L * 1000;

enum { USERS_HEAD = 4 }; /* "raft users first resetchannels" */

static bool names_users(const struct configured *files) {
    return files->has_acl_file || files->users.count > 0;
}

static bool lets_everybody_in(const struct startup *startup, struct bytes line) {
    const uint32_t open = USER_ON | USER_NEEDS_NO_PASSWORD;
    struct rights *rights = rights_create(startup->registry);
    struct user_rules by = {rights, startup->files.all_channels};
    struct buffer complaint = {0};
    struct user user;
    bool is_open = user_line_read(line, &by, &user, &complaint) && user_is_free(&user) &&
                   (user.flags & open) == open;
    user_clear(&user);
    buffer_clear(&complaint);
    rights_destroy(rights);
    return is_open;
}

/* Nodes compare a hash of this command, so its words cannot change. An ACL file that does not name
 * "default" leaves that user to requirepass, which Redis would ignore. */
void first_users_init(struct startup *startup) {
    const struct configured *files = &startup->files;
    struct log_arguments *command = &startup->users.command;
    log_arguments_add_words(command, files->all_channels ? BYTES("raft users first allchannels")
                                                         : BYTES("raft users first resetchannels"));
    log_arguments_add_all(command, files->users.args, files->users.count);
    startup->users.named = command->count;
    const struct bytes *line = configured_line(files, BYTES("default"));
    struct buffer implied = {0};
    if (line != NULL)
        startup->status.restricts_default = !lets_everybody_in(startup, *line);
    else if (files->has_acl_file || configured_password(files).size > 0)
        configured_print_default(files, &implied);
    if (implied.size > 0) log_arguments_add(command, buffer_bytes(&implied));
    buffer_clear(&implied);
    log_arguments_end(command);
    startup->users.is_open = command->count > USERS_HEAD;
    startup->status.awaits_users = names_users(files);
}

static uint64_t hash_of_first_users(const struct first_users *users) {
    uint64_t hash = users->named;
    for (uint32_t i = 0; i < users->command.count; i++)
        hash = hash_bytes(users->command.args[i], hash);
    return hash;
}

void startup_describe_users(const struct startup *startup, struct bootstrap_plan *plan) {
    if (!startup->users.is_open) return;
    plan->users = names_users(&startup->files) ? USERS_FROM_FILE : USERS_FROM_REQUIREPASS;
    plan->users_hash = hash_of_first_users(&startup->users);
    plan->restricts_default =
        startup->status.restricts_default || configured_password(&startup->files).size > 0;
}

/* The plan, if it decides on the users. */
static const struct bootstrap_plan *plan_of_users(const struct startup *startup) {
    const struct bootstrap_plan *plan = startup->status.plan;
    return plan != NULL && (plan->users_differ || plan->restores_users) ? plan : NULL;
}

void first_users_follow_plan(const struct step *step) {
    struct startup *startup = step->startup;
    const struct bootstrap_plan *plan = plan_of_users(startup);
    if (plan == NULL) return;
    if (plan->restores_users)
        step_log(step, LOG_LEVEL_NOTICE,
                 "Bootstrap: the backup's users are restored, except where the configuration names "
                 "a user or a password");
    startup->users.is_open = startup->status.awaits_users = true;
    startup->status.restricts_default = plan->restricts_default || plan->restores_users;
}

static void note_offer(const struct step *step) {
    const struct first_users *users = &step->startup->users;
    step->startup->status.offers_users =
        users->are_own && users->is_open && storages_users(step->storages)->changes == 0;
}

void first_users_begin(const struct step *step) {
    struct startup *startup = step->startup;
    const struct bootstrap_plan *plan = plan_of_users(startup);
    if (plan != NULL) {
        startup->users.are_own =
            plan->users != USERS_NONE && (plan->users_node == startup->directory.id ||
                                          plan->users_hash == hash_of_first_users(&startup->users));
    } else {
        startup->users.are_own = startup->directory.is_new || startup->directory.offered_users;
        startup->users.is_open &= startup->users.are_own;
        startup->status.awaits_users &= startup->users.are_own;
    }
    note_offer(step);
}

static uint64_t changes_before(const struct bootstrap_plan *plan) {
    return plan->restores_users ? USERS_RESTORED_CHANGES : 0;
}

bool first_users_are_pending(const struct startup *startup, const struct storages *storages) {
    const struct bootstrap_plan *plan = plan_of_users(startup);
    uint64_t changes = storages_users(storages)->changes;
    if (!startup->users.is_open || plan == NULL) return startup->users.is_open && changes == 0;
    /* Below the floor, a backup's rules may name commands that the state does not know yet. */
    return storages_level(storages) < LEVEL_FLOOR ||
           changes < changes_before(plan) + (plan->users != USERS_NONE);
}

static bool is_leader_late(const struct step *step) {
    uint64_t since_us = step->startup->users.since_us;
    return since_us != 0 && step->facts->now_us - since_us >= leader_wait_for_users_us;
}

/* `present` is NULL if the backup has no such user. */
static bool adds_login(const struct user *wanted, const struct user *present) {
    const uint32_t open = USER_ON | USER_NEEDS_NO_PASSWORD;
    if ((wanted->flags & USER_ON) == 0) return false;
    bool adds =
        (wanted->flags & open) == open && (present == NULL || (present->flags & open) != open);
    for (uint32_t i = 0; i < user_password_count(wanted); i++)
        adds |= present == NULL || !user_accepts(present, user_password_at(wanted, i));
    return adds;
}

/* An implied line is that of requirepass, which does not enable the user. */
static void warn_of_login(const struct step *step, struct bytes line, bool is_implied) {
    struct bytes name = user_line_name(line);
    const struct account *account = storages_find_user(step->storages, name);
    if (account == NULL && bytes_equal(name, BYTES("default"))) return; /* It is open. */
    const struct user *present =
        account == NULL ? NULL
                        : storages_user(step->storages, step->startup->registry, account->number);
    struct user_rules by = step_user_rules(step);
    struct buffer complaint = {0}, text = {0};
    struct user wanted;
    if (user_line_read(line, &by, &wanted, &complaint) && adds_login(&wanted, present) &&
        !(is_implied && present != NULL && (present->flags & USER_ON) == 0)) {
        config_print_escaped(&text, name);
        step_log(
            step, LOG_LEVEL_WARNING,
            "Bootstrap: the configuration gives user %.*s a login that the backup does not "
            "accept. If its password was revoked, replace it with ACL SETUSER and in the files",
            (int)text.size, text.data);
    }
    user_clear(&wanted);
    buffer_clear(&complaint);
    buffer_clear(&text);
}

/* The files take precedence over a backup, but they may be older than it. */
static void compare_with_backup(const struct step *step) {
    struct first_users *users = &step->startup->users;
    const struct bootstrap_plan *plan = plan_of_users(step->startup);
    if (plan == NULL || !plan->restores_users || !users->are_own || users->has_seen_backup ||
        storages_users(step->storages)->changes != USERS_RESTORED_CHANGES)
        return;
    users->has_seen_backup = true;
    bool has_password = configured_password(&step->startup->files).size > 0;
    uint32_t count = has_password ? users->command.count : users->named;
    for (uint32_t i = USERS_HEAD; i < count; i++)
        warn_of_login(step, users->command.args[i], i >= users->named);
}

void first_users_tend(const struct step *step) {
    struct startup *startup = step->startup;
    struct first_users *users = &startup->users;
    if (!users->is_open) return;
    if (step->facts->serves) compare_with_backup(step);
    if (step->facts->serves && users->since_us == 0) users->since_us = step->facts->now_us;
    if (!first_users_are_pending(startup, step->storages)) {
        users->is_open = startup->status.awaits_users = false;
    } else if (plan_of_users(startup) != NULL && is_leader_late(step) && !users->is_delay_logged) {
        users->is_delay_logged = true;
        step_log(step, LOG_LEVEL_WARNING,
                 "Bootstrap: still waiting for the initial users: start all nodes. If one is lost, "
                 "stop the others, empty their data directories and bootstrap again");
    }
    note_offer(step);
}

static struct bytes context_word(const struct step *step) {
    const struct configured *files = &step->startup->files;
    bool has_password = configured_password(files).size > 0;
    enum password_origin origin = has_password ? ORIGIN_REQUIREPASS : ORIGIN_ACL;
    if (configured_line(files, BYTES("default")) == NULL && !has_password) origin = ORIGIN_UNSTATED;
    return users_context_word(files->all_channels, origin);
}

/* Over a backup, only what the files name is sent: a line implied for "default" would replace the
 * backup's rules for that user. */
static void add_planned_users(const struct step *step, const struct bootstrap_plan *plan) {
    const struct startup *startup = step->startup;
    struct log_arguments *proposal = &step->actions->proposal;
    const struct log_arguments *command = &startup->users.command;
    uint32_t count = plan->restores_users ? startup->users.named : command->count;
    struct buffer rule = {0};
    if (count < command->count && configured_password(&startup->files).size > 0) {
        buffer_append_byte(&rule, '#');
        buffer_append_bytes(&rule, configured_password(&startup->files));
    }
    log_arguments_add_words(proposal, BYTES("raft users initial"));
    log_arguments_add(proposal, context_word(step));
    log_arguments_add_number(proposal, (int64_t)changes_before(plan));
    log_arguments_add(proposal, buffer_bytes(&rule));
    log_arguments_add_all(proposal, command->args + USERS_HEAD, count - USERS_HEAD);
    buffer_clear(&rule);
}

void first_users_propose(const struct step *step) {
    const struct startup *startup = step->startup;
    const struct first_users *users = &startup->users;
    if (!users->is_open || !users->are_own) return;
    struct log_arguments *proposal = &step->actions->proposal;
    if (plan_of_users(startup) != NULL) {
        add_planned_users(step, plan_of_users(startup));
    } else if (step->facts->leads || is_leader_late(step)) {
        log_arguments_add_all(proposal, users->command.args, USERS_HEAD - 1);
        log_arguments_add(proposal, context_word(step));
        log_arguments_add_all(proposal, users->command.args + USERS_HEAD,
                              users->command.count - USERS_HEAD);
    }
}

void first_users_done(const struct step *step, struct bytes reply) {
    if (reply.data[0] == '-')
        step_log(step, LOG_LEVEL_WARNING, "The configured users were not applied: %.*s",
                 (int)reply.size, reply.data);
}
