/* presence.h: recognizes the packets of replica_write_busy(). */
#pragma once

#include "base/bytes.h"

/* Whether the sender's watchdog wrote this packet, and not its event loop. */
bool presence_is_busy_packet(struct bytes packet);
