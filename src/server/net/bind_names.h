/* bind_names.h: the addresses of the words of `bind` and `http-bind`.
 *
 * Host names are resolved on other threads before a socket is opened or closed. A name keeps its
 * last address if a later lookup fails, so a DNS outage cannot cost the node its listeners. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/buffer.h"

struct bind_names;

struct bind_names *bind_names_create(void);
void bind_names_destroy(struct bind_names *names); /* NULL is allowed. */

/* Starts a lookup for each word that has no result from the time that the caller has waited, or
 * from the second before it. Returns whether all are done or have taken longer than the limit. */
bool bind_names_poll(struct bind_names *names, const char *addresses, uint64_t waited_us,
                     uint64_t limit_us);
/* Blocks the caller until bind_names_poll() returns true. */
void bind_names_await(struct bind_names *names, const char *addresses, uint64_t limit_us);

struct bind_address {
    struct sockaddr_storage address; /* its port is 0 */
    socklen_t size;
};

/* The host that a word stands for, without the minus sign of an optional one. */
const char *bind_names_host(const char *word);
/* 0 with the host's address, which is IPv4 if it has one. Otherwise getaddrinfo()'s error, which is
 * EAI_AGAIN while the first lookup is not done. Never waits. */
int bind_names_find(struct bind_names *names, const char *host, struct bind_address *found);
