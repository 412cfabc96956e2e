/* backup.h: takes a backup in this process, and describes existing ones. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/backup_catalog.h"

struct backup_request {
    const struct target *target;
    struct address node;   /* a data node; ignored for a socket */
    const char *directory; /* gets the backup as a new subdirectory, and is created if necessary */
    /* Called a few times a second, unless it is NULL. If it returns false, the backup fails. */
    bool (*keep_alive)(void);
    bool merges; /* in cluster mode, also write dump.rdb */
    /* If the node fails, try these addresses, and then the members that the nodes have named.
     * Without `fails_over`, there is one attempt. */
    bool fails_over;
    const struct address *others;
    size_t other_count;
};

/* Its texts are valid until the program ends. */
struct backup_result {
    const char *path;         /* the new subdirectory; NULL after a failure */
    const char *error, *next; /* after a failure: its cause, and the next step */
    enum failure failure;     /* of the last connection or reply */
    struct backup_description description;
};

/* The backup gets its name only when it is checked and durable. A failure leaves nothing. */
struct backup_result backup_take(const struct backup_request *request);
/* Deletes the files of a backup that is being taken, if any. Call it from a signal handler that
 * ends the program. */
void backup_abandon(void);

/* `path` is a backup's directory, or any RDB file. Where no description was recorded, it has what
 * the head of the file reveals. Its texts are valid until the program ends. */
struct backup_description backup_describe(const char *path);
