/* pop_journal.h: the elements that a script has popped since its last other write. They return to
 * their keys if the script is stopped for lack of memory, because its client would never get them.
 * Equal on all nodes. */
#pragma once

#include "storages/core/command/command.h"

/* Zeroed: empty. */
struct pop_journal {
    struct buffer undos;  /* the command_call.undo of each pop, and a trailer after it */
    int64_t first_growth; /* the meter's, before the first pop */
    uint64_t first_room;  /* the script's then */
};

/* After a pop in this database has appended its undo from offset `start` on. */
void pop_journal_add(struct pop_journal *journal, size_t start, uint8_t db);
/* The bytes that the journal takes beyond those that the pops have freed. */
uint64_t pop_journal_overhead(const struct pop_journal *journal, struct storages *storages);
/* Puts all elements back, as a part of this script's call, and empties the journal. */
void pop_journal_undo(struct pop_journal *journal, struct command_call *script);
