/* slot_text.h: the list of slots in the directive cluster-slots. Pure. */
#pragma once

#include "storages/core/slots/key_slot.h"

/* Takes the first slot or range, such as "0-5460", off a list with spaces or commas. False if it is
 * malformed. */
bool config_next_slots(struct bytes *rest, struct slot_range *range);
