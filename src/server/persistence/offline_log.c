/* offline_log.c: see offline_log.h.
 *
 * It runs the journal's own recovery, so it accepts exactly what a start accepts. The recovery ends
 * with syncs and a rewrite of the vote, and never reads those back: they are reported as done. */
#include "src/server/persistence/offline_log.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "raft/journal/journal.h"

static enum error list_files(struct buffer *files) {
    DIR *directory = opendir(".");
    if (directory == NULL) return ERROR_IO;
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        struct stat status;
        size_t size = strlen(entry->d_name);
        if (size >= DISK_NAME_SIZE || stat(entry->d_name, &status) != 0) continue;
        if (!S_ISREG(status.st_mode)) continue;
        struct disk_file file = {.size = (uint64_t)status.st_size};
        memcpy(file.name, entry->d_name, size);
        buffer_append(files, &file, sizeof(file));
    }
    closedir(directory);
    return ERROR_NONE;
}

static enum error read_part(const struct disk_request *request, uint64_t *size) {
    int fd = open(request->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return errno == ENOENT ? ERROR_NOT_FOUND : ERROR_IO;
    ssize_t count = 1;
    while (*size < request->size && count > 0) {
        count = pread(fd, request->into + *size, request->size - *size,
                      (off_t)(request->offset + *size));
        if (count > 0) *size += (uint64_t)count;
    }
    close(fd);
    return count < 0 ? ERROR_IO : ERROR_NONE;
}

static void serve(struct journal *journal, const struct disk_request *request) {
    struct disk_completion completion = {.number = request->number};
    struct buffer files = {0};
    if (request->call == DISK_READ) completion.error = read_part(request, &completion.size);
    if (request->call == DISK_LIST) {
        completion.error = list_files(&files);
        completion.files = (const struct disk_file *)(const void *)files.data;
        completion.file_count = (uint32_t)(files.size / sizeof(struct disk_file));
    }
    journal_completed(journal, &completion);
    buffer_clear(&files);
}

static struct journal *open_journal(const struct identity *identity, uint64_t snapshot_index) {
    struct journal_config config = {.base_hash = identity_base_hash(identity),
                                    .has_log = identity->phase == IDENTITY_VOTING,
                                    .snapshot_index = snapshot_index};
    memcpy(config.cluster, identity->cluster, sizeof(config.cluster));
    memcpy(config.node, identity->node, sizeof(config.node));
    return journal_create(&config);
}

struct offline_log_report offline_log_visit(const struct identity *identity,
                                            uint64_t snapshot_index,
                                            struct offline_log_visitor visitor) {
    struct journal *journal = open_journal(identity, snapshot_index);
    bool goes_on = true;
    while (goes_on && journal_state(journal) == JOURNAL_RECOVERING) {
        struct entry entry;
        bool is_committed;
        if (journal_recovered(journal, &entry, &is_committed)) {
            goes_on = visitor.visit(visitor.context, entry.image);
            continue;
        }
        const struct disk_request *request = journal_next_request(journal);
        CHECK(request != NULL); /* Each request is completed at once. */
        serve(journal, request);
    }
    struct offline_log_report report = {.start = journal_start(journal)};
    if (journal_state(journal) == JOURNAL_READY) {
        report.lost_entries = journal_is_damaged(journal);
    } else if (goes_on) {
        report.error = journal_error(journal);
        snprintf(report.problem, sizeof(report.problem), "%s", journal_problem(journal));
    }
    journal_destroy(journal);
    return report;
}
