/* address.h: hosts with ports. */
#pragma once

#include "base/bytes.h"

enum { HOST_SIZE = 256, IP_SIZE = 64, DEFAULT_PORT = 6379, URL_HOSTS_MAX = 32 };

/* A host is in lower case and without brackets. It has no character that is special in a shell or
 * a path, and does not begin with a dash or a dot. */
struct address {
    char host[HOST_SIZE];
    uint16_t port;
    char ip[IP_SIZE]; /* one numeric address of the host, or empty for any; not compared or shown */
};

struct address_text {
    char text[HOST_SIZE + 8];
};

/* False if the host or the port is invalid. */
bool address_make(struct address *address, struct bytes host, int64_t port) MUST_USE;
/* Accepts HOST, HOST:PORT, [IPV6], [IPV6]:PORT, and an IPv6 address without brackets or port. */
bool address_parse(struct address *address, struct bytes text, uint16_t default_port) MUST_USE;
/* HOST:PORT or [IPV6]:PORT. */
struct address_text address_text(const struct address *address);
bool address_equal(const struct address *a, const struct address *b);
bool address_is_numeric(const struct address *address);
bool address_is_loopback(const struct address *address);
