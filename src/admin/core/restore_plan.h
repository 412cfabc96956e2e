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

/* Why the cluster cannot be restored. Each shard must have a leader. `infos` has the INFO of each
 * shard's leader. False if nothing is in the way. */
bool restore_find_obstacle(const struct view *view, const struct bytes *infos,
                           struct restore_obstacle *obstacle);
/* Why a shard cannot take its part, of which `facts` is the output of --check-dump. */
bool restore_find_misfit(const struct view *view, size_t shard, struct bytes info,
                         struct bytes facts, struct restore_obstacle *obstacle);

/* The shard's ranges of slots, such as "0-99 200-299", by its own report. */
struct bytes restore_slots(const struct view *view, size_t shard);
/* Whether these ranges are the shard's slots. `owners` has the shard of each slot. */
bool restore_has_slots(const uint8_t owners[static SLOT_COUNT], size_t shard, struct bytes ranges);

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

/* Whether the cluster may lack the memory both for the file and for its present data. Scripts and
 * overwrites can fill a node further than a load can. `info` is the leader's. */
bool restore_risks_data(struct bytes info, struct bytes facts);

/* Of an attempt in one shard. With several, the last one in this list applies. */
enum restore_outcome {
    OUTCOME_OVER, /* the next attempt may begin */
    OUTCOME_REJECTED,
    OUTCOME_RUNNING,
    OUTCOME_OVERRULED, /* another client has cancelled it, or has begun a later one */
};

/* `info` is the leader's, and `id` is the reply to our last PAUSE, or 0. `has_resumed`: we have
 * sent RESUME since, which cancels a restore that has deleted nothing. */
enum restore_outcome restore_outcome(struct bytes info, int64_t id, bool has_resumed);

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
