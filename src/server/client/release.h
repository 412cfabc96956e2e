/* release.h: closes data connections right after a reply, so that Sentinel clients look up the
 * master again. They do that only when they reconnect. server->client_release selects them:
 *
 *   RELEASE_REFUSED  those that were just told that this node is partitioned, is read-only or
 *                    has a stalled disk
 *   RELEASE_ALL      all that are between two requests, because the node is about to stop */
#pragma once

#include "src/server/io_threads/io_threads.h"
#include "src/server/net/stream.h"
#include "src/server/state/server_state.h"

enum { RELEASE_WAIT_US = 50 * 1000 };

/* It has no transaction, no subscription and no part of a request. */
bool release_loses_nothing(const struct session *session);
/* Under RELEASE_ALL: whether to keep a client's output back for now. A client may write a pipeline
 * in several pieces, so the last reply waits for the rest. *since_us is the client's, and
 * nonzero while its output is kept back: the caller has to try again. */
bool release_waits(const struct session *session, uint64_t *since_us, uint64_t now_us);
/* Before a TCP client's output is written. Returns true if the connection should end with it; the
 * socket then holds back what is written until release_finish(). */
bool release_begin(const struct session *session, enum client_release release,
                   const struct stream *stream);
/* After the write. If it was complete, sends it in one segment with the end of the stream, and
 * returns true. A client that finds the end before its next request reconnects without an error. */
bool release_finish(const struct session *session, struct stream *stream);
/* The same for a socket of an I/O thread. The session ends once the thread has sent the output. */
void release_finish_on_thread(struct session *session, const struct stream *stream,
                              struct io_connection *connection);
