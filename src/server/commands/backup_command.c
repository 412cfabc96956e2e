/* backup_command.c: see backup_command.h. */
#include "src/server/commands/backup_command.h"

#include "base/memory.h"
#include "base/number.h"
#include "src/replica/shards/cuts.h"
#include "src/replica/state/availability.h"
#include "src/replica/state/task.h"
#include "src/server/commands/commands.h"
#include "src/server/persistence/backup_files.h"
#include "src/server/persistence/saver.h"
#include "src/server/shards/backup_replies.h"
#include "src/server/shards/catch_up.h"
#include "src/server/shards/shard_view.h"

/* --- taking a backup -------------------------------------------------------------------------- */

struct cut_task {
    struct task task;
    struct replica *replica;
    bool has_files;
    bool has_begun; /* false: it waits for another client's backup */
};

static void release_cut(struct task *task) {
    const struct cut_task *cut = (struct cut_task *)task;
    if (cut->has_begun) replica_cut_end(cut->replica);
    task_free(task);
}

static void reply_complete(struct command_call *call, const struct cut_result *result,
                           bool has_files) {
    struct shard own;
    struct shard_map map;
    char id[CUT_ID_SIZE];
    cut_id_format(result->id, id);
    log_line(&call_server(call)->log, LOG_LEVEL_NOTICE,
             "Backup %s is complete%s: %u shards, writes held for %llu ms", id,
             has_files ? "" : ", as a restore point without files", result->count,
             (unsigned long long)result->held_ms);
    shard_view_read_own(call_client(call), &own);
    shard_view_read(call_client(call), &own, &map);
    backup_reply_result(result, has_files, &map, call->reply);
    shard_map_clear(&map);
}

static bool poll_cut(struct task *task, struct command_call *call) {
    struct cut_task *cut = (struct cut_task *)task;
    cut->has_begun = cut->has_begun || replica_cut_begin(cut->replica, cut->has_files);
    const struct cut_result *result = cut->has_begun ? replica_cut_result(cut->replica) : NULL;
    if (result == NULL) return false;
    if (result->error[0] == '\0') {
        reply_complete(call, result, cut->has_files);
    } else {
        log_line(&call_server(call)->log, LOG_LEVEL_WARNING, "CLUSTER BACKUP failed: %s",
                 result->error);
        reply_error_format(call->reply, "ERR no backup was made: %s", result->error);
    }
    return true;
}

static void begin_cut(struct command_call *call) {
    struct replica *replica = call_server(call)->replica;
    bool has_files = call->count == 2;
    if (storages_level(call->storages) < LEVEL_FLOOR) {
        reply_error(call->reply, replica_unavailable_error(replica));
    } else {
        struct cut_task *cut = memory_allocate(sizeof(*cut));
        *cut = (struct cut_task){.task = {.poll = poll_cut, .release = release_cut},
                                 .replica = replica,
                                 .has_files = has_files};
        task_start(call, &cut->task);
    }
}

/* --- VERIFY and READ -------------------------------------------------------------------------- */

struct read_task {
    struct task task;
    struct backup_request request;
    struct backup_read *read; /* NULL: it waits for other clients' reads */
};

static void release_read(struct task *task) {
    struct backup_read *read = ((struct read_task *)task)->read;
    if (read != NULL) backup_read_release(read);
    task_free(task);
}

static bool poll_read(struct task *task, struct command_call *call) {
    struct read_task *own = (struct read_task *)task;
    if (own->read == NULL)
        own->read = backup_read_begin(saver_backup_files(call_server(call)->saver), &own->request);
    const struct backup_reading *result = own->read == NULL ? NULL : backup_read_result(own->read);
    if (result == NULL) return false;
    char id[CUT_ID_SIZE];
    cut_id_format(own->request.id, id);
    if (result->problem != NULL)
        reply_error_format(call->reply, "ERR the file of backup %s %s%s%s", id, result->problem,
                           result->error_number == 0 ? "" : ": ",
                           result->error_number == 0 ? "" : strerror(result->error_number));
    else if (own->request.verifies)
        reply_integer(call->reply, (int64_t)result->file_size);
    else
        reply_bulk(call->reply, buffer_bytes(&result->bytes));
    return true;
}

static const char *parse_read(const struct command_call *call, struct backup_request *request) {
    if (!cut_id_parse(call->args[3], &request->id))
        return "ERR invalid backup id: it looks like 7-1a2b3c4d";
    if (request->verifies) return NULL;
    if (!number_parse_u64(call->args[4], &request->offset) || request->offset > INT64_MAX ||
        !number_parse_u64(call->args[5], &request->count))
        return REPLY_NOT_INTEGER;
    if (request->count > BACKUP_READ_BYTES_MAX) return "ERR count must be at most 8388608";
    if (!commands_may_read_users(call))
        return "NOPERM a backup contains password hashes, so this user also needs +acl|list";
    return NULL;
}

static void begin_read(struct command_call *call, bool verifies) {
    struct backup_request request = {.verifies = verifies};
    const char *error = parse_read(call, &request);
    if (error != NULL) {
        reply_error(call->reply, error);
        return;
    }
    struct read_task *read = memory_allocate(sizeof(*read));
    *read = (struct read_task){.task = {.poll = poll_read, .release = release_read},
                               .request = request};
    task_start(call, &read->task);
}

void cluster_run_backup(struct command_call *call) {
    if (call->in_group || call->in_script)
        reply_error(call->reply, "ERR CLUSTER BACKUP is not allowed in a transaction");
    else if (call->count == 2 || (call->count == 3 && command_option(call, 2, "nofiles")))
        catch_up_then(call, begin_cut);
    else if (call->count == 4 && command_option(call, 2, "verify"))
        begin_read(call, true);
    else if (call->count == 6 && command_option(call, 2, "read"))
        begin_read(call, false);
    else
        reply_error(call->reply, REPLY_SYNTAX_ERROR);
}
