/* restore.c: `hamok restore` checks a backup, asks, takes a safety backup, and loads each shard's
 * part. It starts again after an interruption, and loads the safety backup after a failure. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/time_text.h"
#include "base/memory.h"
#include "src/admin/backup/backup.h"
#include "src/admin/commands.h"
#include "src/admin/restore/history.h"
#include "src/admin/restore/load.h"
#include "src/admin/restore/question.h"
#include "src/admin/restore/way_out.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { ATTEMPTS_MAX = 5 };

static struct {
    struct load load;
    /* From before the question. */
    struct view view;
    struct bytes *infos;  /* of each shard's leader */
    struct remote leader; /* of slot 0 */
    struct dump_rules rules;
    bool has_modules;

    const char *folder; /* for safety backups, parts, and the copy of an input that is no file */
    struct parts parts; /* of the input, or of the safety backup during a rollback */
    const char *safety; /* the last safety backup of this run, or NULL */
    bool may_hold;      /* a shard may refuse writes until a restore ends */
    bool may_serve;     /* a shard may serve the new data */
} restore;

/* --- Replacing the data ----------------------------------------------------------------------- */

static const char other_file[] = "remove that cause, or choose another file";

static bool keep_alive(void) {
    return load_keep_alive(&restore.load);
}

static _Noreturn void cancel(const char *remedy, const char *cause) {
    if (!load_resume(&restore.load) && restore.may_hold) fail(way_out(), "%s", cause);
    fail(formatted("%s. Then run: %s", remedy, HAMOK("restore", restore.parts.path)),
         "%s, so nothing was changed", cause);
}

static bool can_be_loaded(const char *backup) {
    for (const char *const *file = dump_files(backup); *file != NULL; file++)
        if (dump_check(*file, -1, restore.rules, keep_alive) == NULL) return false;
    return true;
}

/* False if the restore was interrupted meanwhile. */
static bool take_safety_backup(void) {
    struct load *load = &restore.load;
    if (!restore.may_hold)
        way_out_set(formatted("the data is unchanged, and writes resume. To restore, run: %s",
                              HAMOK("restore", restore.parts.path)));
    progress("Writes are paused. Taking a safety backup");
    struct backup_result backup = backup_take(&(struct backup_request){.target = &load->target,
                                                                       .node = load->shards->leader,
                                                                       .directory = restore.folder,
                                                                       .keep_alive = keep_alive});
    const char *path = backup.path == NULL ? NULL : dump_find(backup.path);
    bool is_good = path != NULL && can_be_loaded(path);
    if (is_good) {
        restore.safety = path;
        progress("The safety backup is %s", path);
    }
    if (!load_keep_alive(load)) return false;
    if (!is_good)
        cancel("remove that cause, or add --safety-dir DIR for another disk",
               formatted("the safety backup has failed (%s)",
                         path == NULL ? backup.error : "see the message above"));
    /* The backup can leave a leader with less free memory. */
    for (size_t i = 0; i < restore.parts.count; i++)
        if (restore_risks_data(load->shards[i].info, restore.parts.at[i].facts))
            cancel(
                "give the nodes more memory, or delete some keys, which the safety backup still "
                "has",
                "a node's memory is so full that the present data may not fit again if the restore "
                "fails");
    return true;
}

static void note_held_data(const char *path) {
    const char *old = restore.safety != NULL ? restore.safety : dump_newest_backup(restore.folder);
    restore.may_hold = true;
    way_out_set(formatted("clients may get -READONLY or -LOADING until you run: %s%s",
                          HAMOK("restore", path),
                          old == NULL || old == path
                              ? ""
                              : formatted(" (or the last safety backup, %s)", shell_word(old))));
}

static void check_slots(const struct barrier *barrier) {
    static const char cause[] = "slots have moved since the file was split";
    for (size_t i = 0; i < restore.parts.count; i++) {
        if (restore_has_slots(barrier->owners, i, restore.parts.at[i].slots)) continue;
        if (barrier->may_undo) cancel("wait until they have stopped", cause);
        fail(way_out(), cause);
    }
}

/* `failure` is the cause of a rollback, or NULL. False after an interruption. */
static bool attempt(struct barrier *barrier, const char *failure) {
    for (barrier_restart(barrier); barrier->step != BARRIER_DONE;) {
        enum barrier_step step = barrier->step;
        /* A pipe or an export may not be repeatable. */
        if (step == BARRIER_STATE) way_out_remove(restore.folder, NULL);
        if (step == BARRIER_BACK_UP && failure != NULL) {
            if (!load_resume(&restore.load)) return false;
            fail(other_file, "the restore has failed, and the data is unchanged: %s", failure);
        }
        if (step == BARRIER_BACK_UP || step == BARRIER_HOLD) check_slots(barrier);
        if (step == BARRIER_BACK_UP) restore.may_serve = false;
        if (step == BARRIER_BACK_UP && !take_safety_backup()) return false;
        if (step == BARRIER_HOLD) note_held_data(restore.parts.path);
        if (step == BARRIER_RESUME) restore.may_serve = true;
        if (!load_step(&restore.load, barrier, &restore.parts)) return false;
    }
    return true;
}

/* Returns NULL, or why the cluster has not taken the parts. */
static const char *replace_data(const char *failure) {
    struct load *load = &restore.load;
    struct barrier barrier = {.file = (int64_t)(restore.parts.hash >> 1) | 1};
    const char *error = NULL;
    enum restore_outcome outcome = load_await(load);
    for (int count = 0; outcome == OUTCOME_OVER; count++) {
        if (count == ATTEMPTS_MAX || load->is_hopeless) return error;
        if (count > 0) progress("Starting again after an interruption: %s", error);
        if (attempt(&barrier, failure)) return NULL;
        error = load->error;
        outcome = load_await(load);
    }
    if (outcome == OUTCOME_OVERRULED)
        fail(formatted("run: %s", HAMOK("status")),
             "another client has cancelled this restore, or begun another");
    return load->error;
}

static _Noreturn void roll_back(const char *cause) {
    if (!restore.may_hold)
        fail(other_file, "the restore has failed, and the data is unchanged: %s", cause);
    if (restore.safety == NULL || restore.may_serve)
        fail(way_out(), "the restore has failed: %s", cause);
    progress("The restore has failed: %s. Restoring the safety backup", cause);
    note_held_data(restore.safety);
    load_clear(&restore.load);
    parts_close(&restore.parts);
    const char *error =
        parts_open(&restore.parts, restore.safety, &restore.view, restore.folder, restore.rules)
            ? replace_data(cause)
            : "see the message above";
    if (error != NULL) fail(way_out(), "the safety backup was not restored either: %s", error);
    fail(other_file, "the restore has failed, and the earlier data is back: %s", cause);
}

/* --- Preparing -------------------------------------------------------------------------------- */

static _Noreturn void refuse(const struct restore_obstacle *obstacle) {
    fail(formatted("%s%s", obstacle->next,
                   obstacle->command == NULL ? "" : HAMOK(obstacle->command)),
         "%s", obstacle->text);
}

/* `usual` is for a user who may not run CONFIG GET. */
static const char *read_setting(const char *name, const char *usual) {
    const char *value = remote_setting(&restore.leader, name);
    return value != NULL ? value : usual;
}

static const struct node *find_leader(size_t shard) {
    const struct view *view = &restore.view;
    const struct node *leader = view_leader(view, shard),
                      *first = view->nodes + view->shards[shard].first;
    if (leader != NULL) return leader;
    for (const struct node *node = first; node < first + view->shards[shard].count; node++)
        if (node->is_leader && node->failure == FAILURE_NOT_ASKED)
            fail(formatted("run it on %s, or use --setup or --url", node->name),
                 "only the leader can restore, and this connection does not reach it");
    if (view->shard_count == 1) survey_fail(view);
    fail(formatted("start its nodes, or use --setup or --url if they run. If it is lost, run: %s",
                   HAMOK("shard", "remove", first->name, "--lost")),
         "no leader can be reached in the shard of %s", first->name);
}

/* The owner of slot 0 comes last, and stays connected. */
static void ask_leaders(void) {
    int64_t least = 0;
    restore.infos = memory_allocate(restore.view.shard_count * sizeof(*restore.infos));
    for (size_t i = restore.view.shard_count; i-- > 0;) {
        const struct node *leader = find_leader(i);
        remote_disconnect(&restore.leader);
        restore.leader.endpoint = target_endpoint(&restore.load.target, &leader->answer->address);
        const redisReply *reply =
            remote_call(&restore.leader, WORDS("INFO", "persistence", "memory", "replication",
                                               "raft", "standalone"));
        if (reply == NULL)
            fail(failure_advice(restore.leader.failure), "%s: %s", leader->name,
                 restore.leader.error);
        restore.infos[i] = bytes_of_text(formatted("%.*s", (int)reply->len, reply->str));
        int64_t limit = answer_number(leader->answer, "raft_memory_limit_bytes");
        if (limit > 0 && (least == 0 || limit < least)) least = limit;
    }
    restore.rules =
        (struct dump_rules){.version_check = read_setting("rdb-version-check", "strict"),
                            .lua_memory = read_setting("lua-memory", "1gb"),
                            .memory_limit = formatted("%lld", (long long)least)};
    restore.has_modules = read_setting("enabled-modules", "all")[0] != '\0';
}

static void open_cluster(const struct invocation *invocation) {
    struct target *target = &restore.load.target;
    *target = *target_open(invocation);
    if (target->database != 0)
        misuse("to replace all of them, omit -n and the URL's database",
               "a restore replaces all databases, not only number %lld",
               (long long)target->database);
    restore.view = survey(target);
    const struct view *view = restore.load.view = &restore.view;
    ask_leaders();
    struct restore_obstacle obstacle;
    if (restore_find_obstacle(view, restore.infos, &obstacle)) refuse(&obstacle);
    /* The node that the user has named may fail during the restore. */
    for (size_t i = 0; i < view->node_count && target->seed_count < URL_HOSTS_MAX; i++)
        if (view->nodes[i].answer != NULL && !view->nodes[i].answer->is_seed)
            target->seeds[target->seed_count++] = view->nodes[i].answer->address;
}

static void make_folder(const struct invocation *invocation) {
    const char *parent = invocation_option(invocation, "--safety-dir");
    if (parent == NULL) parent = ".";
    mkdir(parent, 0700);
    restore.folder = formatted("%s/hamok-restore", parent);
    way_out_remove(restore.folder, NULL);
    int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 || (mkdir(restore.folder, 0700) != 0 && errno != EEXIST) ||
        access(restore.folder, W_OK) != 0)
        fail("choose a place for the safety backup with --safety-dir DIR", "cannot write to %s: %s",
             restore.folder, strerror(errno));
    fsync(fd);
    close(fd);
}

/* Puts the export or the pipe's data into a file, and returns its path. */
static const char *make_copy(const struct invocation *invocation) {
    char *path = (char *)formatted("%s/input-XXXXXX.rdb", restore.folder);
    int fd = mkostemps(path, strlen(".rdb"), O_CLOEXEC);
    if (fd < 0) fail("use --safety-dir DIR", "cannot write %s: %s", path, strerror(errno));
    way_out_remove(restore.folder, path);
    if (invocation->count > 0) {
        dump_spool(invocation->arguments[0], fd, path);
        return path;
    }
    close(fd);
    history_export(invocation,
                   history_find_directory(invocation, &restore.load.target, &restore.view), path);
    return path;
}

/* In cluster mode, only a standalone port reaches the databases above 0. A cluster may have such
 * keys all the same, and must accept its own backup. */
static void check_databases(void) {
    if (parts_total(&restore.parts, "highest_database") > 0 &&
        text_is(text_field(restore.infos[0], "cluster_mode"), "1") &&
        restore_find_origin(&restore.view, &restore.parts.description) != ORIGIN_THIS_CLUSTER &&
        strcmp(read_setting("port-mode", ""), "cluster") == 0 &&
        strcmp(read_setting("standalone-port", ""), "0") == 0 &&
        strcmp(read_setting("standalone-tls-port", ""), "0") == 0)
        fail("give the nodes a standalone port, as in reference/standalone-port.md of the manual",
             "the file has keys in databases above 0, which no client could reach in cluster mode");
}

static void check_and_ask(const struct invocation *invocation, const char *path) {
    struct parts *parts = &restore.parts;
    progress("Checking %s", path);
    if (!parts_open(parts, path, &restore.view, restore.folder, restore.rules) ||
        !parts_check(parts, restore.rules))
        fail("remove the cause above, or choose another file",
             "the file cannot be restored, and nothing was changed");
    struct restore_obstacle obstacle;
    for (size_t i = 0; i < parts->count; i++)
        if (restore_find_misfit(&restore.view, i, restore.infos[i], parts->at[i].facts, &obstacle))
            refuse(&obstacle);
    check_databases();
    question_ask(
        &(struct restore_question){.parts = parts,
                                   .view = &restore.view,
                                   .leader = &restore.leader,
                                   .has_yes = invocation_option(invocation, "--yes") != NULL});
    /* Nothing can change a temporary part. */
    if (parts->count == 1 && !dump_is_unchanged(&parts->at->dump))
        fail(way_out(), "%s", parts->at->dump.error);
}

/* --- The command ------------------------------------------------------------------------------ */

static void report_success(void) {
    int64_t held_until =
        text_number(text_field(restore.load.shards->info, "raft_history_held_until"));
    if (held_until > 0 && held_until <= UINT32_MAX)
        progress("If space allows, each data node keeps its earlier log in raft-history until %s, "
                 "for --before and --until. It has deleted data, which BGREWRITEAOF erases.",
                 time_text_of(held_until * 1000).text);
    progress("The restore is complete.");
    if (restore.safety != NULL) progress("To undo it, run: %s", HAMOK("restore", restore.safety));
    bool is_plain = true;
    for (size_t i = 0; i < restore.parts.count; i++)
        is_plain &= text_is(text_field(restore.parts.at[i].facts, "plain_redis"), "yes");
    if (restore.has_modules && is_plain) {
        progress("Warning: the file has no module data, but this cluster's modules are on. Some "
                 "programs, such as Dapr, change their storage format when they find JSON.");
        progress("If your Redis has no modules, first run: %s",
                 HAMOK("set", "enabled-modules", "none"));
    }
}

static int run(const struct invocation *invocation) {
    bool is_history = history_is_requested(invocation);
    bool only_exports = invocation_option(invocation, "--stdout") != NULL;
    if (is_history == (invocation->count > 0) || (only_exports && !is_history))
        misuse("run: hamok help restore", "restore needs either a file or a moment of the history");
    if (only_exports) {
        history_export(invocation, NULL, "-");
        return 0;
    }
    if (is_history && !target_is_named(invocation)) {
        char host[HOST_SIZE] = "HOST";
        gethostname(host, sizeof(host) - 1);
        history_advise_pipe(invocation, host,
                            "there is no set-up directory here, and no --url or admin socket. For "
                            "a node that has no set-up, add --url redis://localhost");
    }
    way_out_begin();
    open_cluster(invocation);
    if (is_history && restore.view.shard_count > 1)
        history_advise_shards(invocation, &restore.view);
    const char *file = is_history ? NULL : dump_find(invocation->arguments[0]);
    make_folder(invocation);
    const char *path = file != NULL ? file : make_copy(invocation);
    check_and_ask(invocation, path);
    const char *error = replace_data(NULL);
    if (error != NULL) roll_back(error);
    if (file == NULL) way_out_remove(restore.folder, path);
    report_success();
    load_clear(&restore.load);
    return 0;
}

static const struct option_row options[] = {
    {"--before-flush", NULL, "undo the last FLUSHALL or FLUSHDB that removed keys"},
    {"--before", "ENTRY", "go back to before an entry of hamok-server --list"},
    {"--until", "TIME", "go back to a time, such as 2023-11-14T22:13:20Z"},
    {"--data-dir", "DIR", "the node's directory for these three, if it is not found"},
    {"--stdout", NULL, "only write that earlier data to standard output, without a login"},
    {"--safety-dir", "DIR", "where to create hamok-restore; default: the current directory"},
    {0},
};

const struct command restore_command = {
    .name = "restore",
    .arguments = "[FILE]",
    .summary = "replace the data of the running cluster, or undo a FLUSHALL",
    .details =
        "FILE is a backup's directory, an RDB file of Hamok, Redis or Valkey, or - for standard\n"
        "input. Any backup fits any number of shards. Users, settings and feeds stay. It first\n"
        "writes a safety backup into the directory hamok-restore, and restores that if the "
        "cluster\n"
        "rejects the file. Clients see the old data, the new data or an error. After an\n"
        "interruption, repeat the command.\n"
        "Instead of FILE, it can use the history of a data node on this machine, or of another:\n"
        "  ssh root@a.example hamok restore --before-flush --stdout | hamok restore -\n",
    .options = options,
    .arguments_max = 1,
    .run = run,
};
