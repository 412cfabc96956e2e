/* name_lookup.h: getaddrinfo() on a thread of its own, for start-up steps that poll for the result.
 * A name server that does not answer therefore delays no signal and no exit. */
#pragma once

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

struct name_lookup;

/* `family`: AF_UNSPEC for any. The lookup of an IP address is done when this returns. */
struct name_lookup *name_lookup_start(const char *host, uint16_t port, int family);
/* A lookup that is not done ends by itself. NULL is allowed. */
void name_lookup_release(struct name_lookup *lookup);

bool name_lookup_is_done(const struct name_lookup *lookup);
/* 0 with *found, which is lent until the release; otherwise getaddrinfo()'s error, which is
 * EAI_AGAIN while the lookup is not done. */
int name_lookup_result(const struct name_lookup *lookup, const struct addrinfo **found);
