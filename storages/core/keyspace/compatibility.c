/* compatibility.c: see compatibility.h. */
#include "storages/core/keyspace/compatibility.h"

#include <stdio.h>

#include "storages/core/acl/users.h"
#include "storages/core/keyspace/storages.h"

#define VERSION(major, minor, patch)                                                               \
    ((struct reported_version){#major "." #minor "." #patch,                                       \
                               (major) << 16 | (minor) << 8 | (patch)})

struct reported_version compatibility_version(bool reports_redis_8) {
    return reports_redis_8 ? VERSION(8, 6, 0) : VERSION(7, 0, 15);
}

const char *compatibility_version_text(const struct storages_settings *settings) {
    return compatibility_version(compatibility_reports_redis_8(settings)).text;
}

void compatibility_reply_double(struct command_call *call, double value) {
    if (storages_replies_as_redis_8(call->storages))
        reply_shortest_double(call->reply, value);
    else
        reply_double(call->reply, value);
}

const char *compatibility_denial(const struct storages *storages, uint32_t user,
                                 enum acl_verdict verdict, const struct command *command,
                                 char room[ACL_VERDICT_TEXT_SIZE]) {
    enum { SHOWN_NAME_MAX = ACL_VERDICT_TEXT_SIZE / 2 };
    if (!storages_replies_as_redis_8(storages) || verdict == VERDICT_NO_DATABASE)
        return acl_verdict_text(verdict, command, room);
    if (verdict == VERDICT_NO_KEY) return "NOPERM No permissions to access a key";
    if (verdict == VERDICT_NO_CHANNEL) return "NOPERM No permissions to access a channel";
    struct bytes name = bytes_slice(storages_user_name(storages, user), 0, SHOWN_NAME_MAX);
    (void)snprintf(room, ACL_VERDICT_TEXT_SIZE,
                   "NOPERM User %.*s has no permissions to run the '%s' command", (int)name.size,
                   name.data, command->name);
    return room;
}
