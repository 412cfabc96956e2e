/* back_step.h: the decisions of `hamok go-back`. `ours` is INFO of a data node, and `theirs` is an
 * earlier INFO of Redis. */
#pragma once

#include "base/buffer.h"
#include "src/admin/core/copy.h"

enum back_step {
    /* The cluster accepts writes. */
    BACK_ATTACH,
    BACK_AWAIT_SYNC,
    BACK_AWAIT_AOF, /* until Redis has rewritten it, a restart would bring its old data back */
    BACK_SWITCH,
    /* It does not. */
    BACK_AWAIT_SWITCH,
    BACK_RESTARTED, /* Redis has another history, and may lack writes of the cluster */
    BACK_STOPPED,
    BACK_FINISH,
};

/* `node` is the address of the node that is to feed Redis. */
enum back_step back_step(struct bytes ours, struct bytes theirs, const struct address *node);
/* Whether Redis is set to replicate from that address. */
bool back_is_attached(struct bytes theirs, const struct address *node);

/* Why this server cannot take over, apart from its role and its settings. */
struct obstacle back_obstacle(struct bytes theirs);
/* The memory that it may use for data, or -1. */
int64_t back_memory_limit(struct bytes theirs);
/* The number of databases that our keys need. */
int64_t back_databases(struct bytes ours);
/* Appends the value for replica-modules that suits this server, and a zero byte. */
void back_list_modules(struct bytes theirs, struct buffer *list);
