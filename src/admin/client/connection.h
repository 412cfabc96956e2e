/* connection.h: a RESP2 connection to one server, over TCP, TLS or a Unix socket.
 *
 * Nothing blocks beyond the connection's deadline, not even name resolution. Requests may be queued
 * at any time, and leave only after TLS has verified the host and the login has succeeded. A
 * failure, including a timeout, is final: open a new connection. The program must ignore SIGPIPE.
 */
#pragma once

#include <hiredis/hiredis.h>

#include "src/admin/core/answer.h"

struct connection;
struct ssl_ctx_st;

/* The texts must outlive the connection. */
struct endpoint {
    struct address address;
    const char *socket;          /* replaces the address unless it is NULL */
    const char *user, *password; /* there is no login if the password is NULL */
    struct ssl_ctx_st *tls;      /* NULL for none */
    const char *spare_password;  /* tried if the password is refused; may be NULL */
};

/* Paths, each of which may be NULL. Without a CA, those of the system are trusted. */
struct tls_files {
    const char *ca, *certificate, *key;
};

/* The settings for endpoint.tls, or NULL with the file and the reason in `error`. */
struct ssl_ctx_st *connection_load_tls(const struct tls_files *files, const char **error);

/* Begins to connect, and returns at once. */
struct connection *connection_open(const struct endpoint *endpoint, int timeout_ms);
void connection_close(struct connection *connection); /* NULL is allowed. */
/* Waits until it is connected and logged in. False on failure. */
bool connection_establish(struct connection *connection) MUST_USE;

/* Copies a request into the queue, and sends what the socket takes. Every request goes through
 * here. To bound the queue, receive replies between large requests. */
void connection_send(struct connection *connection, const struct bytes *arguments, size_t count);
void connection_send_words(struct connection *connection, const char *const *words);
/* For connection_send_words() and connection_call(). */
#define WORDS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Waits for the next reply, which may be an error reply. NULL on failure. The connection owns the
 * reply until the next one is requested. */
const redisReply *connection_receive(struct connection *connection, int timeout_ms);
const redisReply *connection_call(struct connection *connection, int timeout_ms,
                                  const char *const *words);

/* For several connections at once: take all replies that have arrived, and then wait for any
 * connection to make progress or to fail. NULL entries are skipped. */
void connection_set_timeout(struct connection *connection, int timeout_ms);
const redisReply *connection_take(struct connection *connection);
void connection_poll(struct connection *const *connections, size_t count);

enum failure connection_failure(const struct connection *connection);
const char *connection_error(const struct connection *connection);
/* Whether the server has replied to our password that it needs none. */
bool connection_needs_no_password(const struct connection *connection);
