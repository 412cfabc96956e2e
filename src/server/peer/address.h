/* address.h: which addresses are this node's: by the machine, by --announce, by who reaches it. */
#pragma once

#include <sys/socket.h>

#include "src/server/peer/founding.h"
#include "src/server/peer/host_table.h"

/* The functions that take `hosts` use the names that have resolved there so far. */
bool address_is_own_host(struct host_table *hosts, const char *host);
/* A name that does not resolve yet may be anywhere. */
bool address_resolves_to_loopback(struct host_table *hosts, const char *host);

/* Whether two hosts are one machine: by their letters, or by an address that they have in common.
 */
enum address_likeness { ADDRESS_DIFFERS, ADDRESS_IS_SAME, ADDRESS_DOES_NOT_RESOLVE };
enum address_likeness address_compare(struct host_table *hosts, const char *host,
                                      const char *other);

/* These three go by letters: names are not looked up. */
bool address_is_number(const char *host);
bool address_is_loopback(const char *host);
/* A number that other machines can use. Of a name nobody knows that here. */
bool address_is_beyond(const char *host);
bool address_is_of_loopback(const struct sockaddr *address);

/* Whoever is at the other end of this connection is on this machine, too. */
bool address_is_near(int fd);
/* The same, but also if the connection uses another address of this machine than loopback. Not for
 * authentication. */
bool address_is_same_machine(int fd);
bool address_is_bound_to_loopback(int fd);

/* If none of these listening sockets accepts connections to 127.0.0.1, sets own->host to another
 * loopback address of theirs, or else to their only address. Otherwise leaves it unchanged. */
void address_find_local(const int *listeners, uint32_t count, struct founding_address *own);

/* Sets own->host to an address at which `member` can reach one of these listening sockets. */
enum address_route { ADDRESS_ROUTE_FOUND, ADDRESS_ROUTE_NOT_LISTENING, ADDRESS_ROUTE_NONE };
enum address_route address_find_route(struct host_table *hosts,
                                      const struct founding_address *member, const int *listeners,
                                      uint32_t count, struct founding_address *own);
