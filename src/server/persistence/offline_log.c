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
#include "raft/journal/segment.h"

static enum error list_files(const struct offline_log_files *segments, struct buffer *files) {
    for (uint32_t i = 0; segments != NULL && i < segments->count; i++)
        buffer_append(files, &segments->at[i].file, sizeof(struct disk_file));
    DIR *directory = opendir(".");
    if (directory == NULL) return ERROR_IO;
    const struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        struct stat status;
        size_t size = strlen(entry->d_name);
        if (size >= DISK_NAME_SIZE || stat(entry->d_name, &status) != 0) continue;
        uint64_t sequence;
        if (segments != NULL && segment_name_read(entry->d_name, &sequence)) continue;
        if (!S_ISREG(status.st_mode)) continue;
        struct disk_file file = {.size = (uint64_t)status.st_size};
        memcpy(file.name, entry->d_name, size);
        buffer_append(files, &file, sizeof(file));
    }
    closedir(directory);
    return ERROR_NONE;
}

static const struct offline_log_file *find_segment(const struct offline_log_files *segments,
                                                   const char *name) {
    for (uint32_t i = 0; segments != NULL && i < segments->count; i++)
        if (strcmp(segments->at[i].file.name, name) == 0) return &segments->at[i];
    return NULL;
}

static enum error read_part(const struct offline_log_files *segments,
                            const struct disk_request *request, uint64_t *size) {
    const struct offline_log_file *segment = find_segment(segments, request->name);
    int fd = segment != NULL ? segment->fd : open(request->name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return errno == ENOENT ? ERROR_NOT_FOUND : ERROR_IO;
    ssize_t count = 1;
    while (*size < request->size && count > 0) {
        count = pread(fd, request->into + *size, request->size - *size,
                      (off_t)(request->offset + *size));
        if (count > 0) *size += (uint64_t)count;
    }
    if (segment == NULL) close(fd);
    return count < 0 ? ERROR_IO : ERROR_NONE;
}

static void serve(struct journal *journal, const struct offline_log_files *segments,
                  const struct disk_request *request) {
    struct disk_completion completion = {.number = request->number};
    struct buffer files = {0};
    if (request->call == DISK_READ)
        completion.error = read_part(segments, request, &completion.size);
    if (request->call == DISK_LIST) {
        completion.error = list_files(segments, &files);
        completion.files = (const struct disk_file *)(const void *)files.data;
        completion.file_count = (uint32_t)(files.size / sizeof(struct disk_file));
    }
    journal_completed(journal, &completion);
    buffer_clear(&files);
}

static struct journal *open_journal(const struct identity *identity, uint64_t snapshot_index,
                                    uint64_t stubs_up_to) {
    struct journal_config config = {.base_hash = identity_base_hash(identity),
                                    .has_log = identity->phase == IDENTITY_VOTING,
                                    .snapshot_index = snapshot_index,
                                    .stubs_up_to = stubs_up_to};
    memcpy(config.cluster, identity->cluster, sizeof(config.cluster));
    memcpy(config.node, identity->node, sizeof(config.node));
    return journal_create(&config);
}

/* Headers are read from offset 0, and records from later offsets. */
static bool reads_last_file(const struct offline_log_files *segments,
                            const struct disk_request *request) {
    return segments != NULL && segments->count > 0 && request->call == DISK_READ &&
           request->offset > 0 &&
           strcmp(request->name, segments->at[segments->count - 1].file.name) == 0;
}

struct offline_log_report offline_log_visit(const struct identity *identity,
                                            uint64_t snapshot_index,
                                            struct offline_log_visitor visitor) {
    return offline_log_visit_files(identity, snapshot_index, NULL, visitor);
}

struct offline_log_report offline_log_visit_files(const struct identity *identity,
                                                  uint64_t snapshot_index,
                                                  const struct offline_log_files *segments,
                                                  struct offline_log_visitor visitor) {
    struct offline_log_report report = {0};
    struct journal *journal = open_journal(identity, snapshot_index, visitor.stubs_up_to);
    bool goes_on = true;
    while (goes_on && journal_state(journal) == JOURNAL_RECOVERING) {
        struct entry entry;
        bool is_committed;
        if (journal_recovered(journal, &entry, &is_committed)) {
            if (is_committed) report.commit_index = entry_index(entry.image);
            goes_on = visitor.visit(visitor.context, entry.image);
            continue;
        }
        const struct disk_request *request = journal_next_request(journal);
        CHECK(request != NULL); /* Each request is completed at once. */
        report.reached_last_file |= reads_last_file(segments, request);
        serve(journal, segments, request);
    }
    report.start = journal_start(journal);
    if (journal_state(journal) == JOURNAL_READY) {
        report.lost_entries = journal_is_damaged(journal);
    } else if (goes_on) {
        report.error = journal_error(journal);
        snprintf(report.problem, sizeof(report.problem), "%s", journal_problem(journal));
    }
    journal_destroy(journal);
    return report;
}
