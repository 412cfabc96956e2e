/* source_apply.h: applies SOURCE entries (state/source_entry.h). */
#pragma once

#include "src/replica/state/replica.h"

void source_apply_entry(struct replica *replica, const struct entry_header *header,
                        struct bytes body);
/* A leader's first entry: the link of the leader before it is gone, and so is its restore. */
void source_apply_new_term(struct replica *replica);
/* The same for --recover. Its snapshot cannot hold a part of a file, so that is deleted. */
void source_apply_recovery(struct replica *replica);
