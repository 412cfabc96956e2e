/* config_edits.c: see config_edits.h. */
#include "src/server/edits/config_edits.h"

#include "base/memory.h"
#include "src/replica/state/task.h"
#include "src/server/acl/auth_cache.h"
#include "src/server/acl/initial_users.h"
#include "src/server/acl/user_files.h"
#include "src/server/client/client.h"
#include "src/server/control/startup_proposals.h"
#include "src/server/edits/edit_queue.h"
#include "src/server/edits/record_file.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/edit_command.h"

/* How long edits wait for a new feature level, and for the rest of an interrupted bootstrap. */
static const uint64_t settle_max_us = 2000L * 1000;
static const uint64_t compare_interval_us = 1000L * 1000;

enum edit_phase {
    PHASE_OFF, /* on a witness, and before the node has a cluster */
    PHASE_CATCHING_UP,
    PHASE_APPLYING,
    PHASE_RECORDING,
    PHASE_COMPARING,
    PHASE_RUNNING,
};

struct config_edits {
    enum edit_phase phase;
    struct configured files;
    struct record_file file;
    struct edit_queue *queue; /* NULL: nothing is left to apply */
    uint64_t barrier, barrier_us, compared_us;

    struct log_arguments loaded; /* the users of an ACL LOAD that may not be applied yet */
    bool awaits_load;
    uint64_t user_changes; /* when those were last compared with the cluster's */
};

static void record_files(struct config_edits *edits) {
    configured_describe(&edits->files, &edits->file.record);
    edits->file.is_stale = true;
}

/* --- start-up --------------------------------------------------------------------------------- */

void config_edits_open(struct server *server) {
    struct config_edits *edits = server->edits = memory_allocate_zeroed(sizeof(*edits));
    uint32_t count;
    const struct bytes *lines = initial_users_lines(server, &count);
    edits->files.has_config_file = server->config_path.size > 0;
    configured_set_directives(&edits->files, &server->config);
    configured_set_users(&edits->files, lines, count);
}

/* Releases without a record have tracked only requirepass, in the file `access`. */
static void create_record(struct config_edits *edits, const struct server *server) {
    record_files(edits);
    if (auth_cache_has_new_password(server))
        config_record_item(&edits->file.record, ITEM_PASSWORD)->value = ITEM_OTHER_VALUE;
    record_file_write_now(&edits->file, server);
}

/* One mistyped command line must not remove the users and settings of the other nodes. */
static bool check_config_file(const struct server *server, struct buffer *error) {
    const struct config_edits *edits = server->edits;
    struct bytes removed = edit_queue_find_removal(edits->queue);
    if (removed.size == 0 || edits->files.has_config_file ||
        config_record_value(&edits->file.record, ITEM_CONFIG_FILE) == 0 ||
        identity_known(&server->identity).count == 1)
        return true;
    buffer_append_format(error,
                         "this node had a configuration file, and starting without it would remove "
                         "%.*s from the whole cluster: name the file, or an empty one to confirm",
                         (int)removed.size, removed.data);
    return false;
}

static void hold_clients(struct server *server) {
    const struct config_record *record = &server->edits->file.record;
    server->edit_status.is_pending = true;
    for (uint32_t i = 0; i < config_record_count(record); i++) {
        const struct config_item *item = config_record_at(record, i);
        struct bytes user;
        if (item->is_unsettled && configured_user_of(buffer_bytes(&item->name), &user))
            buffer_append(&server->edit_status.users, &user, sizeof(user));
    }
    log_line(&server->log, LOG_LEVEL_NOTICE,
             "The configuration has changed since the previous start: clients wait until this node "
             "has a leader and has applied the edits");
}

bool config_edits_begin(struct server *server, struct buffer *error) {
    struct config_edits *edits = server->edits;
    if (!record_file_read(&edits->file, server)) create_record(edits, server);
    edits->phase = PHASE_CATCHING_UP;
    struct config_record *record = &edits->file.record;
    edits->queue = edit_queue_create(server, &edits->files, record);
    if (edits->queue != NULL) {
        if (!check_config_file(server, error)) return false;
        hold_clients(server);
    } else if (config_record_item(record, ITEM_CONFIG_FILE)->is_unsettled ||
               config_record_item(record, ITEM_ACL_FILE)->is_unsettled) {
        record_files(edits);
    }
    return true;
}

void config_edits_close(struct server *server) {
    struct config_edits *edits = server->edits;
    if (edits == NULL) return;
    edit_queue_destroy(edits->queue);
    record_file_clear(&edits->file);
    configured_clear(&edits->files);
    log_arguments_clear(&edits->loaded);
    buffer_clear(&server->edit_status.users);
    memory_release(edits);
}

/* --- the phases ------------------------------------------------------------------------------- */

static bool has_caught_up(struct config_edits *edits, struct server *server) {
    if (!replica_serves(server->replica)) return false;
    if (edits->barrier == 0) {
        edits->barrier = replica_barrier_begin(server->replica);
        edits->barrier_us = clock_us();
    }
    if (!replica_barrier_is_passed(server->replica, edits->barrier)) return false;
    if (server->awaits_users) return false;
    return (!replica_level_may_rise(server->replica) && !startup_proposals_close_gate(server)) ||
           clock_us() - edits->barrier_us > settle_max_us;
}

static void follow_history(struct config_edits *edits, const struct server *server, bool is_start) {
    for (enum edit_scope scope = 0; scope < EDIT_SCOPES; scope++) {
        struct edit_position *position = &edits->file.record.positions[scope];
        uint64_t count = storages_edits(replica_storages(server->replica), scope)->count;
        /* A group that joins other shards takes their history, which may be shorter. */
        uint64_t started = is_start || count < position->started ? count : position->started;
        edits->file.is_stale |= started != position->started || count != position->seen;
        /* Another node's edit may have made this node's files outdated. */
        if (count != position->seen && edits->phase == PHASE_RUNNING &&
            !server->edit_status.differs)
            edits->phase = PHASE_COMPARING;
        *position = (struct edit_position){.started = started, .seen = count};
    }
}

/* The unsettled items are durable first, so that the next start notices if the files are changed
 * back after a crash. And `access` has the new users before the record says that they apply. */
static enum edit_progress apply_edits(struct config_edits *edits, struct server *server) {
    if (edits->queue == NULL) return EDITS_DONE;
    if (!record_file_flush(&edits->file, server)) return EDITS_PENDING;
    enum edit_progress progress = edit_queue_advance(edits->queue);
    if (progress != EDITS_DONE) return progress;
    if (!auth_cache_is_current(server) || !replica_serves(server->replica)) return EDITS_PENDING;
    edit_queue_destroy(edits->queue);
    edits->queue = NULL;
    record_files(edits);
    return EDITS_DONE;
}

/* If the password is gone, protected mode now applies to the clients that have waited. */
static void release_clients(struct server *server) {
    server->edit_status.is_pending = false;
    buffer_clear(&server->edit_status.users);
    for (struct client *client = server->clients; client != NULL; client = client->next)
        if (!client->session->authenticated) client_review_login(client->session);
}

static void compare(struct config_edits *edits, struct server *server, const struct log *log) {
    edits->compared_us = server->turn_began_us;
    server->edit_status.differs = configured_differs(&edits->files, server, log);
}

static void follow_acl_load(struct config_edits *edits, const struct server *server) {
    edits->user_changes = storages_users(replica_storages(server->replica))->changes;
    edits->awaits_load = !configured_users_apply(&edits->files, server, &edits->loaded);
    if (edits->awaits_load) return;
    configured_set_users(&edits->files, edits->loaded.args, edits->loaded.count);
    log_arguments_clear(&edits->loaded);
    record_files(edits);
}

static bool is_bootstrapping(struct server *server) {
    return server->startup_gate.is_closed || startup_proposals_close_gate(server) ||
           (server->founding_waits && server->plan != NULL);
}

static void follow_cluster(struct config_edits *edits, struct server *server) {
    follow_history(edits, server, false);
    if (edits->awaits_load &&
        edits->user_changes != storages_users(replica_storages(server->replica))->changes)
        follow_acl_load(edits, server);
    if (edits->phase == PHASE_COMPARING && !is_bootstrapping(server)) {
        compare(edits, server, &server->log);
        edits->phase = PHASE_RUNNING;
    } else if (server->edit_status.differs &&
               server->turn_began_us - edits->compared_us > compare_interval_us) {
        compare(edits, server, NULL);
    }
}

bool config_edits_tend(struct server *server) {
    struct config_edits *edits = server->edits;
    if (edits->phase == PHASE_CATCHING_UP && has_caught_up(edits, server)) {
        edits->file.is_stale |= edits->queue != NULL;
        edits->phase = PHASE_APPLYING;
    }
    if (edits->phase == PHASE_APPLYING) {
        enum edit_progress progress = apply_edits(edits, server);
        if (progress != EDITS_DONE) return progress != EDITS_REFUSED;
        follow_history(edits, server, true);
        edits->phase = PHASE_RECORDING;
    }
    if (edits->phase == PHASE_RECORDING && record_file_flush(&edits->file, server)) {
        if (server->edit_status.is_pending) release_clients(server);
        edits->phase = PHASE_COMPARING;
    }
    if (edits->phase >= PHASE_COMPARING && replica_serves(server->replica))
        follow_cluster(edits, server);
    (void)record_file_flush(&edits->file, server);
    return true;
}

bool config_edits_completed(struct server *server, const struct disk_completion *completion) {
    return record_file_completed(&server->edits->file, server, completion);
}

/* --- files that the server writes or loads ---------------------------------------------------- */

static void note_files(struct config_edits *edits) {
    if (edits->phase != PHASE_OFF && edits->queue == NULL) record_files(edits);
}

void config_edits_note_rewrite(struct server *server, const struct config *reloaded) {
    configured_take_rewrite(&server->edits->files, server, reloaded);
    note_files(server->edits);
}

static void read_acl_text(const struct server *server, struct bytes text,
                          struct log_arguments *users) {
    struct storages *storages = replica_storages(server->replica);
    struct user_rules by = {.rights = storages_rights(storages, server->registry)};
    log_arguments_clear(users);
    user_files_list_named(text, &by, users);
}

void config_edits_note_acl_save(struct server *server, struct bytes text) {
    server->edits->awaits_load = false;
    read_acl_text(server, text, &server->edits->files.users);
    note_files(server->edits);
}

void config_edits_note_acl_load(struct server *server, struct bytes text) {
    if (server->edits->phase == PHASE_OFF || server->edits->queue != NULL) return;
    read_acl_text(server, text, &server->edits->loaded);
    follow_acl_load(server->edits, server);
}

/* A transaction cannot wait, and a stalled data volume must not hold up the reply. */
static bool poll_record(struct task *task, struct command_call *call) {
    (void)task;
    const struct session *session = call->session;
    struct server *server = session->server;
    uint64_t limit_us = (uint64_t)CONFIG_NUMBER(&server->config, RAFT_UNSEALED_TIMEOUT) * 1000;
    bool may_wait = !call->in_group && call->waited_us < limit_us;
    if (!record_file_flush(&server->edits->file, server) && may_wait) return false;
    reply_ok(call->reply);
    return true;
}

void config_edits_reply_ok(struct command_call *call) {
    struct task *task = memory_allocate(sizeof(*task));
    *task = (struct task){.poll = poll_record, .release = task_free};
    task_start(call, task);
}
