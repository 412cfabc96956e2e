/* source_apply.h: applies SOURCE entries (state/source_entry.h). */
#pragma once

#include "src/replica/state/replica.h"

void source_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body);
/* A leader's first entry: the link of the leader before it is gone. */
void source_apply_new_term(struct replica *replica);
