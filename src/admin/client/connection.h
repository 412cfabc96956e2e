/* connection.h: a RESP2 connection to one server, over TCP, TLS or a Unix socket.
 *
 * A timeout limits the time without progress, so a slow link or a long reply does not exceed it.
 * The name lookup has a limit of its own, which outlasts a dead name server. Requests may be queued
 * at any time, and leave only after TLS has verified the host and the login has succeeded. A
 * failure, including a timeout, is final: open a new connection. The program must ignore SIGPIPE.
 */
#pragma once

#include <hiredis/hiredis.h>

#include "src/admin/core/answer.h"
#include "src/admin/core/text.h"

struct connection;
struct ssl_ctx_st;

/* The texts must outlive the connection. */
struct endpoint {
    struct address address;
    const char *socket;          /* replaces the address unless it is NULL */
    const char *user, *password; /* there is no login if the password is NULL */
    struct ssl_ctx_st *tls;      /* NULL for none */
    const char *spare_password;  /* tried if the password is refused; may be NULL */
    const char *sni;      /* replaces the host in TLS; the certificate may have either name */
    bool skips_host_name; /* the certificate may have any name */
    int family;           /* AF_INET or AF_INET6 is tried first; 0 for the system's order */
    /* Unless it is 0, it replaces the timeout until the login has ended, also for the name lookup,
     * and is the least timeout afterwards. */
    int connect_timeout_ms;
    void (*on_login)(void); /* called when the server has accepted the login; may be NULL */
};

/* The name that TLS sends to the server, or NULL. */
const char *endpoint_sni(const struct endpoint *endpoint);

/* Each text may be NULL. Without a CA, those of the system are trusted. */
struct tls_files {
    const char *ca, *certificate, *key, *ca_directory;
    const char *ciphers, *ciphersuites;
    bool is_insecure; /* the server's certificate is not verified */
};

/* The settings for endpoint.tls, or NULL with the file and the reason in `error`. */
struct ssl_ctx_st *connection_load_tls(const struct tls_files *files, const char **error);

/* A monotonic clock. */
int64_t connection_now_ms(void);

/* Begins to connect, and returns at once. */
struct connection *connection_open(const struct endpoint *endpoint, int timeout_ms);
void connection_close(struct connection *connection); /* NULL is allowed. */
/* Waits until it is connected and logged in. False on failure. */
bool connection_establish(struct connection *connection) MUST_USE;

/* Copies a request into the queue, and sends what the socket takes. Every request goes through
 * here. To bound the queue, receive replies between large requests. */
void connection_send(struct connection *connection, const struct bytes *arguments, size_t count);
void connection_send_words(struct connection *connection, const char *const *words);

/* Waits for the next reply, which may be an error reply. NULL on failure. The connection owns the
 * reply until the next one is requested. */
const redisReply *connection_receive(struct connection *connection, int timeout_ms);
const redisReply *connection_call(struct connection *connection, int timeout_ms,
                                  const char *const *words);

/* Reads up to `capacity` bytes that are no RESP reply, such as the file after SYNC. Returns 0 after
 * a failure, or if nothing has arrived within `wait_ms`. That is no failure until the timeout of
 * connection_set_timeout() has passed without progress. Call connection_establish() first. */
size_t connection_read(struct connection *connection, void *data, size_t capacity, int wait_ms);

/* For several connections at once: take all replies that have arrived, and then wait for any
 * connection to make progress or to fail, but for at most `wait_ms` unless that is -1. NULL entries
 * are skipped. */
void connection_set_timeout(struct connection *connection, int timeout_ms);
const redisReply *connection_take(struct connection *connection);
void connection_poll(struct connection *const *connections, size_t count, int wait_ms);

/* The endpoint's address with each `ip` of its host. There are none before the lookup has ended,
 * and none for a Unix socket. */
size_t connection_ip_count(const struct connection *connection);
struct address connection_ip(const struct connection *connection, size_t index);
/* The one that it has tried last. There must be one. */
struct address connection_peer(const struct connection *connection);
/* Whether it has timed out while it waited for the reply to its login. */
bool connection_awaited_login(const struct connection *connection);
enum failure connection_failure(const struct connection *connection);
const char *connection_error(const struct connection *connection);
/* Whether the server has replied to our password that it needs none. */
bool connection_needs_no_password(const struct connection *connection);
