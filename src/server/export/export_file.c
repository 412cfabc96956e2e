/* export_file.c: see export_file.h. */
#include "src/server/export/export_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/replica/state/snapshot.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/memory_usage.h"
#include "src/server/os/open_file.h"
#include "src/server/os/temporary_file.h"
#include "src/server/os/version.h"
#include "storages/core/cluster/cut_state.h"
#include "storages/core/structures/restore_state.h"
#include "storages/snapshot/rdb_write.h"

enum { PIECE_SIZE = 1 << 20 };

static bool refuse(const char *name, const char *reason, struct buffer *error) {
    buffer_append_format(error, "can't write %s: %s", name, reason);
    return false;
}

/* False with errno. */
static bool resolve(struct export_file *file, const char *name) {
    const char *slash = strrchr(name, '/'), *base = slash == NULL ? name : slash + 1;
    char parent[PATH_MAX];
    errno = ENAMETOOLONG;
    if (snprintf(parent, sizeof(parent), "%.*s.", (int)(base - name), name) >= PATH_MAX)
        return false;
    if (realpath(parent, file->directory) == NULL) return false;
    errno = ENAMETOOLONG;
    return snprintf(file->path, sizeof(file->path), "%s/%s", file->directory, base) < PATH_MAX;
}

static bool is_same_file(const char *one, const char *other) {
    struct stat a, b;
    return stat(one, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

bool export_file_prepare(struct export_file *file, const char *name, const char *data_directory,
                         struct buffer *error) {
    file->is_standard_output = data_directory != NULL && strcmp(name, "-") == 0;
    if (file->is_standard_output)
        return !isatty(STDOUT_FILENO) ||
               refuse("standard output", "it is a terminal: redirect it to a file", error);
    if (!resolve(file, name)) return refuse(name, file_error(name, NULL).text, error);
    if (data_directory != NULL && is_same_file(file->directory, data_directory))
        return refuse(name, "an export never changes the data directory: choose a path outside it",
                      error);
    struct stat status;
    if (lstat(file->path, &status) == 0 && !S_ISREG(status.st_mode))
        return refuse(name, "it exists and is not a regular file", error);
    return access(file->directory, W_OK | X_OK) == 0 ||
           refuse(name, file_error(file->directory, NULL).text, error);
}

static bool write_rdb(int fd, const void *context, struct buffer *error) {
    (void)error;
    const struct exported_state *state = context;
    char label[CUT_LABEL_SIZE] = "";
    bool is_at_mark = storages_cut_label(state->storages, state->index, label);
    struct rdb_pair pairs[] = {{BYTES(SNAPSHOT_CLUSTER_FIELD), bytes_of_text(state->cluster)},
                               {BYTES(RDB_AUX_CUT), bytes_of_text(label)}};
    struct rdb_write_options options = {.redis_version = BYTES(REDIS_VERSION),
                                        .created_s = state->time_ms / 1000,
                                        .used_memory = memory_used(),
                                        .compress = true,
                                        .pairs = pairs,
                                        .pair_count = 1 + is_at_mark};
    struct rdb_writer *writer = rdb_writer_create(state->storages, &options);
    struct buffer piece = {0};
    bool is_last = false, is_written = true;
    while (is_written && !is_last) {
        piece.size = 0;
        is_last = rdb_writer_next(writer, &piece, PIECE_SIZE);
        is_written = write_all(fd, buffer_bytes(&piece));
    }
    int reason = errno;
    buffer_clear(&piece);
    rdb_writer_destroy(writer);
    errno = reason;
    return is_written;
}

bool export_file_replace(const struct export_file *file, export_producer *produce,
                         const void *context, struct buffer *error) {
    char temporary[PATH_MAX];
    temporary_files_sweep(file->path);
    struct durable_file output = {temporary_file_create(file->path, ".tmp", 0600, temporary),
                                  temporary};
    if (output.fd < 0) return refuse(file->path, file_replace_error(file->path, NULL).text, error);
    bool is_done = produce(output.fd, context, error) && durable_file_commit(&output, file->path);
    if (!is_done && error->size == 0)
        (void)refuse(file->path, file_replace_error(file->path, NULL).text, error);
    durable_file_discard(&output);
    return is_done;
}

bool export_file_write(const struct export_file *file, const struct exported_state *state,
                       struct buffer *error) {
    if (storages_incomplete_error(state->storages) != NULL)
        return refuse(file->is_standard_output ? "standard output" : file->path,
                      "at this point a restore or a full sync has deleted the data, and has not "
                      "finished: find it with --list, and export the data before it",
                      error);
    if (file->is_standard_output)
        return write_rdb(STDOUT_FILENO, state, error) ||
               refuse("standard output", strerror(errno), error);
    return export_file_replace(file, write_rdb, state, error);
}
