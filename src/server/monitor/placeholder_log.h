/* placeholder_log.h: warns of passwords that were copied from the manual's examples.
 *
 * Only the server log has the warning, because the HTTP port needs no password. */
#pragma once

#include "src/server/state/server_state.h"

/* What has been logged so far. Starts zeroed. */
struct placeholder_log {
    bool has_placeholder[CONFIG_ROW_COUNT];
    uint64_t user_changes; /* users.changes at the last check */
    uint64_t users_hash;   /* of the names that were logged last */
};

/* Call this periodically. It covers files and commands alike, and logs each finding once. */
void placeholder_log_update(struct placeholder_log *logged, const struct server *server);
/* For --check-config: the same warnings for the directives and the users of the files. */
void placeholder_log_files(const struct server *server);
