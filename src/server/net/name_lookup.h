/* name_lookup.h: resolves host names. The event loop starts a lookup on a thread and polls for the
 * result, so a name server that does not answer delays no signal and no exit. */
#pragma once

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

/* For a caller that has its own thread: blocks, unless `flags` has AI_NUMERICHOST. Returns the TCP
 * addresses, which the caller frees with freeaddrinfo(), or NULL. */
struct addrinfo *name_lookup_now(const char *host, uint16_t port, int flags);

struct name_lookup;

/* `family`: AF_UNSPEC for any. The lookup of an IP address is done when this returns. */
struct name_lookup *name_lookup_start(const char *host, uint16_t port, int family);
/* A lookup that is not done ends by itself. NULL is allowed. */
void name_lookup_release(struct name_lookup *lookup);

bool name_lookup_is_done(const struct name_lookup *lookup);
/* 0 with *found, which is lent until the release; otherwise getaddrinfo()'s error, which is
 * EAI_AGAIN while the lookup is not done. */
int name_lookup_result(const struct name_lookup *lookup, const struct addrinfo **found);
