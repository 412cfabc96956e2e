/* backup.c: see backup.h. */
#include "src/admin/backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "src/admin/backup/fetch.h"
#include "src/admin/client/request.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/terminal.h"

/* After a node has failed, the others get this time to elect a leader. */
enum { PATIENCE_MS = 15 * 1000, INTERRUPTIONS_MAX = 4 };

static const char *volatile unfinished; /* the folder of the running backup */
static struct fetch *merging;

/* The host name alone is often "localhost". The machine ID is confidential, so it is hashed. */
static const char *machine_word(void) {
    char host[HOST_NAME_MAX + 1] = "";
    gethostname(host, sizeof(host) - 1);
    struct bytes id =
        access("/etc/machine-id", R_OK) == 0 ? file_read("/etc/machine-id") : BYTES("");
    return formatted("%s.%08x", host, (uint32_t)hash_bytes(id, 0));
}

static struct backup_route route_of(const struct target *target) {
    char path[PATH_MAX];
    struct backup_route route = {.machine = machine_word(), .has_tls = target->tls != NULL};
    if (target->socket != NULL)
        route.socket = formatted("%s", realpath(target->socket, path) ?: target->socket);
    return route;
}

static const char *directory_of(const struct backup_request *request) {
    size_t size = strlen(request->directory);
    while (size > 0 && request->directory[size - 1] == '/')
        size--;
    return formatted("%.*s", (int)size, request->directory);
}

/* --- Attempts --------------------------------------------------------------------------------- */

/* Advances `index` to the next address that is no repetition, and to 0 after the last one. */
static struct address next_node(const struct buffer *nodes, size_t *index) {
    const struct address *list = (const struct address *)nodes->data;
    for (size_t first = SIZE_MAX; first != *index;) {
        *index = (*index + 1) % (nodes->size / sizeof(*list));
        for (first = 0; !address_equal(&list[first], &list[*index]);)
            first++;
    }
    return list[*index];
}

static bool attempt(struct fetch *fetch, const struct address *node) {
    fetch_clear(fetch);
    *fetch = (struct fetch){fetch->request, fetch->folder, fetch->route, fetch->id, fetch->nodes};
    fetch->route.address = *node;
    /* An earlier attempt may have left the files of more shards. */
    for (const char *const *path = file_list(fetch->folder, "*.rdb"); *path != NULL; path++)
        unlink(*path);
    return fetch_files(fetch);
}

/* A node that has made no backup has already retried, and each of its attempts pauses writes. */
static bool is_hopeless(const struct fetch *fetch) {
    return fetch->failure == FAILURE_NONE || strstr(fetch->error, "no backup was made") != NULL;
}

/* Each known node is tried once. After an interruption, they are tried for a while. The first
 * error is reported, because the later ones may be those of witnesses. */
static bool fetch_from_any(struct fetch *fetch) {
    if (attempt(fetch, &fetch->request->node)) return true;
    const char *error = fetch->error;
    enum failure failure = fetch->failure;
    if (!fetch->request->fails_over || failure == FAILURE_LOGIN || failure == FAILURE_PERMISSION)
        return false;
    int64_t deadline_ms = 0;
    size_t index = 0;
    for (int interruptions = 0; !is_hopeless(fetch);) {
        interruptions += fetch->was_interrupted;
        if (fetch->was_interrupted) deadline_ms = connection_now_ms() + PATIENCE_MS;
        struct address node = next_node(fetch->nodes, &index);
        if (interruptions == INTERRUPTIONS_MAX || (index == 0 && !request_pause(deadline_ms))) {
            fetch->error = error;
            fetch->failure = failure;
            break;
        }
        if (fetch->was_interrupted) progress("Starting again after a failure of %s", fetch->error);
        if (attempt(fetch, &node)) return true;
    }
    return false;
}

/* --- Finishing -------------------------------------------------------------------------------- */

static bool tick_merge(void) {
    return fetch_tick(merging);
}

static const char *merge(struct fetch *fetch) {
    struct buffer words = {}, output = {};
    const char *first[] = {backup_merger(), "--merge-dumps",
                           formatted("%s/dump.rdb", fetch->folder)};
    buffer_append(&words, first, sizeof(first));
    for (size_t i = 0; i <= fetch->contents.file_count; i++) {
        const char *path = formatted("%s/shard-%zu.rdb", fetch->folder, i);
        buffer_append(&words, i < fetch->contents.file_count ? &path : &(const char *){NULL},
                      sizeof(path));
    }
    merging = fetch;
    int status = program_run_while((const char *const *)words.data, &output, tick_merge);
    merging = NULL;
    printf("%.*s", SPAN(output));
    buffer_clear(&words);
    buffer_clear(&output);
    return status == 0 ? NULL : "the files of the backup were not merged";
}

static const char *finish(struct fetch *fetch, const char *directory,
                          struct backup_result *result) {
    const char *error = NULL, *path = formatted("%s/%s", directory, fetch->name);
    struct buffer text = {};
    result->description = directory_keep_description(backup_contents_describe(&fetch->contents));
    result->description.time_ms = fetch->time_ms;
    result->size = fetch->contents.size;
    backup_description_write(&result->description, &text);
    if (fetch->has_shards)
        error = directory_write(fetch->folder, "manifest.txt", buffer_bytes(&fetch->manifest));
    if (error == NULL && fetch->has_shards && fetch->request->merges) error = merge(fetch);
    if (error == NULL)
        error = directory_write(fetch->folder, BACKUP_DESCRIPTION, buffer_bytes(&text));
    if (error == NULL) error = directory_publish(directory, fetch->folder, path);
    if (error == NULL) result->path = path;
    buffer_clear(&text);
    return error;
}

static const char *advice_for(const struct fetch *fetch) {
    if (fetch->failure == FAILURE_NONE)
        return "check the directory's permissions and free space, and repeat the command";
    if (fetch->failure == FAILURE_PERMISSION)
        return "give the user the rules +cluster|backup +sync +replconf +acl|list";
    if (fetch->has_shards && fetch->route.socket != NULL)
        return "use --setup or --url, because a socket gives access only to its own node";
    return failure_advice(fetch->failure);
}

struct backup_result backup_take(const struct backup_request *request) {
    const char *directory = directory_of(request);
    struct buffer nodes = {};
    struct fetch fetch = {.request = request, .route = route_of(request->target), .nodes = &nodes};
    struct backup_result result = {.error = directory_begin(directory, &fetch.folder)};
    unfinished = fetch.folder;
    buffer_append(&nodes, &request->node, sizeof(request->node));
    buffer_append_bytes(&nodes, request->others);
    if (result.error == NULL && fetch_from_any(&fetch)) {
        fetch.failure = FAILURE_NONE;
        result.error = finish(&fetch, directory, &result);
    } else if (result.error == NULL) {
        result.error = fetch.error;
    }
    result.failure = fetch.failure;
    if (result.error != NULL) result.next = advice_for(&fetch);
    backup_abandon();
    unfinished = NULL;
    fetch_clear(&fetch);
    buffer_clear(&nodes);
    return result;
}

void backup_abandon(void) {
    // NOLINTNEXTLINE(bugprone-signal-handler): it makes only system calls.
    if (unfinished != NULL) directory_remove(unfinished);
}

const char *backup_merger(void) {
    const char *named = getenv("HAMOK_SERVER");
    return named != NULL && named[0] != '\0' ? named : program_sibling("hamok-server");
}

/* --- As a command ----------------------------------------------------------------------------- */

/* Process 1 ignores a signal that it does not handle, so raising it again would not end it. */
static void stop(int number) {
    static const char text[] = "\nThe backup was interrupted\n";
    (void)number;
    backup_abandon();
    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    _exit(1);
}

void backup_prepare_process(void) {
    umask(077); /* The files contain password hashes. */
    signal(SIGXFSZ, SIG_IGN);
    signal(SIGTERM, stop);
    if (signal(SIGINT, stop) == SIG_IGN) signal(SIGINT, SIG_IGN);
    if (signal(SIGHUP, stop) == SIG_IGN) signal(SIGHUP, SIG_IGN); /* as after nohup */
}

struct backup_result backup_run(const struct backup_request *request, int64_t keep) {
    struct backup_result result = backup_take(request);
    if (result.path == NULL || keep == 0) return result;
    result.error = directory_prune(directory_of(request), keep, result.path, &result.description);
    result.next = "check the permissions of the old backups, or delete them yourself";
    return result;
}
