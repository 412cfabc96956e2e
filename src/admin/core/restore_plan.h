/* restore_plan.h: the decisions of `hamok restore`. */
#pragma once

#include "src/admin/core/verdict.h"

/* Rounded up, for "%lld MB". */
static inline long long megabytes(int64_t bytes) {
    return bytes / (1 << 20) + (bytes % (1 << 20) > 0);
}

/* Why the cluster cannot take a file of which `facts` is the output of --check-dump. With empty
 * facts, only the cluster is checked. False if nothing is in the way. */
bool restore_find_obstacle(const struct view *view, const struct node *leader, struct bytes facts,
                           struct finding *obstacle);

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

/* `list` is the output of hamok-server --list. */
struct flush restore_find_flush(struct bytes list);
