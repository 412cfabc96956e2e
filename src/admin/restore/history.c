/* history.c: see history.h. hamok-server does the work, with --list and --export. */
#include "src/admin/restore/history.h"

#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/config/time_text.h"
#include "src/admin/client/request.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/terminal.h"

/* The option that names the moment, or NULL. */
static const char *moment_option(const struct invocation *invocation) {
    static const char *const names[] = {"--before-flush", "--before", "--until"};
    const char *found = NULL;
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (invocation_option(invocation, names[i]) == NULL) continue;
        if (found != NULL) misuse("give one of them", "%s and %s conflict", found, names[i]);
        found = names[i];
    }
    return found;
}

/* A later time gives the present data, so the restore would undo nothing. hamok-server reports an
 * invalid time. */
static void check_until(const char *text) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    int64_t until_ms, now_ms = now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (time_text_parse_moment(bytes_of_text(text), &until_ms) &&
        restore_is_future(until_ms, now_ms))
        fail(formatted("check the date and the time zone. It is now %s", time_text_of(now_ms).text),
             "%s is in the future", time_text_of(until_ms).text);
}

bool history_is_requested(const struct invocation *invocation) {
    const char *option = moment_option(invocation),
               *until = invocation_option(invocation, "--until");
    if (until != NULL) check_until(until);
    return option != NULL;
}

/* The remote shell splits the words again. */
static const char *remote_word(const char *word) {
    return shell_word(shell_word(word));
}

static const char *remote_export(const struct invocation *invocation, const char *host) {
    const char *option = moment_option(invocation), *value = invocation_option(invocation, option);
    const char *directory = invocation_option(invocation, "--data-dir");
    if (value[0] != '\0') option = formatted("%s %s", option, remote_word(value));
    if (directory != NULL) option = formatted("%s --data-dir %s", option, remote_word(directory));
    return formatted("ssh root@%s hamok restore %s --stdout", shell_word(host), option);
}

void history_advise_pipe(const struct invocation *invocation, const char *host, const char *cause) {
    fail(formatted("where the set-up directory is, run: %s | %s", remote_export(invocation, host),
                   HAMOK("restore", "-")),
         "%s", cause);
}

void history_advise_shards(const struct invocation *invocation, const struct view *view) {
    if (invocation_option(invocation, "--before") != NULL)
        misuse("use --until or --before-flush", "an entry belongs to only one of the shards");
    const char *steps = "mkdir hamok-history";
    for (size_t i = 0; i < view->shard_count; i++)
        steps = formatted("%s && %s > hamok-history/shard-%zu.rdb", steps,
                          remote_export(invocation, view_leader(view, i)->address.host), i);
    fail(formatted("run: %s && %s", steps, HAMOK("restore", "hamok-history")),
         "each shard has its own history, so this needs an export from each");
}

/* --- The data directory ----------------------------------------------------------------------- */

/* NULL unless its `dir` is on this machine too, and belongs to the same cluster. */
static const char *local_directory(const struct target *target, const struct node *node) {
    if (node->answer == NULL || node->is_witness) return NULL;
    struct remote remote = {.endpoint = target_endpoint(target, &node->answer->address)};
    const char *directory = remote_setting(&remote, "dir");
    remote_clear(&remote);
    if (directory == NULL || access(formatted("%s/node", directory), R_OK) != 0) return NULL;
    struct bytes cluster = text_directive(file_read(formatted("%s/node", directory)), "cluster");
    return bytes_equal(cluster, answer_group(node->answer)) ? directory : NULL;
}

const char *history_find_directory(const struct invocation *invocation, const struct target *target,
                                   const struct view *view) {
    const char *directory = invocation_option(invocation, "--data-dir");
    const struct node *best = view_data_node(view);
    if (directory == NULL && best->is_memory_only)
        fail("restore a backup file instead",
             "%s keeps its data only in memory, and has no history", best->name);
    if (directory == NULL) directory = local_directory(target, best);
    for (size_t i = 0; i < view->node_count && directory == NULL; i++)
        directory = local_directory(target, &view->nodes[i]);
    if (directory != NULL) return directory;
    history_advise_pipe(invocation, best->address.host,
                        "this user can read no data directory of the cluster on this machine");
}

static const char *default_directory(void) {
    static const char *const directories[] = {"/var/lib/hamok", "/data"};
    for (size_t i = 0; i < COUNT_OF(directories); i++)
        if (access(formatted("%s/node", directories[i]), R_OK) == 0) return directories[i];
    fail("run it as root on a data node, or add --data-dir DIR",
         "neither /var/lib/hamok nor /data is a data directory that this user can read");
}

/* --- Memory ----------------------------------------------------------------------------------- */

/* Of the machine, and of the container if there is one. */
static int64_t free_memory(void) {
    struct bytes line = text_field(file_read("/proc/meminfo"), "MemAvailable"), number;
    int64_t available = text_split(&line, ' ', &number) ? text_number(number) * 1024 : INT64_MAX;
    struct bytes maximum = file_read("/sys/fs/cgroup/memory.max");
    int64_t limit = text_split(&maximum, '\n', &number) ? text_number(number) : -1;
    if (limit < 0) return available;
    int64_t used = text_number(text_directive(file_read("/sys/fs/cgroup/memory.stat"), "anon"));
    return limit - used < available ? limit - used : available;
}

static int64_t largest_snapshot(const char *directory) {
    struct stat status;
    int64_t largest =
        stat(formatted("%s/snapshot.rdb", directory), &status) == 0 ? status.st_size : 0;
    const char *const *paths = file_list(formatted("%s/raft-history", directory), "*.rdb");
    for (; *paths != NULL; paths++)
        if (stat(*paths, &status) == 0 && status.st_size > largest) largest = status.st_size;
    return largest;
}

/* Only the replay shows how much memory it needs. The limit, which it inherits, makes it fail
 * before the kernel kills the node for it. Returns that limit. */
static int64_t limit_memory(const char *directory) {
    int64_t room = free_memory() / 10 * 9, needed = largest_snapshot(directory);
    if (needed > room)
        fail("stop this node if the others can serve without it, and repeat the command",
             "the export needs more than %lld MB of memory, and %lld MB are free",
             megabytes(needed), megabytes(room));
#ifndef __SANITIZE_ADDRESS__ /* Its shadow memory would count. */
    struct rlimit limit;
    if (getrlimit(RLIMIT_DATA, &limit) == 0 && limit.rlim_cur > (rlim_t)room)
        setrlimit(RLIMIT_DATA, &(struct rlimit){(rlim_t)room, limit.rlim_max});
#endif
    return room;
}

/* --- The export ------------------------------------------------------------------------------- */

/* hamok-server exits with 1 after it has printed the cause. A lack of memory ends it by a signal.
 */
static void check_replay(int status, int64_t room) {
    if (status == 1) fail("see the message above", "nothing was exported or restored");
    if (status != 0)
        fail(formatted("see any message above. If it needs more than the free %lld MB of memory, "
                       "stop this node first, or use another",
                       megabytes(room)),
             "hamok-server has ended with status %d, so nothing was exported or restored", status);
}

/* Returns its position for --before. */
static const char *find_flush(const char *directory, int64_t room) {
    static struct buffer list; /* reachable for a leak checker */
    const char *server = program_sibling("hamok-server");
    check_replay(program_run(WORDS(server, "--dir", directory, "--list", "--fields"), &list), room);
    struct flush flush = restore_find_flush(buffer_bytes(&list));
    if (flush.count == 0)
        fail("try another data node, or restore a backup. If an earlier run was interrupted, its "
             "export is hamok-restore/input-*.rdb",
             "the history in %s has no FLUSHALL or FLUSHDB that removed keys", directory);
    progress("Going back to before %.*s: %.*s", SPAN(flush.time), SPAN(flush.text));
    if (flush.was_restored) progress("A restore came after it, and may have undone it already.");
    if (flush.count > 1)
        progress("For an earlier flush, give the --before option that this prints: "
                 "hamok-server --dir %s --list",
                 shell_word(directory));
    return formatted("%.*s", SPAN(flush.position));
}

void history_export(const struct invocation *invocation, const char *directory, const char *file) {
    /* With "-", standard output is for the data alone. */
    int output = strcmp(file, "-") == 0 ? dup(STDOUT_FILENO) : -1;
    if (output >= 0) dup2(STDERR_FILENO, STDOUT_FILENO);
    if (directory == NULL) directory = invocation_option(invocation, "--data-dir");
    if (directory == NULL) directory = default_directory();
    int64_t room = limit_memory(directory);
    progress("Reading the history in %s", directory);
    const char *option = moment_option(invocation), *value = invocation_option(invocation, option);
    if (strcmp(option, "--before-flush") == 0) {
        option = "--before";
        value = find_flush(directory, room);
    }
    if (output >= 0) dup2(output, STDOUT_FILENO);
    const char *server = program_sibling("hamok-server");
    check_replay(
        program_run(WORDS(server, "--dir", directory, "--export", file, option, value), NULL),
        room);
}
