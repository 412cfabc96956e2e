/* hamok.h: runs a Hamok node or agent as a child that ends with its application. See libhamok(3).
 *
 * The library installs no signal handler, starts no thread and never ends the process. Any thread
 * may call it. For one node, hamok_wait_ready() must not overlap with itself, nor hamok_stop() with
 * any call. A function that fails writes a message of at most `size` bytes to `error`. */
#pragma once

#include <hiredis/hiredis.h>
#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

struct hamok;

/* Starts a node, and returns when it listens. `arguments` are those of hamok-server without the
 * program's name, and end with NULL. Returns NULL on failure. */
struct hamok *hamok_start(const char *const *arguments, char *error, size_t size);

/* Starts `hamok agent` instead, which holds no data and does not join the cluster. `arguments` are
 * its options, such as "--url". The functions below treat it like a node. It is ready when it
 * listens, even if the cluster is down. */
struct hamok *hamok_start_agent(const char *const *arguments, char *error, size_t size);

/* Waits until the node has begun to serve; without a limit if `timeout_ms` is negative. Returns 0,
 * or -1 with errno set to ETIMEDOUT, or to ESRCH if the node has exited. */
int hamok_wait_ready(struct hamok *node, int timeout_ms, char *error, size_t size);

/* Opens a connection like redisConnectUnix(): check for NULL and `err`, and call redisFree(). */
redisContext *hamok_connect(struct hamok *node);

/* The path of the node's Unix socket, for other client libraries. Valid until hamok_stop(). */
const char *hamok_socket(const struct hamok *node);

/* Shuts the node down, waits for it, and frees `node`, which may be NULL. Returns 0, or -1 if the
 * node has failed. In a forked process, it only frees that process's copy. */
int hamok_stop(struct hamok *node);

#ifdef __cplusplus
}
#endif
