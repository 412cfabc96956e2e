/* http_server_disabled.c: http_server.h in a build without libmicrohttpd. */
#include "src/server/http/http_server.h"

#include <unistd.h>

bool http_server_is_supported(struct buffer *error) {
    buffer_append_format(error,
                         "http-port is set, but this build has no HTTP support: remove the "
                         "directive, or install libmicrohttpd and build with -Dhttp=enabled");
    return false;
}

struct http_server *http_server_start(const struct sockets *listeners, struct http_handler handler,
                                      struct buffer *error) {
    (void)handler;
    for (uint32_t i = 0; i < listeners->count; i++)
        close(listeners->fds[i]);
    bool is_supported = http_server_is_supported(error);
    CHECK(!is_supported);
    return NULL;
}

void http_server_stop(struct http_server *server) {
    CHECK(server == NULL);
}
