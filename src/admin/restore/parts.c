/* parts.c: see parts.h. */
#include "src/admin/restore/parts.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/admin/backup/directory.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/restore/split.h"
#include "src/admin/restore/way_out.h"
#include "src/admin/terminal.h"

static int create_temporary(const char *folder) {
    char *path = (char *)formatted("%s/.part-XXXXXX", folder);
    int fd = mkstemp(path);
    if (fd < 0) fail(way_out(), "cannot write to %s: %s", folder, strerror(errno));
    unlink(path);
    return fd;
}

static bool split(struct parts *parts, const char *folder, struct dump_rules rules) {
    struct split_part *outputs = memory_allocate(parts->count * sizeof(*outputs));
    for (size_t i = 0; i < parts->count; i++)
        outputs[i] = (struct split_part){parts->at[i].slots, create_temporary(folder)};
    bool is_split = split_backup(parts->path, outputs, parts->count, rules.version_check);
    for (size_t i = 0; i < parts->count && is_split; i++)
        parts->at[i].dump = dump_of(parts->path, outputs[i].fd);
    memory_release(outputs);
    return is_split;
}

bool parts_open(struct parts *parts, const char *path, const struct view *view, const char *folder,
                struct dump_rules rules) {
    *parts = (struct parts){.path = path,
                            .at = memory_allocate_zeroed(view->shard_count * sizeof(struct part)),
                            .count = view->shard_count};
    for (size_t i = 0; i < parts->count; i++)
        parts->at[i].slots = restore_slots(view, i);
    const char *const *files = dump_files(path);
    bool is_directory = files[0] != path;
    for (; *files != NULL; files++) {
        struct dump dump = dump_open(*files, &parts->description);
        parts->hash = hash_bytes(buffer_bytes(&dump.hashes), parts->hash);
        if (parts->count == 1 && !is_directory) {
            parts->at->dump = dump;
            return true;
        }
        dump_close(&dump);
    }
    if (is_directory) parts->description = backup_describe(path);
    return split(parts, folder, rules);
}

bool parts_check(struct parts *parts, struct dump_rules rules) {
    for (struct part *part = parts->at; part < parts->at + parts->count; part++) {
        const char *facts = dump_check(parts->path, part->dump.fd, rules, NULL);
        if (facts == NULL) return false;
        part->facts = bytes_of_text(facts);
    }
    return true;
}

int64_t parts_total(const struct parts *parts, const char *name) {
    int64_t total = 0;
    for (size_t i = 0; i < parts->count; i++)
        total += text_number(text_field(parts->at[i].facts, name));
    return total;
}

void parts_close(struct parts *parts) {
    for (size_t i = 0; i < parts->count; i++)
        dump_close(&parts->at[i].dump);
    memory_release(parts->at);
}
