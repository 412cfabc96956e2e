/* socket_owner.h: which user has the other end of a TCP connection within this machine. */
#pragma once

#include <stdbool.h>

/* False if the other end is another user's, is not accepted yet, is closed, or cannot be looked up.
 * Takes milliseconds where netlink is denied. */
bool socket_owner_is_this_user(int fd);
/* The refusal of such a peer, as a phrase whose subject is the peer. */
extern const char socket_owner_problem[];
