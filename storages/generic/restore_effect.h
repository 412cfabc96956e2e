/* restore_effect.h: the effect of RESTORE. */
#pragma once

#include "storages/core/keyspace/keyspace.h"

/* item_class.rebuild_commands for this item: 0 if its effect is a single RESTORE. */
uint64_t restore_effect_commands(const struct storages *storages, const struct item *item);
/* Whether the work budget (see work_allows()) and the memory allow restore_effect() for this value.
 * If not, the command must return. */
bool restore_effect_is_affordable(struct command_call *call, const struct item *item) MUST_USE;
/* For RESTORE, after it has stored its key. The client's payload may be in a format that the
 * replica cannot read, so the value is encoded again. */
void restore_effect(struct command_call *call);
