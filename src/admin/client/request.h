/* request.h: one request to one node, on a connection of its own. It must be safe to repeat,
 * because it is sent again for a while if the node is loading or has no leader. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* The node must have answered the survey. A reply is valid until the next request. */
struct outcome {
    const redisReply *reply; /* NULL if none has arrived */
    const char *error;       /* the error reply, or why there is no reply; NULL after a success */
};

struct outcome request_try(const struct target *target, const struct node *node,
                           const char *const *words);
/* An error ends the program. The message quotes only the first two words. */
const redisReply *request(const struct target *target, const struct node *node,
                          const char *const *words);

/* The value that CONFIG GET shows, valid until the program ends. NULL if it shows none. */
const char *request_setting(const struct target *target, const struct node *node, const char *name);
/* Whether that value is not empty. */
bool request_has(const struct target *target, const struct node *node, const char *name);
