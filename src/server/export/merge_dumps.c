/* merge_dumps.c: see merge_dumps.h. */
#include "src/server/export/merge_dumps.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/number.h"
#include "src/server/export/check_dump.h"
#include "src/server/export/export_file.h"
#include "src/server/os/file_access.h"
#include "src/server/os/open_file.h"
#include "src/server/peer/identity.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/rdb/rdb_format.h"
#include "storages/snapshot/rdb_merge.h"
#include "storages/snapshot/rdb_outline.h"

enum { PIECE_SIZE = 1 << 20 };

struct part_file {
    const char *slots; /* such as "0-99 200-299" */
    int fd;
    struct buffer out;
};

struct merge {
    char **inputs;
    int input_count;
    struct part_file *parts;
    int part_count;
    struct rdb_merger *merger;
};

static bool fail_to_read(const char *path, struct buffer *error) {
    buffer_append_format(error, "can't read %s: %s", path, file_error(path, NULL).text);
    return false;
}

static bool fail_to_merge(const struct merge *merge, const char *what, struct buffer *error) {
    struct bytes reason = rdb_merger_error(merge->merger);
    buffer_append_format(error, "can't use %s: %.*s%s", what, (int)reason.size, reason.data,
                         check_dump_advice(rdb_merger_remedy(merge->merger)));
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

/* False unless the text is a list of ranges. */
static bool parse_slots(const char *text, bool slots[static SLOT_COUNT]) {
    for (char *end; *text != '\0'; text = end) {
        unsigned long first = strtoul(text, &end, 10);
        if (*end != '-') return false;
        unsigned long last = strtoul(end + 1, &end, 10);
        if (last < first || last >= SLOT_COUNT) return false;
        memset(slots + first, true, last - first + 1);
    }
    return true;
}

static bool create_merger(struct merge *merge, struct rdb_merge_options options,
                          struct buffer *error) {
    for (int i = 0; i < merge->input_count; i++)
        if (!read_version(merge->inputs[i], &options.version, error)) return false;
    merge->merger = rdb_merger_create(options);
    for (struct part_file *part = merge->parts; part < merge->parts + merge->part_count; part++) {
        bool slots[SLOT_COUNT] = {};
        if (!parse_slots(part->slots, slots)) {
            buffer_append_format(error, "invalid slots: %s", part->slots);
            return false;
        }
        rdb_merger_add_part(merge->merger, slots, &part->out);
    }
    return true;
}

static bool write_parts(const struct merge *merge, struct buffer *error) {
    for (struct part_file *part = merge->parts; part < merge->parts + merge->part_count; part++) {
        if (!write_all(part->fd, buffer_bytes(&part->out))) {
            buffer_append_format(error, "can't write the output: %s", strerror(errno));
            return false;
        }
        part->out.size = 0;
    }
    return true;
}

static bool merge_file(const struct merge *merge, const char *path, struct buffer *error) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return fail_to_read(path, error);
    uint64_t hash_seed;
    entropy_fill(&hash_seed, sizeof(hash_seed));
    rdb_merger_begin_file(merge->merger, storages_create(hash_seed));
    char *piece = memory_allocate(PIECE_SIZE);
    bool is_good = true;
    for (ssize_t size = -1; is_good && size != 0;) {
        size = read(fd, piece, PIECE_SIZE);
        if (size < 0)
            is_good = errno == EINTR || fail_to_read(path, error);
        else if (rdb_merger_feed(merge->merger, bytes_of(piece, (size_t)size)))
            is_good = write_parts(merge, error);
        else
            is_good = fail_to_merge(merge, path, error);
    }
    memory_release(piece);
    close(fd);
    return is_good;
}

static bool merge_files(const struct merge *merge, struct buffer *error) {
    for (int i = 0; i < merge->input_count; i++)
        if (!merge_file(merge, merge->inputs[i], error)) return false;
    return rdb_merger_end(merge->merger) ? write_parts(merge, error)
                                         : fail_to_merge(merge, "the backup", error);
}

/* Returns the exit status. */
static int finish(struct merge *merge, bool is_done, struct buffer *error) {
    if (!is_done) fprintf(stderr, "hamok-server: %.*s\n", (int)error->size, error->data);
    rdb_merger_destroy(merge->merger);
    for (int i = 0; i < merge->part_count; i++)
        buffer_clear(&merge->parts[i].out);
    buffer_clear(error);
    return is_done ? 0 : 1;
}

/* --- --merge-dumps ---------------------------------------------------------------------------- */

static bool produce(int fd, const void *context, struct buffer *error) {
    const struct merge *merge = context;
    merge->parts->fd = fd;
    return merge_files(merge, error);
}

static bool run(struct merge *merge, const char *output, struct buffer *error) {
    struct export_file file;
    if (!export_file_prepare(&file, output, NULL, error)) return false;
    /* If OUT was forgotten, this is the file of the first shard. */
    if (access(file.path, F_OK) == 0) {
        buffer_append_format(error, "%s exists: OUT must be a new file", output);
        return false;
    }
    return create_merger(merge, (struct rdb_merge_options){}, error) &&
           export_file_replace(&file, produce, merge, error);
}

int merge_dumps_main(int count, char **arguments) {
    struct merge merge = {arguments + 1, count - 1, &(struct part_file){"0-16383"}, 1};
    struct buffer error = {0};
    if (count < 2) buffer_append_format(&error, "usage: hamok-server --merge-dumps OUT IN...");
    bool is_done = count >= 2 && run(&merge, arguments[0], &error);
    if (is_done)
        printf("Merged %llu keys from %d files\n",
               (unsigned long long)rdb_merger_keys(merge.merger), merge.input_count);
    return finish(&merge, is_done, &error);
}

/* --- --split-dumps ---------------------------------------------------------------------------- */

int split_dumps_main(int count, char **arguments) {
    struct merge merge = {
        .parts = memory_allocate_zeroed((size_t)(count + 1) * sizeof(struct part_file))};
    struct buffer error = {0};
    int at = 1;
    for (int64_t fd; at + 2 < count && strcmp(arguments[at], "--part") == 0 &&
                     number_parse_i64(bytes_of_text(arguments[at + 1]), &fd);
         at += 3)
        merge.parts[merge.part_count++] = (struct part_file){arguments[at + 2], (int)fd};
    merge.inputs = arguments + at;
    merge.input_count = count - at;
    bool is_valid = merge.part_count > 0 && merge.input_count > 0;
    if (!is_valid)
        buffer_append_format(&error, "usage: hamok-server --split-dumps strict|relaxed "
                                     "(--part FD SLOTS)... IN...");
    struct rdb_merge_options options = {
        .accepts_foreign = true, .is_relaxed = is_valid && strcmp(arguments[0], "relaxed") == 0};
    int status = finish(
        &merge, is_valid && create_merger(&merge, options, &error) && merge_files(&merge, &error),
        &error);
    memory_release(merge.parts);
    return status;
}
