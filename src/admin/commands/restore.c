/* restore.c: `hamok restore` sends a file to the leader with RAFT RESTORE.
 *
 * The cluster ends a restore whose connection closes. So after any error, this closes the
 * connection, and reads the outcome from whichever node leads then. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/printable.h"
#include "src/admin/backup/backup.h"
#include "src/admin/commands.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/core/text.h"
#include "src/admin/programs.h"
#include "src/admin/restore/dump.h"
#include "src/admin/restore/history.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum {
    PIECE_BYTES = 512 << 10,
    PIECES_IN_FLIGHT = 8,
    ATTEMPTS_MAX = 5,
    REPLY_TIMEOUT_MS = 30 * 1000,
    RETRY_US = 100 * 1000,
    PATIENCE_SECONDS = 90, /* more than repl-timeout, which ends the restore of a lost connection */
    OTHER_RESTORE_SECONDS = 10,
    PROGRESS_SECONDS = 2,
};

static struct {
    struct target target; /* its seeds are all members */
    struct view view;     /* at the start */
    const char *folder;   /* for safety backups, and the copy of an input that is no file */
    struct dump_rules rules;
    const char *present; /* the cluster's users and feeds, for dump_describe() */
    struct bytes facts;  /* of the file, from dump_check() */
    bool has_modules;
    struct address leader;
    struct connection *connection;
    int64_t id;         /* of the last BEGIN, or 0 */
    const char *info;   /* the leader's last INFO */
    const char *error;  /* why the last attempt has ended */
    const char *safety; /* the last safety backup of this run, or NULL */
    const char *next;   /* the way out of the present state */
} restore;

/* --- Ending early ----------------------------------------------------------------------------- */

static const char *volatile last_words;
static const char *volatile needless_copy;

static void clean_up(void) {
    backup_abandon();
    if (needless_copy != NULL) unlink(needless_copy);
    if (restore.folder != NULL) rmdir(restore.folder); /* only if it is empty */
}

static void stop(int number) {
    clean_up();
    ssize_t written = write(STDERR_FILENO, last_words, strlen(last_words));
    (void)written;
    signal(number, SIG_DFL);
    raise(number);
}

/* What the user must know if the program ends now. */
static void set_way_out(const char *next) {
    struct buffer text = {0};
    printable_append(&text, bytes_of_text(next));
    restore.next = next;
    last_words = formatted("\nhamok: interrupted\nNext: %.*s\n", SPAN(text));
    buffer_clear(&text);
}

static void catch_signals(void) {
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    set_way_out("nothing was changed. To restore, repeat the command");
    atexit(clean_up);
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        if (signal(numbers[i], stop) == SIG_IGN) signal(numbers[i], SIG_IGN);
}

static void note_deleted_data(const char *path) {
    const char *old = restore.safety != NULL ? restore.safety : dump_newest_backup(restore.folder);
    set_way_out(formatted("clients may get -LOADING until you run: hamok restore %s%s%s", path,
                          old == NULL || old == path ? "" : " (or the last safety backup, ",
                          old == NULL || old == path ? "" : formatted("%s)", old)));
}

/* --- The leader ------------------------------------------------------------------------------- */

/* NULL unless it has succeeded. The reason is then in restore.error. */
static const redisReply *receive(void) {
    const redisReply *reply = connection_receive(restore.connection, REPLY_TIMEOUT_MS);
    if (reply != NULL && reply->type != REDIS_REPLY_ERROR) return reply;
    restore.error =
        formatted("%s", reply != NULL ? reply->str : connection_error(restore.connection));
    return NULL;
}

static const redisReply *call(const char *const *words) {
    connection_send_words(restore.connection, words);
    return receive();
}

static bool read_info(void) {
    const redisReply *reply = call(WORDS("INFO", "persistence", "memory", "raft"));
    if (reply != NULL) restore.info = formatted("%.*s", (int)reply->len, reply->str);
    return reply != NULL;
}

static struct bytes info_field(const char *name) {
    return text_field(bytes_of_text(restore.info), name);
}

static void disconnect(void) {
    connection_close(restore.connection);
    restore.connection = NULL;
}

static bool connect_to_leader(void) {
    disconnect();
    struct view view = survey(&restore.target);
    const struct node *leader = view_leader(&view, 0);
    if (leader != NULL) restore.leader = leader->answer->address;
    view_clear(&view);
    if (leader == NULL) {
        restore.error = "no leader can be reached";
        return false;
    }
    struct endpoint endpoint = target_endpoint(&restore.target, &restore.leader);
    restore.connection = connection_open(&endpoint, REPLY_TIMEOUT_MS);
    return call(WORDS("RAFT", "BARRIER")) != NULL && read_info();
}

/* These errors last, so another attempt is pointless. */
static void fail_if_refused(void) {
    struct bytes error = bytes_of_text(restore.error);
    if (text_skip(&error, "NOPERM"))
        fail(formatted("%s; %s", failure_advice(FAILURE_PERMISSION), restore.next), "%s",
             restore.error);
    if (text_skip(&error, "ERR ")) fail(restore.next, "the cluster refuses: %.*s", SPAN(error));
}

/* Leaves a connection to the leader. */
static enum restore_step await_step(void) {
    time_t began = time(NULL);
    for (bool has_waited = false;; has_waited = true) {
        bool is_known = connect_to_leader();
        enum restore_step step = is_known
                                     ? restore_next_step(bytes_of_text(restore.info), restore.id)
                                     : RESTORE_STEP_WAIT;
        if (step != RESTORE_STEP_WAIT) return step;
        if (!is_known) fail_if_refused();
        if (is_known && restore.id == 0 && time(NULL) - began > OTHER_RESTORE_SECONDS)
            fail("wait until hamok status shows that it has ended, and repeat the command",
                 "another restore is running");
        if (time(NULL) - began > PATIENCE_SECONDS)
            fail(formatted("check hamok status; %s", restore.next), "%s",
                 is_known ? "the cluster has not ended the restore" : restore.error);
        if (!has_waited) progress("Waiting for %s", is_known ? "a restore to end" : "a leader");
        usleep(RETRY_US);
    }
}

/* --- One attempt ------------------------------------------------------------------------------ */

/* read_info() keeps the connection alive meanwhile. */
static bool take_safety_backup(const char *input) {
    progress("Writes are paused. Taking a safety backup");
    struct backup_result backup = backup_take(
        &(struct backup_request){&restore.target, restore.leader, restore.folder, read_info});
    if (backup.error != NULL) progress("%s", backup.error);
    const char *path = backup.error == NULL ? formatted("%s/dump.rdb", backup.path) : NULL;
    if (path != NULL && dump_check(path, restore.rules, read_info) != NULL) {
        restore.safety = path;
        progress("The safety backup is %s", path);
        return true;
    }
    if (!read_info() || !text_is(info_field("restore_state"), "paused")) return false;
    call(WORDS("RAFT", "RESTORE", "CANCEL"));
    fail(formatted("remove the cause above, or add --safety-dir DIR for another disk. Then run: "
                   "hamok restore %s",
                   input),
         "the safety backup has failed, so nothing was changed");
}

/* This follows the safety backup, which can leave the leader with less free memory. */
static bool check_way_back(const char *input) {
    if (!read_info()) return false;
    if (!restore_risks_data(bytes_of_text(restore.info), restore.facts)) return true;
    call(WORDS("RAFT", "RESTORE", "CANCEL"));
    fail(formatted("give the nodes more memory, or delete some keys, which the safety backup still "
                   "has. Then run: hamok restore %s",
                   input),
         "a node's memory is so full that the present data may not fit again if the restore fails, "
         "so nothing was changed");
}

static void send_piece(int fd, const char *path, int64_t offset, size_t size) {
    static char data[PIECE_BYTES];
    ssize_t got = pread(fd, data, size, offset);
    if (got != (ssize_t)size)
        fail(restore.next, "cannot read %s: %s", path, got < 0 ? strerror(errno) : "it has shrunk");
    struct bytes words[] = {BYTES("RAFT"),
                            BYTES("RESTORE"),
                            BYTES("DATA"),
                            bytes_of_text(formatted("%lld", (long long)restore.id)),
                            bytes_of_text(formatted("%lld", (long long)offset)),
                            bytes_of(data, size)};
    connection_send(restore.connection, words, COUNT_OF(words));
}

static bool send_pieces(int fd, const char *path, int64_t size) {
    progress("Sending %lld MB", megabytes(size));
    time_t shown = time(NULL);
    for (int64_t sent = 0, answered = 0; answered < size; answered += PIECE_BYTES) {
        for (; sent < size && (sent - answered) / PIECE_BYTES < PIECES_IN_FLIGHT;
             sent += PIECE_BYTES)
            send_piece(fd, path, sent,
                       size - sent < PIECE_BYTES ? (size_t)(size - sent) : PIECE_BYTES);
        if (receive() == NULL) return false;
        if (time(NULL) - shown < PROGRESS_SECONDS) continue;
        shown = time(NULL);
        progress("Sent %lld of %lld MB", megabytes(answered), megabytes(size));
    }
    return true;
}

static bool attempt(int fd, const char *path, int64_t size) {
    const redisReply *reply =
        call(WORDS("RAFT", "RESTORE", "BEGIN", formatted("%lld", (long long)size)));
    restore.id = reply == NULL ? 0 : reply->integer;
    if (reply == NULL) fail_if_refused();
    if (reply == NULL || !read_info()) return false;
    /* Without a history, the safety backup's snapshot removes what the copy was exported from. */
    needless_copy = NULL;
    if (!text_is(info_field("restore_state"), "incomplete")) {
        set_way_out(formatted("the data is unchanged, and writes resume. To restore, run: "
                              "hamok restore %s",
                              path));
        if (!take_safety_backup(path) || !check_way_back(path)) return false;
    }
    note_deleted_data(path);
    return send_pieces(fd, path, size);
}

/* False with restore.error if the cluster does not take the file. */
static bool load(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat status;
    if (fd < 0 || fstat(fd, &status) != 0)
        fail(restore.next, "cannot read %s: %s", path, strerror(errno));
    restore.id = 0;
    enum restore_step step = await_step();
    for (int count = 0; step == RESTORE_STEP_BEGIN && count < ATTEMPTS_MAX; count++) {
        if (count > 0) progress("Starting again after an interruption: %s", restore.error);
        step = attempt(fd, path, status.st_size) ? RESTORE_STEP_DONE : RESTORE_STEP_WAIT;
        const char *error = restore.error;
        if (step == RESTORE_STEP_WAIT) step = await_step();
        restore.error = error;
    }
    close(fd);
    if (step == RESTORE_STEP_OVERRULED)
        fail("run: hamok status", "another client has cancelled this restore, or begun another");
    if (step == RESTORE_STEP_REJECTED)
        restore.error = formatted("%.*s", SPAN(info_field("restore_error")));
    return step == RESTORE_STEP_DONE;
}

static _Noreturn void roll_back(void) {
    static const char next[] = "remove that cause, or choose another file";
    const char *cause = restore.error;
    if (text_is(info_field("restore_state"), "none"))
        fail(next, "the restore has failed, and the data is unchanged: %s", cause);
    if (restore.safety == NULL) fail(restore.next, "the restore has failed: %s", cause);
    progress("The restore has failed: %s. Restoring the safety backup", cause);
    note_deleted_data(restore.safety);
    if (!load(restore.safety))
        fail(restore.next, "the safety backup was not restored either: %s", restore.error);
    fail(next, "the restore has failed, and the earlier data is back: %s", cause);
}

/* --- Preparing -------------------------------------------------------------------------------- */

static void check_cluster(const struct node *leader, struct bytes facts) {
    struct finding obstacle;
    if (restore_find_obstacle(&restore.view, leader, facts, &obstacle))
        fail(obstacle.next, "%s", obstacle.text);
}

/* Each element of the reply is a name, or a list of fields that begins with the name's. */
static const char *list_names(const char *kind, const char *const *request) {
    const redisReply *reply = call(request);
    struct buffer lines = {0};
    for (size_t i = 0; reply != NULL && i < reply->elements; i++) {
        const redisReply *name = reply->element[i];
        if (name->elements > 1) name = name->element[1];
        if (name->type == REDIS_REPLY_STRING)
            buffer_append_format(&lines, "%s: %s\n", kind, name->str);
    }
    const char *text = formatted("\n%.*s", SPAN(lines));
    buffer_clear(&lines);
    return text;
}

/* `usual` is for a user who may not run CONFIG GET. */
static const char *read_setting(const char *name, const char *usual) {
    const redisReply *reply = call(WORDS("CONFIG", "GET", name));
    bool has_value = reply != NULL && reply->elements == 2 && reply->element[1]->str != NULL;
    return has_value ? formatted("%s", reply->element[1]->str) : usual;
}

/* Returns the leader. */
static const struct node *open_cluster(const struct invocation *invocation) {
    restore.target = *target_open(invocation);
    restore.view = survey(&restore.target);
    const struct view *view = &restore.view;
    const struct node *leader = view_leader(view, 0);
    for (size_t i = 0; leader == NULL && i < view->node_count; i++)
        if (view->nodes[i].is_leader && view->nodes[i].failure == FAILURE_NOT_ASKED)
            fail(formatted("run it on %s, or use --setup or --url", view->nodes[i].name),
                 "only the leader can restore, and this connection does not reach it");
    if (leader == NULL) survey_fail(view);
    check_cluster(leader, BYTES(""));
    /* The node that the user has named may fail during the restore. */
    struct target *target = &restore.target;
    for (size_t i = target->seed_count; i < view->answer_count && i < URL_HOSTS_MAX; i++)
        target->seeds[target->seed_count++] = view->answers[i].address;
    restore.connection = target_connect(target, &leader->answer->address);
    int64_t limit = answer_number(leader->answer, "raft_memory_limit_bytes");
    restore.rules =
        (struct dump_rules){.version_check = read_setting("rdb-version-check", "strict"),
                            .lua_memory = read_setting("lua-memory", "1gb"),
                            .memory_limit = formatted("%lld", (long long)(limit > 0 ? limit : 0))};
    restore.has_modules = read_setting("enabled-modules", "all")[0] != '\0';
    const char *users = list_names("user", WORDS("ACL", "USERS"));
    restore.present = formatted("%s%s", users, list_names("feed", WORDS("RAFT", "FEED", "LIST")));
    disconnect();
    return leader;
}

static void make_folder(const struct invocation *invocation) {
    const char *parent = invocation_option(invocation, "--safety-dir");
    if (parent == NULL) parent = ".";
    mkdir(parent, 0700);
    restore.folder = formatted("%s/hamok-restore", parent);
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
    needless_copy = path;
    if (invocation->count > 0) {
        dump_spool(invocation->arguments[0], fd, path);
        return path;
    }
    close(fd);
    history_export(invocation, history_find_directory(invocation, &restore.target, &restore.view),
                   path);
    return path;
}

static void check_and_ask(const struct invocation *invocation, const struct node *leader,
                          const char *path) {
    dump_check_kind(path);
    progress("Checking %s", path);
    const char *output = dump_check(path, restore.rules, NULL);
    if (output == NULL)
        fail("remove the cause above, or choose another file",
             "the file cannot be restored, and nothing was changed");
    struct bytes facts = restore.facts = bytes_of_text(output);
    check_cluster(leader, facts);
    dump_describe(path, facts, restore.present);
    for (size_t i = 0; i < restore.view.node_count; i++)
        if (restore.view.nodes[i].answer == NULL)
            progress("The disk of %s was not checked, because that node cannot be asked.",
                     restore.view.nodes[i].name);
    int64_t needed = text_number(text_field(facts, "memory_bytes"));
    int64_t maxmemory = answer_number(leader->answer, "maxmemory");
    if (maxmemory > 0 && needed > maxmemory)
        progress("Its %lld MB exceed maxmemory, so keys will be evicted or writes refused.",
                 megabytes(needed));
    progress("Later writes are discarded, so counters and fencing tokens go back.");
    confirm(invocation_option(invocation, "--yes") != NULL,
            formatted("Replace all data of %s%s?",
                      restore.view.node_count > 1 ? "the cluster of " : "", leader->name));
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
    catch_signals();
    const char *file = is_history ? NULL : dump_find(invocation->arguments[0]);
    const struct node *leader = open_cluster(invocation);
    make_folder(invocation);
    const char *path = file != NULL ? file : make_copy(invocation);
    check_and_ask(invocation, leader, path);
    if (!load(path)) roll_back();
    if (file == NULL) needless_copy = path;
    progress("The restore is complete.");
    if (restore.safety != NULL) progress("To undo it, run: hamok restore %s", restore.safety);
    if (restore.has_modules && text_is(text_field(restore.facts, "plain_redis"), "yes")) {
        progress("Warning: the file has no module data, but this cluster's modules are on. Some "
                 "programs, "
                 "such as Dapr, change their storage format when they find JSON.");
        progress("If your Redis has no modules, first run: hamok set enabled-modules none");
    }
    disconnect();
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
