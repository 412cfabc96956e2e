/* socket_owner.h: which user has the other end of a TCP connection within this machine. */
#pragma once

#include <stdbool.h>

/* False if the other end is another user's, is not accepted yet, is closed, or cannot be looked up.
 * Takes 5 ms, and about 3 ms more for each 1,000 TCP sockets of the machine. */
bool socket_owner_is_this_user(int fd);
/* The refusal of such a peer, as a phrase whose subject is the peer. */
extern const char socket_owner_problem[];
