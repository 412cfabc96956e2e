/* startup_driver.c: see startup_driver.h. */
#include "src/server/control/startup_driver.h"

#include "base/memory.h"
#include "src/replica/shards/shards.h"
#include "src/replica/state/halt_status.h"
#include "src/replica/state/task.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/file_users.h"
#include "src/server/acl/logins.h"
#include "src/server/acl/user_files.h"
#include "src/server/client/client.h"
#include "src/server/config/claim_directives.h"
#include "src/server/config/daemon.h"
#include "src/server/control/record_file.h"
#include "src/server/disk/own_files.h"
#include "src/server/monitor/service_status.h"
#include "src/server/persistence/bootstrap_file.h"
#include "src/server/persistence/last_run.h"
#include "src/server/replication/member_address.h"
#include "src/server/replication/source.h"
#include "src/server/state/submission.h"
#include "storages/snapshot/source_commands.h"

/* After those of membership.c and auth_cache.c. */
static const uint64_t PLAN_REQUEST = (1ull << 62) + 2;
static const uint64_t source_retry_us = 200L * 1000, maxmemory_hold_us = 5000L * 1000;

struct startup_driver {
    struct startup *machine;
    struct buffer witness_users;
    struct record_file record;
    struct after_sync plan_removal, source_note;
    struct buffer noted_source; /* the directive replicaof, for `source_note` */
    uint64_t barrier;           /* begun when the node first served; 0: not yet */
    uint64_t maxmemory_barrier; /* begun at the last deferred CONFIG SET maxmemory, or 0 */
    uint64_t held_until_us;     /* for the clients with `awaits_maxmemory`; 0: there are none */
    bool is_submitting;
    struct buffer reply;

    enum source_owner source_owner;
    struct address_check *source_check;
    uint64_t source_check_us; /* when to repeat it; 0: it has not failed */
};

/* --- facts ------------------------------------------------------------------------------------ */

static struct startup_facts gather_facts(const struct server *server) {
    const struct startup_driver *driver = server->startup_driver;
    const struct replica *replica = server->replica;
    bool is_running = replica_state(replica) == REPLICA_RUNNING;
    struct startup_facts facts = {
        .now_us = clock_us(),
        .storages = replica_storages(server->replica),
        .is_running = is_running,
        .is_unloaded = replica_is_unloaded(replica),
        .is_out = replica_is_halted(replica) || replica_is_removed(replica),
        .is_alone = identity_known(&server->identity).count == 1,
        .serves = replica_is_witness(replica) ? replica_witness_status(replica).participates
                                              : replica_serves(replica),
        .reply = buffer_bytes(&driver->reply),
        .is_submitting = driver->is_submitting,
        .is_writing_record = driver->record.is_writing,
        .source_owner = driver->source_owner,
    };
    if (!is_running || server->access == NULL) return facts;
    facts.has_leader = replica_data_leader(replica) != 0;
    facts.leads = raft_role(replica_raft(server->replica)) == RAFT_LEADER;
    facts.has_caught_up =
        driver->barrier != 0 && replica_barrier_is_passed(replica, driver->barrier);
    facts.has_passed_maxmemory = driver->maxmemory_barrier != 0 &&
                                 replica_barrier_is_passed(replica, driver->maxmemory_barrier);
    facts.level_may_rise = replica_level_may_rise(replica);
    facts.members = replica_members(replica);
    facts.witnesses = replica_witnesses(replica);
    facts.is_writing_users = !auth_cache_is_current(server);
    return facts;
}

enum startup_verdict startup_driver_admit(const struct server *server,
                                          const struct command *command, bool is_logged_in) {
    struct startup_facts facts = gather_facts(server);
    return startup_admit(server->startup_driver->machine, &facts, command, is_logged_in);
}

void startup_driver_defer_maxmemory(struct server *server, int64_t value, bool is_authorized) {
    struct startup_facts facts = gather_facts(server);
    server->startup_driver->maxmemory_barrier = replica_barrier_begin(server->replica);
    startup_defer_maxmemory(server->startup_driver->machine, &facts, value, is_authorized);
}

void startup_driver_hold_for_maxmemory(struct client *client) {
    client->awaits_maxmemory = true;
    client->server->startup_driver->held_until_us = clock_us() + maxmemory_hold_us;
}

static void release_held_clients(struct server *server) {
    struct startup_driver *driver = server->startup_driver;
    if (server->startup->deferred_maxmemory != MAXMEMORY_UNSET &&
        clock_us() < driver->held_until_us)
        return;
    driver->held_until_us = 0;
    for (struct client *client = server->clients; client != NULL; client = client->next) {
        if (!client->awaits_maxmemory) continue;
        client->awaits_maxmemory = false;
        client_flush(client, server_moment(server));
    }
}

/* --- actions ---------------------------------------------------------------------------------- */

static void take_startup_reply(void *context, struct bytes reply) {
    struct startup_driver *driver = context;
    driver->is_submitting = false;
    buffer_append_bytes(&driver->reply, reply);
}

static void take_join_reply(void *context, struct bytes reply) {
    struct server *server = context;
    server->startup_driver->is_submitting = false;
    if (bytes_equal(bytes_slice(reply, 0, strlen("-ERR ")), BYTES("-ERR ")))
        replica_join_failed(server->replica, bytes_slice(reply, 1, SIZE_MAX));
}

static void poll_join(struct server *server) {
    struct buffer addresses = {0}, argument = {0};
    (void)claim_directives_addresses(&server->config, &addresses);
    struct shard_address *at = (void *)addresses.data;
    uint32_t count = (uint32_t)(addresses.size / sizeof(*at));
    for (uint32_t i = 0; i < count; i++)
        at[i].port = (uint16_t)client_ports_to_own(&server->config, at[i].port);
    const char *action = replica_join_poll(server->replica, at, count, &argument);
    if (action != NULL) {
        const struct bytes args[] = {BYTES("raft"), BYTES("shards"), bytes_of_text(action),
                                     buffer_bytes(&argument)};
        server->startup_driver->is_submitting = true;
        (void)server_submit(server, args, COUNT_OF(args), take_join_reply, server);
    }
    buffer_clear(&addresses);
    buffer_clear(&argument);
}

/* The source may start later than this node, so a silent address is checked until it answers or
 * turns out to be a member's. */
static void check_source(struct server *server) {
    struct startup_driver *driver = server->startup_driver;
    struct source_address address;
    if (clock_us() < driver->source_check_us) return;
    enum address_owner owner =
        source_parse_directive(CONFIG_STRING(&server->config, REPLICAOF), &address)
            ? member_address_check(server, address, &driver->source_check)
            : ADDRESS_OF_OTHER;
    if (owner == ADDRESS_IS_SILENT && driver->source_check_us == 0)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "The directive replicaof waits, because its address does not answer and may "
                 "belong to a member that is down: start that server, or remove the directive");
    if (owner == ADDRESS_IS_SILENT) driver->source_check_us = clock_us() + source_retry_us;
    if (owner == ADDRESS_OF_MEMBER) driver->source_owner = SOURCE_IS_MEMBER;
    if (owner == ADDRESS_OF_OTHER) driver->source_owner = SOURCE_IS_OTHER;
}

static void announce_readiness(struct server *server) {
    uint64_t took_ms = (clock_us() - server->started_us) / 1000;
    log_line(&server->log, LOG_LEVEL_NOTICE, "Ready to accept connections (after %llu ms)",
             (unsigned long long)took_ms);
    daemon_notify(&server->config, &server->log, "READY=1\nSTATUS=" SERVICE_STATUS_READY "\n");
}

static void carry_out(struct server *server, struct startup_actions *actions) {
    struct startup_driver *driver = server->startup_driver;
    for (size_t at = 0; at < actions->log.size; at += strlen(actions->log.data + at + 1) + 2)
        log_line(&server->log, (enum log_level)actions->log.data[at], "%s",
                 actions->log.data + at + 1);
    if (actions->proposal.count > 0) {
        driver->is_submitting = true;
        (void)server_submit(server, actions->proposal.args, actions->proposal.count,
                            take_startup_reply, driver);
    }
    if (actions->polls_join) poll_join(server);
    if (actions->checks_source) check_source(server);
    if (actions->records_source) {
        driver->noted_source.size = 0;
        buffer_append_bytes(&driver->noted_source, CONFIG_BYTES(&server->config, REPLICAOF));
        after_sync_begin(&driver->source_note, server->replica);
    }
    if (actions->renews_source) last_run_renew_source(server);
    if (actions->removes_plan) after_sync_begin(&driver->plan_removal, server->replica);
    driver->record.is_stale |= actions->writes_record;
    /* If the password is gone, protected mode now applies to the clients that have waited. */
    for (struct client *client = server->clients; actions->reviews_logins && client != NULL;
         client = client->next)
        if (!client->session->authenticated) client_review_login(client->session);
    if (actions->announces) announce_readiness(server);
    startup_actions_clear(actions);
}

/* Returns true if there is nothing to wait for. */
static bool flush_files(struct server *server) {
    struct startup_driver *driver = server->startup_driver;
    if (after_sync_is_due(&driver->source_note, server->replica))
        last_run_note_source(server, buffer_bytes(&driver->noted_source));
    if (after_sync_is_due(&driver->plan_removal, server->replica))
        disk_submit(server->disk, &(struct disk_request){.number = PLAN_REQUEST,
                                                         .call = DISK_REMOVE,
                                                         .name = BOOTSTRAP_FILE_NAME});
    return record_file_flush(&driver->record, server, driver->machine) &&
           !driver->source_note.is_waiting;
}

struct startup_outcome startup_driver_tend(struct server *server) {
    struct startup_driver *driver = server->startup_driver;
    struct startup_actions actions = {0};
    if (!startup_is_idle(driver->machine, replica_storages(server->replica),
                         server->turn_began_us)) {
        if (driver->barrier == 0 && replica_serves(server->replica))
            driver->barrier = replica_barrier_begin(server->replica);
        struct startup_facts facts = gather_facts(server);
        startup_step(driver->machine, &facts, &actions);
        driver->reply.size = 0;
        carry_out(server, &actions);
    }
    if (driver->held_until_us != 0) release_held_clients(server);
    (void)flush_files(server);
    return (struct startup_outcome){actions.opens, actions.exits};
}

bool startup_driver_completed(struct server *server, const struct disk_completion *completion) {
    if (completion->number != PLAN_REQUEST)
        return record_file_completed(&server->startup_driver->record, server, completion);
    if (completion->error != ERROR_NONE && completion->error != ERROR_NOT_FOUND)
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't remove %s/" BOOTSTRAP_FILE_NAME ": %s",
                 server->directory, error_text(completion->error));
    return true;
}

/* --- life ------------------------------------------------------------------------------------- */

bool startup_driver_open(struct server *server, struct buffer *error) {
    struct startup_driver *driver = server->startup_driver =
        memory_allocate_zeroed(sizeof(*driver));
    struct log_arguments users = {0};
    bool is_read = file_users_read(server, &users, &driver->witness_users, error);
    if (is_read) {
        driver->machine =
            startup_create(&server->config, server->registry, server->config_path.size > 0, &users);
        server->startup = startup_status(driver->machine);
        startup_describe_users(driver->machine, bootstrap_open(server));
    }
    log_arguments_clear(&users);
    return is_read;
}

struct bytes startup_driver_witness_users(const struct server *server) {
    return buffer_bytes(&server->startup_driver->witness_users);
}

bool startup_driver_resume_plan(struct server *server, struct buffer *error) {
    if (server->startup->plan != NULL || !identity_is_founded(&server->identity) ||
        config_is_witness(&server->config))
        return true;
    const struct bootstrap_plan *plan;
    if (!bootstrap_load(server, &plan, error)) return false;
    if (plan == NULL) return true;
    bool was_open = server_lets_in(server);
    struct startup_actions actions = {0};
    startup_follow_plan(server->startup_driver->machine, plan, &actions);
    carry_out(server, &actions);
    const struct identity_member *source = identity_member(&server->identity, plan->users_node);
    if (plan->users_differ && source != NULL)
        log_line(&server->log, LOG_LEVEL_WARNING,
                 "Bootstrap: the nodes configure different users (user, aclfile, requirepass): "
                 "using those of node %u (%s:%u)",
                 source->id, source->host, source->port);
    /* These clients connected before the node knew that it may require a password. */
    bool must_log_in = was_open && (plan->users_differ || plan->restores_users);
    for (struct client *client = server->clients; must_log_in && client != NULL;
         client = client->next) {
        client_log_in(client);
        client_note_authentication(client);
    }
    return true;
}

bool startup_driver_begin(struct server *server, struct buffer *error) {
    struct startup_driver *driver = server->startup_driver;
    const struct identity *identity = &server->identity;
    struct startup_directory directory = {
        .id = identity->id,
        .is_alone = identity_known(identity).count == 1,
        .is_new = server->founded_now,
        .has_initial_data = identity->initial != 0,
        .own_plan = bootstrap_own_plan(server),
        .previous_source = last_run_source(server),
        .source_epoch = last_run_source_epoch(server),
    };
    memcpy(directory.uuid, identity->node, sizeof(directory.uuid));
    memcpy(directory.cluster, identity->cluster, sizeof(directory.cluster));
    bool is_witness = config_is_witness(&server->config);
    if (is_witness) {
        auth_cache_mark_witness(server);
    } else {
        auth_cache_open(server, &directory);
        record_file_read(&driver->record, server, &directory);
    }
    struct startup_facts facts = {.now_us = clock_us(),
                                  .storages = replica_storages(server->replica)};
    struct startup_actions actions = {0};
    bool may_start = startup_begin(driver->machine, &directory, &facts, &actions, error);
    carry_out(server, &actions);
    if (may_start && !is_witness) auth_cache_begin(server);
    if (may_start && driver->record.is_stale)
        record_file_write_now(&driver->record, server, driver->machine);
    return may_start;
}

void startup_driver_close(struct server *server) {
    struct startup_driver *driver = server->startup_driver;
    if (driver == NULL) return;
    member_address_end_check(&driver->source_check);
    startup_destroy(driver->machine);
    record_file_clear(&driver->record);
    buffer_clear(&driver->witness_users);
    buffer_clear(&driver->reply);
    buffer_clear(&driver->noted_source);
    memory_release(driver);
}

/* --- files that the server writes or loads ---------------------------------------------------- */

static bool has_dealt_with_source(const struct server *server) {
    return server->startup->has_served && !server->startup->awaits_source;
}

void startup_driver_refresh_source(struct server *server) {
    if (!has_dealt_with_source(server)) return;
    const struct source_state *source = server_source(server);
    struct buffer address = {0};
    if (source_is_followed(source))
        buffer_append_format(&address, "%s %u", source->host, source->port);
    config_set_source(&server->config, buffer_bytes(&address));
    buffer_clear(&address);
}

bool startup_driver_has_password_of_line(const struct server *server) {
    return startup_has_password_of_line(server->startup_driver->machine,
                                        replica_storages(server->replica));
}

/* A removal of replicaof is not recorded, so the line is no edit if a chart restores the file after
 * a cut-over. Another value than the one written comes from an included file, and may be an edit.
 */
static bool has_stored_source(const struct server *server, const struct config *reloaded) {
    return has_dealt_with_source(server) && CONFIG_STRING(&server->config, REPLICAOF)[0] != '\0' &&
           config_is_equal(&server->config, reloaded, CONFIG_REPLICAOF_ROW);
}

void startup_driver_note_rewrite(struct server *server, const struct config *reloaded) {
    struct startup_actions actions = {0};
    startup_note_rewrite(server->startup_driver->machine, reloaded, &actions);
    actions.records_source = has_stored_source(server, reloaded);
    carry_out(server, &actions);
}

void startup_driver_note_items(struct server *server, const struct config_items *items,
                               const struct config *reloaded, const struct log_arguments *users) {
    struct startup_actions actions = {0};
    startup_note_items(server->startup_driver->machine, items, reloaded, users, &actions);
    actions.records_source =
        items->has_row[CONFIG_REPLICAOF_ROW] && has_stored_source(server, reloaded);
    carry_out(server, &actions);
}

const struct log_arguments *startup_driver_stored_users(const struct server *server) {
    return startup_stored_users(server->startup_driver->machine);
}

void startup_driver_note_acl_save(struct server *server, struct bytes text) {
    struct log_arguments users = {0};
    user_files_list_saved(text, &users);
    struct startup_actions actions = {0};
    startup_note_acl_save(server->startup_driver->machine, &users, &actions);
    carry_out(server, &actions);
    log_arguments_clear(&users);
}

void startup_driver_note_acl_load(struct server *server, struct bytes text) {
    struct log_arguments users = {0};
    user_files_list_named(text, &users);
    startup_note_acl_load(server->startup_driver->machine, replica_storages(server->replica),
                          &users);
    log_arguments_clear(&users);
}

/* A transaction cannot wait, and a stalled data volume must not hold up the reply. */
static bool poll_record(struct task *task, struct command_call *call) {
    (void)task;
    const struct session *session = call->session;
    struct server *server = session->server;
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    bool may_wait = !call->in_group && call->waited_us < limit_us;
    if (!flush_files(server) && may_wait) return false;
    reply_ok(call->reply);
    return true;
}

void startup_driver_reply_ok(struct command_call *call) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll_record, .release = task_free};
    task_start(call, task);
}
