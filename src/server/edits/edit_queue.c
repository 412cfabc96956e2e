/* edit_queue.c: see edit_queue.h. */
#include "src/server/edits/edit_queue.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/server/config/config_text.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/state/submission.h"
#include "storages/core/acl/users.h"
#include "storages/core/cluster/shard_state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/generic/cluster_mode.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/settings_commands.h"

static const uint64_t retry_interval_us = 1000L * 1000;

struct edit_queue {
    struct server *server;
    const struct configured *files;
    struct config_record *previous;
    struct config_record current;
    struct bytes *items; /* the names belong to `previous` */
    uint32_t count, next;
    bool is_submitted, is_refused;
    uint64_t retry_us; /* 0: the next item has not failed yet */
};

/* --- finding the edits ------------------------------------------------------------------------ */

static bool is_configured(const struct config_record *record, struct bytes item) {
    return config_record_value(record, item) != 0;
}

/* Edits that the cluster may refuse come first. The default user comes last, so that the users who
 * take its place exist before it is restricted. */
enum rank { RANK_REFUSABLE, RANK_SETTING, RANK_USER, RANK_DEFAULT_USER, RANK_NONE };

static enum rank rank_of(struct bytes item) {
    struct bytes user;
    if (configured_user_of(item, &user))
        return bytes_equal(user, BYTES("default")) ? RANK_DEFAULT_USER : RANK_USER;
    enum config_id id = configured_setting_of(item);
    if (id == CONFIG_ROW_COUNT) return RANK_NONE;
    return id == CONFIG_DATABASES_ROW || !setting_is_in_catalog(item) ? RANK_REFUSABLE
                                                                      : RANK_SETTING;
}

static void mark_changes(struct config_record *previous, const struct config_record *current) {
    /* The ACL file no longer overrides requirepass. */
    if (is_configured(previous, ITEM_ACL_FILE) && !is_configured(current, ITEM_ACL_FILE) &&
        is_configured(previous, ITEM_PASSWORD) && !is_configured(current, ITEM_DEFAULT_USER))
        config_record_item(previous, ITEM_PASSWORD)->value = ITEM_OTHER_VALUE;
    for (uint32_t i = 0; i < config_record_count(current); i++)
        (void)config_record_item(previous, buffer_bytes(&config_record_at(current, i)->name));
    for (uint32_t i = 0; i < config_record_count(previous); i++) {
        struct config_item *item = config_record_at(previous, i);
        item->is_unsettled |=
            item->value != config_record_value(current, buffer_bytes(&item->name));
    }
}

struct edit_queue *edit_queue_create(struct server *server, const struct configured *files,
                                     struct config_record *previous) {
    struct edit_queue *queue = memory_allocate(sizeof(*queue));
    *queue = (struct edit_queue){.server = server, .files = files, .previous = previous};
    configured_describe(files, &queue->current);
    mark_changes(previous, &queue->current);
    queue->items = memory_allocate((config_record_count(previous) + 1) * sizeof(struct bytes));
    for (enum rank rank = 0; rank < RANK_NONE; rank++) {
        for (uint32_t i = 0; i < config_record_count(previous); i++) {
            const struct config_item *item = config_record_at(previous, i);
            if (item->is_unsettled && rank_of(buffer_bytes(&item->name)) == rank)
                queue->items[queue->count++] = buffer_bytes(&item->name);
        }
    }
    if (queue->count > 0) return queue;
    edit_queue_destroy(queue);
    return NULL;
}

void edit_queue_destroy(struct edit_queue *queue) {
    if (queue == NULL) return;
    config_record_clear(&queue->current);
    memory_release(queue->items);
    memory_release(queue);
}

struct bytes edit_queue_find_removal(const struct edit_queue *queue) {
    for (uint32_t i = queue->count; i-- > 0;)
        if (!is_configured(&queue->current, queue->items[i])) return queue->items[i];
    return BYTES("");
}

/* --- deciding --------------------------------------------------------------------------------- */

static struct storages *storages_of(const struct edit_queue *queue) {
    return replica_storages(queue->server->replica);
}

static bool has_changed(const struct edit_queue *queue, struct bytes item) {
    return config_record_value(queue->previous, item) != config_record_value(&queue->current, item);
}

static bool password_applies(const struct edit_queue *queue) {
    if (storages_level(storages_of(queue)) < LEVEL_OF_USERS) return false;
    const struct user *user =
        storages_user(storages_of(queue), queue->server->registry, USER_DEFAULT);
    /* While each node has its own password, a change concerns only that node's clients. */
    if (user == NULL || (user->flags & USER_KEEPS_OWN) != 0)
        return !is_configured(queue->previous, ITEM_PASSWORD) &&
               !has_changed(queue, ITEM_DEFAULT_USER);
    bool replaces_password = (user->flags & USER_NEEDS_NO_PASSWORD) == 0;
    if (!is_configured(&queue->current, ITEM_DEFAULT_USER))
        return replaces_password || !queue->files->has_acl_file;
    /* CONFIG REWRITE writes a `user default` line beside requirepass. */
    return replaces_password && !queue->files->has_acl_file &&
           !has_changed(queue, ITEM_DEFAULT_USER) && is_configured(&queue->current, ITEM_PASSWORD);
}

static bool applies(const struct edit_queue *queue, struct bytes item) {
    if (bytes_equal(item, ITEM_PASSWORD)) return password_applies(queue);
    enum config_id id = configured_setting_of(item);
    if (id == CONFIG_ROW_COUNT) return true;
    uint32_t level = storages_level(storages_of(queue));
    /* A new line above the default asks for at least that many, which more_databases.h provides. */
    if (id == CONFIG_DATABASES_ROW && queue->files->values[id] > STORAGES_DATABASES_DEFAULT)
        return is_configured(queue->previous, item) &&
               settings_level_of_databases(queue->files->values[id]) <= level;
    /* A chart that is rolled back to one shard drops the line. Only an explicit "no" is refused. */
    if (id == CONFIG_CLUSTER_ENABLED_ROW && !queue->files->is_given[id] &&
        !cluster_mode_may_end(storages_of(queue))) {
        log_line(&queue->server->log, LOG_LEVEL_WARNING,
                 "Without effect: removal of cluster-enabled (there are other shards)");
        return false;
    }
    /* A setting that the feature level lacks has no value to reset. */
    return queue->files->is_given[id] || settings_protocol(item) <= level;
}

/* The election timeout must be twice the heartbeat interval after each step, so it changes first if
 * it rises and last if it falls. */
static void order_timing(struct edit_queue *queue) {
    const enum config_id election = CONFIG_RAFT_ELECTION_TIMEOUT_ROW;
    const enum config_id heartbeat = CONFIG_RAFT_HEARTBEAT_INTERVAL_ROW;
    bool rises = queue->files->values[election] > cluster_settings_value(queue->server, election);
    struct bytes item = queue->items[queue->next];
    if (configured_setting_of(item) != (rises ? heartbeat : election)) return;
    for (uint32_t i = queue->next + 1; i < queue->count; i++) {
        if (configured_setting_of(queue->items[i]) != (rises ? election : heartbeat)) continue;
        queue->items[queue->next] = queue->items[i];
        queue->items[i] = item;
    }
}

static enum edit_scope scope_of(struct bytes item) {
    bool is_setting = configured_setting_of(item) != CONFIG_ROW_COUNT;
    return is_setting && !setting_is_in_catalog(item) ? EDIT_SCOPE_GROUP : EDIT_SCOPE_CATALOG;
}

static struct edit edit_of(const struct edit_queue *queue, struct bytes item) {
    const struct identity *identity = &queue->server->identity;
    return (struct edit){.item = hash_bytes(item, 0),
                         .value = config_record_value(&queue->current, item),
                         .author = hash_bytes(bytes_of(identity->node, sizeof(identity->node)), 0)};
}

static enum edit_verdict verdict_of(const struct edit_queue *queue, struct bytes item) {
    enum edit_scope scope = scope_of(item);
    return edit_history_check(storages_edits(storages_of(queue), scope), edit_of(queue, item),
                              queue->previous->positions[scope]);
}

/* The files are as they were before a start that did not finish, and that start did not apply the
 * item. Applying the old value could undo a CONFIG SET. */
static bool is_withdrawn(const struct edit_queue *queue, struct bytes item) {
    enum edit_scope scope = scope_of(item);
    return !has_changed(queue, item) &&
           !edit_history_ends_with_author(storages_edits(storages_of(queue), scope),
                                          edit_of(queue, item), queue->previous->positions[scope]);
}

/* Both requirepass and `user default` set that user's password, so an edit of one can be outdated
 * by an edit of the other. */
static bool has_outdated_password(const struct edit_queue *queue, struct bytes item) {
    if (rank_of(item) != RANK_DEFAULT_USER) return false;
    struct bytes other = bytes_equal(item, ITEM_PASSWORD) ? ITEM_DEFAULT_USER : ITEM_PASSWORD;
    struct edit_position position = queue->previous->positions[EDIT_SCOPE_CATALOG];
    /* A removal falls back to the other item, whose unchanged value is older than any edit. */
    if (!is_configured(&queue->current, item) && !has_changed(queue, other))
        position.seen = position.started;
    return edit_history_check(storages_edits(storages_of(queue), EDIT_SCOPE_CATALOG),
                              edit_of(queue, other), position) == EDIT_OUTDATED;
}

/* --- reporting -------------------------------------------------------------------------------- */

/* "maxmemory-policy noeviction", "user alice", "removal of requirepass" */
static void print_edit(const struct edit_queue *queue, struct bytes item, struct buffer *out) {
    bool is_removed = !is_configured(&queue->current, item);
    enum config_id id = configured_setting_of(item);
    struct bytes user;
    if (is_removed) buffer_append_format(out, "removal of ");
    if (!bytes_equal(item, ITEM_PASSWORD) && configured_user_of(item, &user)) {
        buffer_append_format(out, "user ");
        config_print_escaped(out, user);
        return;
    }
    buffer_append_bytes(out, item);
    if (id == CONFIG_ROW_COUNT || is_removed) return;
    buffer_append_byte(out, ' ');
    config_print_number(id, queue->files->values[id], out);
}

static void finish_item(struct edit_queue *queue, enum edit_verdict verdict) {
    const struct log *log = &queue->server->log;
    struct buffer edit = {0};
    print_edit(queue, queue->items[queue->next++], &edit);
    queue->retry_us = 0;
    if (verdict == EDIT_NEW)
        log_line(log, LOG_LEVEL_WARNING, "Configuration edit applied to the cluster: %.*s",
                 (int)edit.size, edit.data);
    else if (verdict == EDIT_REPEATED)
        log_line(log, LOG_LEVEL_NOTICE, "Configuration edit was already applied: %.*s",
                 (int)edit.size, edit.data);
    else
        log_line(log, LOG_LEVEL_WARNING,
                 "Configuration edit skipped, because another node has applied a newer one: %.*s",
                 (int)edit.size, edit.data);
    buffer_clear(&edit);
}

static void print_remedy(const struct edit_queue *queue, struct bytes item, struct buffer *out) {
    enum config_id id = configured_setting_of(item);
    buffer_append_format(out, "undo the edit");
    if (id == CONFIG_ROW_COUNT) return;
    buffer_append_format(out, "; the cluster has %s ", config_rows[id].name);
    config_print_number(id, cluster_settings_value(queue->server, id), out);
}

/* ERR is the cluster's decision. Other errors say that it cannot decide now. */
static void note_error(struct edit_queue *queue, struct bytes error) {
    struct buffer edit = {0}, remedy = {0};
    print_edit(queue, queue->items[queue->next], &edit);
    print_remedy(queue, queue->items[queue->next], &remedy);
    queue->is_refused = bytes_equal(bytes_slice(error, 0, strlen("ERR ")), BYTES("ERR "));
    if (queue->is_refused)
        log_line(&queue->server->log, LOG_LEVEL_WARNING,
                 "Configuration edit refused, so this node exits: %.*s (%.*s). To start, %.*s",
                 (int)edit.size, edit.data, (int)error.size, error.data, (int)remedy.size,
                 remedy.data);
    else if (queue->retry_us == 0)
        log_line(&queue->server->log, LOG_LEVEL_WARNING,
                 "Configuration edit failed, and is retried while clients wait: %.*s (%.*s)",
                 (int)edit.size, edit.data, (int)error.size, error.data);
    queue->retry_us = clock_us() + retry_interval_us;
    buffer_clear(&edit);
    buffer_clear(&remedy);
}

/* --- submitting ------------------------------------------------------------------------------- */

static void end_submission(void *context, struct bytes reply) {
    struct edit_queue *queue = context;
    queue->is_submitted = false;
    if (submission_has_failed(reply))
        note_error(queue, bytes_slice(reply, 1, SIZE_MAX));
    else if (!bytes_equal(reply, BYTES("+SKIPPED")))
        finish_item(queue, EDIT_NEW);
    else if (verdict_of(queue, queue->items[queue->next]) == EDIT_OUTDATED)
        finish_item(queue, EDIT_OUTDATED);
    else
        finish_item(queue, EDIT_REPEATED);
}

/* Whether RAFT EDIT is known here and in the shard that would run it. */
static bool has_history(struct storages *storages) {
    if (storages_level(storages) < LEVEL_OF_CONFIG_EDITS) return false;
    const struct shard_state *shards = storages_shards(storages);
    if (shards == NULL || shard_state_is_home(shards) || shards->owners[0] == SHARD_NOBODY)
        return true;
    return shards->records[shards->owners[0]].status.level >= LEVEL_OF_CONFIG_EDITS;
}

static void add_condition(const struct edit_queue *queue, struct bytes item,
                          struct log_arguments *arguments) {
    struct edit edit = edit_of(queue, item);
    struct edit_position position = queue->previous->positions[scope_of(item)];
    const uint64_t numbers[] = {edit.item, edit.value, edit.author, position.started,
                                position.seen};
    log_arguments_add(arguments, BYTES("raft"));
    log_arguments_add(arguments, BYTES("edit"));
    for (size_t i = 0; i < COUNT_OF(numbers); i++) {
        char text[NUMBER_TEXT_MAX];
        log_arguments_add(arguments, bytes_of(text, number_print_i64(text, (int64_t)numbers[i])));
    }
}

static void submit(struct edit_queue *queue, struct bytes item) {
    /* The apply of the first release cannot refuse these like the other nodes. */
    if (settings_protocol(item) > 0 && cluster_settings_are_held_back(queue->server)) {
        note_error(queue, bytes_of_text(cluster_settings_older));
        return;
    }
    struct log_arguments arguments = {0};
    if (has_history(storages_of(queue))) add_condition(queue, item, &arguments);
    configured_add_command(queue->files, queue->server, item, &arguments);
    log_arguments_end(&arguments);
    queue->is_submitted = true;
    (void)server_submit(queue->server, arguments.args, arguments.count, end_submission, queue);
    log_arguments_clear(&arguments);
}

enum edit_progress edit_queue_advance(struct edit_queue *queue) {
    while (queue->next < queue->count && !queue->is_refused) {
        if (queue->is_submitted || clock_us() < queue->retry_us ||
            !replica_serves(queue->server->replica))
            return EDITS_PENDING;
        order_timing(queue);
        struct bytes item = queue->items[queue->next];
        enum edit_verdict verdict = verdict_of(queue, item);
        if (verdict == EDIT_NEW && has_outdated_password(queue, item)) verdict = EDIT_OUTDATED;
        if (is_withdrawn(queue, item) || (verdict == EDIT_NEW && !applies(queue, item)))
            queue->next++;
        else if (verdict == EDIT_NEW)
            submit(queue, item);
        else
            finish_item(queue, verdict);
    }
    return queue->is_refused ? EDITS_REFUSED : EDITS_DONE;
}
