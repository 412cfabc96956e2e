/* record_file.c: see record_file.h. */
#include "src/server/control/record_file.h"

#include <errno.h>

#include "src/server/disk/own_files.h"
#include "src/server/os/file_access.h"

/* After that of startup_driver.c. */
static const uint64_t RECORD_REQUEST = (1ull << 62) + 3;
static const uint64_t retry_interval_us = 1000L * 1000;

void record_file_read(struct record_file *file, const struct server *server,
                      struct startup_directory *directory) {
    bool is_read = own_files_read(&server->config, CONFIGURED_FILE_NAME, &file->text);
    directory->has_record = is_read || errno != ENOENT;
    if (is_read) directory->record = buffer_bytes(&file->text);
}

static void encode(struct record_file *file, const struct startup *startup) {
    file->is_stale = false;
    file->text.size = 0;
    startup_encode_record(startup, &file->text);
    file->span = buffer_bytes(&file->text);
}

static void note_failure(struct record_file *file, const struct server *server, const char *why) {
    if (file->retry_us == 0)
        log_line(&server->log, LOG_LEVEL_WARNING, "Can't write %s/" CONFIGURED_FILE_NAME ": %s",
                 server->directory, why);
    file->retry_us = clock_us() + retry_interval_us;
    file->is_stale = true;
}

void record_file_write_now(struct record_file *file, const struct server *server,
                           const struct startup *startup) {
    encode(file, startup);
    if (!own_files_write(&server->config, CONFIGURED_FILE_NAME, file->span))
        note_failure(file, server, node_file_error(CONFIGURED_FILE_NAME, NULL).text);
}

void record_file_clear(struct record_file *file) {
    buffer_clear(&file->text);
}

bool record_file_flush(struct record_file *file, const struct server *server,
                       const struct startup *startup) {
    if (file->is_stale && !file->is_writing && !server->stopping && clock_us() >= file->retry_us) {
        encode(file, startup);
        file->is_writing = true;
        after_sync_begin(&file->write, server->replica);
    }
    if (after_sync_is_due(&file->write, server->replica)) {
        disk_submit(server->disk, &(struct disk_request){.number = RECORD_REQUEST,
                                                         .call = DISK_REPLACE,
                                                         .name = CONFIGURED_FILE_NAME,
                                                         .sync = true,
                                                         .spans = &file->span,
                                                         .span_count = 1});
    }
    return !file->is_writing;
}

bool record_file_completed(struct record_file *file, const struct server *server,
                           const struct disk_completion *completion) {
    if (completion->number != RECORD_REQUEST) return false;
    file->is_writing = false;
    if (completion->error == ERROR_NONE)
        file->retry_us = 0;
    else
        note_failure(file, server, error_text(completion->error));
    return true;
}
