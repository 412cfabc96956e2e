/* request.h: requests to one server, with the program's only rule for retries. A request must be
 * safe to repeat. It is sent again at once if an idle connection was closed, and for about five
 * seconds while the server is loading or has no leader. */
#pragma once

#include "src/admin/client/target.h"
#include "src/admin/core/view.h"

/* Whether an error reply says that the same request may succeed soon. */
bool request_is_temporary(const char *error);
/* The next step after a failure whose cause is in the cluster. */
const char *request_advice(void);
/* For a loop that awaits a condition: pauses briefly, or returns false if connection_now_ms() has
 * reached the deadline. */
bool request_pause(int64_t deadline_ms);

/* --- A node or a Redis, on a connection that stays open. Set `endpoint`, and zero the rest ------
 */

struct remote {
    struct endpoint endpoint;
    int timeout_ms;                /* 0 for five seconds */
    struct connection *connection; /* opened on demand, and again after an error */
    enum failure failure;          /* of the last request, like `error` and `reply` */
    const char *error;
    const redisReply *reply; /* also an error reply; valid until the next request */
    struct bytes info;       /* of the last remote_refresh() that has succeeded */
    struct buffer text;      /* owns `info` */
};

const char *remote_name(const struct remote *remote);
/* NULL after a failure or an error reply. */
const redisReply *remote_call(struct remote *remote, const char *const *words);
/* The same without the wait, for a caller that turns to another node. */
const redisReply *remote_try(struct remote *remote, const char *const *words);
bool remote_refresh(struct remote *remote); /* INFO */
/* The value that CONFIG GET shows, valid until the program ends. NULL on failure. */
const char *remote_setting(struct remote *remote, const char *name);
/* Closes the connection. The next request opens another. */
void remote_disconnect(struct remote *remote);
void remote_clear(struct remote *remote);

/* --- A node of the view, on a new connection for each request --------------------------------- */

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

/* On a standalone port, CONFIG GET cluster-enabled always replies "no". */
bool remote_is_in_cluster_mode(struct remote *remote);
bool request_is_in_cluster_mode(const struct target *target, const struct node *node);
