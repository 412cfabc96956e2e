/* address.h: which addresses are this node's: by the machine, by --announce, by who reaches it. */
#pragma once

#include <sys/socket.h>

#include "src/server/peer/founding.h"
#include "src/server/peer/joining.h"
#include "src/server/state/server_state.h"

/* These look names up and may take their time: at start-up only. */
bool address_is_own_host(const char *host);
/* A name that does not resolve yet may be anywhere. */
bool address_resolves_to_loopback(const char *host);

/* Whether two hosts are one machine: by their letters, or by an address that they have in common.
 * Looks names up: at start-up only. */
enum address_likeness { ADDRESS_DIFFERS, ADDRESS_IS_SAME, ADDRESS_DOES_NOT_RESOLVE };
enum address_likeness address_compare(const char *host, const char *other);

/* These three go by letters: names are not looked up. */
bool address_is_number(const char *host);
bool address_is_loopback(const char *host);
/* A number that other machines can use. Of a name nobody knows that here. */
bool address_is_beyond(const char *host);
bool address_is_of_loopback(const struct sockaddr *address);

/* Whoever is at the other end of this connection is on this machine, too. */
bool address_is_near(int fd);

/* What --announce says; *given is false if it says nothing. False with one line in `error`. */
bool address_read_announced(const struct server *server, struct founding_address *announced,
                            bool *given, struct buffer *error) MUST_USE;
/* Where others find this node, which is to join through that member: by --announce, else the
 * address from which it reaches the member. At start-up only. */
bool address_towards(const struct server *server, const struct founding_address *member,
                     struct founding_address *own, struct buffer *error) MUST_USE;
/* The address that this node has, or should have, among members: by --announce, as it is written
 * in the configuration in force, or as `question` (NULL: none) has reached it. */
void address_of_self(const struct server *server, const struct joining_question *question,
                     struct founding_address *address);
