/* restore_plan.h: the decisions of `hamok restore`. */
#pragma once

#include "src/admin/core/backup_catalog.h"
#include "src/admin/core/view.h"

/* Rounded up, for "%lld MB". */
static inline long long megabytes(int64_t bytes) {
    return bytes / (1 << 20) + (bytes % (1 << 20) > 0);
}

struct restore_obstacle {
    char text[400];
    const char *next;
    const char *command; /* of hamok, which completes `next`; or NULL */
};

/* Why the cluster cannot take a file of which `facts` is the output of --check-dump. With empty
 * facts, only the cluster is checked. `info` is the leader's. False if nothing is in the way. */
bool restore_find_obstacle(const struct view *view, struct bytes info, struct bytes facts,
                           struct restore_obstacle *obstacle);

enum restore_origin {
    ORIGIN_UNKNOWN,
    ORIGIN_THIS_CLUSTER,
    ORIGIN_SAME_ADDRESS, /* but another ID */
    ORIGIN_OTHER_CLUSTER,
};

enum restore_origin restore_find_origin(const struct view *view,
                                        const struct backup_description *description);

struct age {
    long long count;
    const char *unit; /* in the plural */
};

/* In the largest unit that gives at least 2. A negative age, of another machine's clock, is 0. */
struct age restore_age(int64_t seconds);

/* Whether a time lies further ahead than a rounded "now" from another machine may. */
static inline bool restore_is_future(int64_t time_ms, int64_t now_ms) {
    return time_ms - now_ms > 2000;
}

/* The keys of all databases in INFO. */
int64_t restore_count_keys(struct bytes info);

/* Whether the cluster may lack the memory both for the file and for its present data. Scripts and
 * overwrites can fill a node further than a load can. `info` is the leader's. */
bool restore_risks_data(struct bytes info, struct bytes facts);

enum restore_step {
    RESTORE_STEP_BEGIN,
    RESTORE_STEP_WAIT,
    RESTORE_STEP_DONE,
    RESTORE_STEP_REJECTED,
    RESTORE_STEP_OVERRULED, /* another client has cancelled it, or has begun a later one */
};

/* `info` is the leader's, and `id` is the reply to our last BEGIN, or 0. */
enum restore_step restore_next_step(struct bytes info, int64_t id);

enum file_kind { FILE_OTHER, FILE_AOF, FILE_COMPRESSED };

/* `head` is the start of the file. */
enum file_kind restore_file_kind(const char *path, struct bytes head);

struct flush {
    struct bytes time, position, text; /* of the last flush that removed keys */
    size_t count;                      /* of such flushes */
    bool was_restored;                 /* a restore came after it */
};

/* `list` is the output of hamok-server --list --fields. */
struct flush restore_find_flush(struct bytes list);
