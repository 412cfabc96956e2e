/* old_help.h: the replies of OBJECT HELP and PUBSUB HELP below LEVEL_OF_OWN_HELP.
 *
 * These are the only HELP commands with a changed text that run in the apply. A script can store
 * their reply, and its size counts as work, so old logs need these exact bytes.
 * The sentences are those of Redis 7.0: see docs/NOTICE. */
#pragma once

#include "resp/reply.h"

void old_help_reply_object(struct reply *reply);
/* `lists_metadata`: with SETMETA and SUBSCRIBERS. */
void old_help_reply_pubsub(struct reply *reply, bool lists_metadata);
