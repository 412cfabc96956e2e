/* http_server.h: a read-only HTTP server on its own thread, with fixed limits.
 *
 * It answers GET and HEAD, one request per connection. It knows nothing about the node: a handler
 * produces the responses. The limits are explained in docs/internals/server.md#the-http-port. */
#pragma once

#include "src/server/net/sockets.h"

enum {
    HTTP_CONNECTIONS_MAX = 64, /* a further connection closes the oldest one */
    /* Connections, listeners, the library's epoll descriptor and the stop event. */
    HTTP_DESCRIPTORS_MAX = HTTP_CONNECTIONS_MAX + SOCKETS_MAX + 2,
};

struct http_request {
    const char *path;     /* decoded, without the query */
    const char *excluded; /* the query's parameter `exclude`, or NULL */
    bool verbose;         /* the query has a parameter `verbose` */
};

/* The handler receives it filled in as an empty plain-text response with status 200. */
struct http_response {
    unsigned status;
    const char *content_type;
    const char *security_policy; /* the Content-Security-Policy header */
    struct buffer body;          /* the server releases it */
};

/* `respond` runs on the HTTP thread. */
struct http_handler {
    void *context;
    void (*respond)(void *context, const struct http_request *request,
                    struct http_response *response);
};

struct http_server;

/* False, with one line in `error`, in a build without HTTP support. */
bool http_server_is_supported(struct buffer *error) MUST_USE;
/* Takes over the listening sockets, also on failure. NULL with one line in `error`. */
struct http_server *http_server_start(const struct sockets *listeners, struct http_handler handler,
                                      struct buffer *error) MUST_USE;
/* Closes all sockets and joins the thread. NULL is allowed. */
void http_server_stop(struct http_server *server);
