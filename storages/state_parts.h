/* state_parts.h: the parts of the replicated state outside the keys, for the catalog in types.c. */
#pragma once

#include "storages/core/structures/state_part.h"

extern const struct state_parts parts_in_file_order, parts_in_digest_order;
