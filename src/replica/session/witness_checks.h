/* witness_checks.h: the commands that a witness runs.
 *
 * A witness has no data and does not know the cluster's users. So it runs only commands that
 * concern its own process, and nothing that a client sends to it reaches another node. */
#pragma once

#include "src/replica/session/session_internal.h"

/* Never waits. Every refusal contains the word "witness". */
struct verdict check_witness_command(const struct command *command);
