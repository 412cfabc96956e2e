/* compatibility.h: replies that depend on `redis-compatibility` and that several modules share.
 *
 * They depend only on replicated state, never on the build, because scripts can store them. */
#pragma once

#include "storages/core/acl/acl_check.h"
#include "storages/core/command/command.h"
#include "storages/core/structures/settings.h"

/* The Redis version that INFO, HELLO, LOLWUT and Lua report. */
struct reported_version {
    const char *text;
    int number; /* 0x00MMmmpp */
};

/* Client libraries choose commands by this version, so it is the newest Redis whose data commands
 * all exist. A higher one needs a feature level. */
struct reported_version compatibility_version(bool reports_redis_8);
const char *compatibility_version_text(const struct storages_settings *settings);

static inline bool compatibility_reports_redis_8(const struct storages_settings *settings) {
    if (settings->redis_version == REDIS_VERSION_AUTO)
        return settings->redis_compatibility == COMPATIBILITY_REDIS_8;
    return settings->redis_version == REDIS_VERSION_8_6;
}

/* A score or another double, with the digits of the chosen Redis. */
void compatibility_reply_double(struct command_call *call, double value);

/* The NOPERM error for a denied command. The result is a constant or points into `room`. */
const char *compatibility_denial(const struct storages *storages, uint32_t user,
                                 enum acl_verdict verdict, const struct command *command,
                                 char room[ACL_VERDICT_TEXT_SIZE]);
