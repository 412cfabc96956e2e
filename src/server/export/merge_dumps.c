/* merge_dumps.c: see merge_dumps.h. */
#include "src/server/export/merge_dumps.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/memory.h"
#include "src/server/export/export_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/peer/identity.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_merge.h"
#include "storages/snapshot/rdb_outline.h"

enum { PIECE_SIZE = 1 << 20 };

struct merge {
    char **inputs;
    int input_count;
    struct rdb_merger *merger;
};

static bool fail_to_read(const char *path, struct buffer *error) {
    buffer_append_format(error, "can't read %s: %s", path, file_error(path, NULL).text);
    return false;
}

static bool fail_to_merge(const struct merge *merge, const char *what, struct buffer *error) {
    buffer_append_format(error, "can't merge %s: ", what);
    buffer_append_bytes(error, rdb_merger_error(merge->merger));
    return false;
}

/* Raises *version to that of the file. A malformed header is reported when the file is merged. */
static bool read_version(const char *path, unsigned *version, struct buffer *error) {
    char header[RDB_HEADER_SIZE];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, header, sizeof(header));
    bool is_read = size >= 0 || fail_to_read(path, error);
    if (fd >= 0) close(fd);
    if (!is_read) return false;
    struct rdb_outline_reader reader = {0};
    (void)rdb_outline_feed(&reader, bytes_of(header, (size_t)size));
    if (reader.outline.version > *version) *version = reader.outline.version;
    rdb_outline_reader_clear(&reader);
    return true;
}

static bool write_out(int fd, struct buffer *out, struct buffer *error) {
    bool is_written = write_all(fd, buffer_bytes(out));
    if (!is_written) buffer_append_format(error, "can't write the output: %s", strerror(errno));
    out->size = 0;
    return is_written;
}

static bool merge_file(const struct merge *merge, const char *path, int out_fd,
                       struct buffer *error) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return fail_to_read(path, error);
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    rdb_merger_begin_file(merge->merger, storages_create(hash_seed));
    char *piece = memory_allocate(PIECE_SIZE);
    struct buffer out = {0};
    bool is_good = true;
    for (ssize_t size = -1; is_good && size != 0;) {
        size = read(fd, piece, PIECE_SIZE);
        if (size < 0)
            is_good = errno == EINTR || fail_to_read(path, error);
        else if (rdb_merger_feed(merge->merger, bytes_of(piece, (size_t)size), &out))
            is_good = write_out(out_fd, &out, error);
        else
            is_good = fail_to_merge(merge, path, error);
    }
    buffer_clear(&out);
    memory_release(piece);
    close(fd);
    return is_good;
}

static bool produce(int fd, const void *context, struct buffer *error) {
    const struct merge *merge = context;
    for (int i = 0; i < merge->input_count; i++)
        if (!merge_file(merge, merge->inputs[i], fd, error)) return false;
    struct buffer out = {0};
    bool is_good = rdb_merger_end(merge->merger, &out) ? write_out(fd, &out, error)
                                                       : fail_to_merge(merge, "the files", error);
    buffer_clear(&out);
    return is_good;
}

static bool run(struct merge *merge, const char *output, struct buffer *error) {
    struct export_file file;
    if (!export_file_prepare(&file, output, NULL, error)) return false;
    /* If OUT was forgotten, this is the file of the first shard. */
    if (access(file.path, F_OK) == 0) {
        buffer_append_format(error, "%s exists: OUT must be a new file", output);
        return false;
    }
    unsigned version = RDB_VERSION;
    for (int i = 0; i < merge->input_count; i++)
        if (!read_version(merge->inputs[i], &version, error)) return false;
    merge->merger = rdb_merger_create(version);
    return export_file_replace(&file, produce, merge, error);
}

int merge_dumps_main(int count, char **arguments) {
    struct merge merge = {.inputs = arguments + 1, .input_count = count - 1};
    struct buffer error = {0};
    if (count < 2) buffer_append_format(&error, "usage: hamok-server --merge-dumps OUT IN...");
    bool is_done = count >= 2 && run(&merge, arguments[0], &error);
    if (is_done)
        printf("Merged %llu keys from %d files\n",
               (unsigned long long)rdb_merger_keys(merge.merger), merge.input_count);
    else
        fprintf(stderr, "hamok-server: %.*s\n", (int)error.size, error.data);
    rdb_merger_destroy(merge.merger);
    buffer_clear(&error);
    return is_done ? 0 : 1;
}
