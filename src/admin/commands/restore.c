/* restore.c: `hamok restore` checks a file, asks, takes a safety backup, and loads the file. It
 * starts again after an interruption, and loads the safety backup after a failure. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/config/time_text.h"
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
    struct remote leader;
    struct bytes info;
    struct dump_rules rules;
    bool has_modules;

    const char *folder; /* for safety backups, and the copy of an input that is no file */
    struct dump dump;   /* the input, or the safety backup during a rollback */
    struct bytes facts; /* of the input, from dump_check() */
    const char *safety; /* the last safety backup of this run, or NULL */
} restore;

/* --- Replacing the data ----------------------------------------------------------------------- */

static bool keep_alive(void) {
    return load_refresh(&restore.load);
}

static _Noreturn void cancel(const char *remedy, const char *cause) {
    load_cancel(&restore.load);
    fail(formatted("%s. Then run: %s", remedy, HAMOK("restore", restore.dump.path)),
         "%s, so nothing was changed", cause);
}

/* False if the restore was interrupted meanwhile. */
static bool take_safety_backup(void) {
    struct load *load = &restore.load;
    progress("Writes are paused. Taking a safety backup");
    struct backup_result backup = backup_take(&(struct backup_request){.target = &load->target,
                                                                       .node = load->leader,
                                                                       .directory = restore.folder,
                                                                       .keep_alive = keep_alive});
    const char *path = backup.path == NULL ? NULL : formatted("%s/dump.rdb", backup.path);
    bool is_good = path != NULL && dump_check(path, -1, restore.rules, keep_alive) != NULL;
    if (is_good) {
        restore.safety = path;
        progress("The safety backup is %s", path);
    }
    if (!load_refresh(load) || !load_is_in(load, "paused")) return false;
    if (!is_good)
        cancel("remove that cause, or add --safety-dir DIR for another disk",
               formatted("the safety backup has failed (%s)",
                         path == NULL ? backup.error : "see the message above"));
    /* The backup can leave the leader with less free memory. */
    if (restore_risks_data(load->info, restore.facts))
        cancel("give the nodes more memory, or delete some keys, which the safety backup still has",
               "a node's memory is so full that the present data may not fit again if the restore "
               "fails");
    return true;
}

static void note_deleted_data(const char *path) {
    const char *old = restore.safety != NULL ? restore.safety : dump_newest_backup(restore.folder);
    way_out_set(formatted("clients may get -LOADING until you run: %s%s", HAMOK("restore", path),
                          old == NULL || old == path
                              ? ""
                              : formatted(" (or the last safety backup, %s)", shell_word(old))));
}

static bool attempt(struct load *load, struct dump *dump) {
    if (!load_begin(load, dump)) return false;
    way_out_remove(restore.folder, NULL); /* A pipe or an export may not be repeatable. */
    if (!load_is_in(load, "incomplete")) {
        way_out_set(formatted("the data is unchanged, and writes resume. To restore, run: %s",
                              HAMOK("restore", dump->path)));
        if (!take_safety_backup()) return false;
    }
    note_deleted_data(dump->path);
    return load_send(load, dump);
}

/* Returns NULL, or why the cluster has not taken the file. */
static const char *replace_data(struct load *load, struct dump *dump) {
    const char *error = NULL;
    load->id = 0;
    enum restore_step step = load_await(load);
    for (int count = 0; step == RESTORE_STEP_BEGIN; count++) {
        if (count == ATTEMPTS_MAX || dump->error != NULL) return error;
        if (count > 0) progress("Starting again after an interruption: %s", error);
        load->error = "the cluster has resumed its writes";
        if (attempt(load, dump)) return NULL;
        error = load->error;
        step = load_await(load);
    }
    if (step == RESTORE_STEP_OVERRULED)
        fail(formatted("run: %s", HAMOK("status")),
             "another client has cancelled this restore, or begun another");
    if (step == RESTORE_STEP_DONE) return NULL;
    return formatted("%.*s", SPAN(text_field(load->info, "restore_error")));
}

static _Noreturn void roll_back(const char *cause) {
    static const char next[] = "remove that cause, or choose another file";
    if (load_is_in(&restore.load, "none"))
        fail(next, "the restore has failed, and the data is unchanged: %s", cause);
    if (restore.safety == NULL) fail(way_out(), "the restore has failed: %s", cause);
    progress("The restore has failed: %s. Restoring the safety backup", cause);
    note_deleted_data(restore.safety);
    dump_close(&restore.dump);
    restore.dump = dump_open(restore.safety);
    const char *error = replace_data(&restore.load, &restore.dump);
    if (error != NULL) fail(way_out(), "the safety backup was not restored either: %s", error);
    fail(next, "the restore has failed, and the earlier data is back: %s", cause);
}

/* --- Preparing -------------------------------------------------------------------------------- */

static void check_cluster(struct bytes facts) {
    struct restore_obstacle obstacle;
    if (restore_find_obstacle(&restore.view, restore.info, facts, &obstacle))
        fail(formatted("%s%s", obstacle.next,
                       obstacle.command == NULL ? "" : HAMOK(obstacle.command)),
             "%s", obstacle.text);
}

/* `usual` is for a user who may not run CONFIG GET. */
static const char *read_setting(const char *name, const char *usual) {
    const char *value = remote_setting(&restore.leader, name);
    return value != NULL ? value : usual;
}

static void open_cluster(const struct invocation *invocation) {
    struct target *target = &restore.load.target;
    *target = *target_open(invocation);
    if (target->database != 0)
        misuse("to replace all of them, omit -n and the URL's database",
               "a restore replaces all databases, not only number %lld",
               (long long)target->database);
    restore.view = survey(target);
    const struct view *view = &restore.view;
    const struct node *leader = view_leader(view, 0);
    for (size_t i = 0; leader == NULL && i < view->node_count; i++)
        if (view->nodes[i].is_leader && view->nodes[i].failure == FAILURE_NOT_ASKED)
            fail(formatted("run it on %s, or use --setup or --url", view->nodes[i].name),
                 "only the leader can restore, and this connection does not reach it");
    if (leader == NULL) survey_fail(view);
    restore.leader.endpoint = target_endpoint(target, &leader->answer->address);
    const redisReply *reply =
        remote_call(&restore.leader, WORDS("INFO", "default", "raft", "standalone"));
    if (reply == NULL)
        fail(failure_advice(restore.leader.failure), "%s: %s", leader->name, restore.leader.error);
    restore.info = bytes_of_text(formatted("%.*s", (int)reply->len, reply->str));
    check_cluster(BYTES(""));
    /* The node that the user has named may fail during the restore. */
    for (size_t i = 0; i < view->node_count && target->seed_count < URL_HOSTS_MAX; i++)
        if (view->nodes[i].answer != NULL && !view->nodes[i].answer->is_seed)
            target->seeds[target->seed_count++] = view->nodes[i].answer->address;
    int64_t limit = answer_number(leader->answer, "raft_memory_limit_bytes");
    restore.rules =
        (struct dump_rules){.version_check = read_setting("rdb-version-check", "strict"),
                            .lua_memory = read_setting("lua-memory", "1gb"),
                            .memory_limit = formatted("%lld", (long long)(limit > 0 ? limit : 0))};
    restore.has_modules = read_setting("enabled-modules", "all")[0] != '\0';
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

static void check_and_ask(const struct invocation *invocation, const char *path) {
    progress("Checking %s", path);
    restore.dump = dump_open(path);
    const char *output = dump_check(path, restore.dump.fd, restore.rules, NULL);
    if (output == NULL)
        fail("remove the cause above, or choose another file",
             "the file cannot be restored, and nothing was changed");
    restore.facts = bytes_of_text(output);
    check_cluster(restore.facts);
    question_ask(
        &(struct restore_question){.dump = &restore.dump,
                                   .facts = restore.facts,
                                   .view = &restore.view,
                                   .leader = &restore.leader,
                                   .has_yes = invocation_option(invocation, "--yes") != NULL});
    if (!dump_is_unchanged(&restore.dump)) fail(way_out(), "%s", restore.dump.error);
}

/* --- The command ------------------------------------------------------------------------------ */

static void report_success(void) {
    int64_t held_until = text_number(text_field(restore.load.info, "raft_history_held_until"));
    if (held_until > 0 && held_until <= UINT32_MAX)
        progress("If space allows, each data node keeps its earlier log in raft-history until %s, "
                 "for --before and --until. It has deleted data, which BGREWRITEAOF erases.",
                 time_text_of(held_until * 1000).text);
    progress("The restore is complete.");
    if (restore.safety != NULL) progress("To undo it, run: %s", HAMOK("restore", restore.safety));
    if (restore.has_modules && text_is(text_field(restore.facts, "plain_redis"), "yes")) {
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
    const char *file = is_history ? NULL : dump_find(invocation->arguments[0]);
    make_folder(invocation);
    const char *path = file != NULL ? file : make_copy(invocation);
    check_and_ask(invocation, path);
    const char *error = replace_data(&restore.load, &restore.dump);
    if (error != NULL) roll_back(error);
    if (file == NULL) way_out_remove(restore.folder, path);
    report_success();
    load_disconnect(&restore.load);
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
        "FILE is an RDB file of Hamok, Redis or Valkey, a backup's directory, or - for standard\n"
        "input. Users, settings and feeds stay. It first writes a safety backup into the "
        "directory\n"
        "hamok-restore, and restores that if the cluster rejects the file. Clients see the old\n"
        "data, the new data or an error. After an interruption, repeat the command.\n"
        "Instead of FILE, it can use the history of a data node on this machine, or of another:\n"
        "  ssh root@a.example hamok restore --before-flush --stdout | hamok restore -\n",
    .options = options,
    .arguments_max = 1,
    .run = run,
};
