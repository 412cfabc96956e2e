/* backup.h: takes a backup in this process. */
#pragma once

#include "src/admin/backup/backup_request.h"
#include "src/admin/backup/directory.h"

/* Its texts are valid until the program ends. */
struct backup_result {
    const char *path;         /* the new subdirectory; NULL after a failure */
    const char *error, *next; /* after a failure: its cause, and the next step */
    enum failure failure;     /* FAILURE_NONE if the cause is on this machine */
    struct backup_description description;
    int64_t size;
};

/* The backup gets its name only when it is checked and durable. A failure leaves nothing. */
struct backup_result backup_take(const struct backup_request *request);
/* Deletes the files of a backup that is being taken, if any. Call it from a signal handler that
 * ends the program. */
void backup_abandon(void);
/* The program that merges the files of shards. */
const char *backup_merger(void);

/* For a command that only takes a backup. From now on, a signal ends the program with status 1, and
 * leaves no files. */
void backup_prepare_process(void);
/* backup_take(), and then the pruning unless `keep` is 0. If only that fails, the result has both a
 * path and an error. */
struct backup_result backup_run(const struct backup_request *request, int64_t keep);
