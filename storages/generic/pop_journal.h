/* pop_journal.h: the elements that a script has popped, and has not stored elsewhere. They return
 * to their keys if the script is stopped for lack of memory, because its client would never get
 * them. Equal on all nodes. */
#pragma once

#include "storages/core/command/command.h"

/* Zeroed: empty. */
struct pop_journal {
    struct buffer undos;    /* the command_call.undo of each pop, and a trailer after it */
    int64_t first_growth;   /* the meter's, before the first pop */
    uint64_t written_bytes; /* of the arguments that other writes have stored since then */
};

/* Call before a write, with the memory of the script. Empties the journal if the write may store
 * the elements, or if the script has evidently discarded them. */
void pop_journal_review(struct pop_journal *journal, const struct command_call *call,
                        uint64_t script_bytes);
/* Like allowance_run_in_script(), and records what the command pops. */
bool pop_journal_run(struct pop_journal *journal, struct command_call *call) MUST_USE;
/* The memory that the journal and the keys have grown by together; may be negative. */
int64_t pop_journal_growth(const struct pop_journal *journal, struct storages *storages);
/* Puts all elements back, as a part of this script's call, and empties the journal. */
void pop_journal_undo(struct pop_journal *journal, struct command_call *script);
