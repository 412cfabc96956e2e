/* no_ops.h: proofs, from the presence of keys, that a write would change nothing. They serve as
 * command.likely_reads. */
#pragma once

#include "storages/core/command/command.h"

struct item;

/* DEL, pops and moves: none of its keys exists; of a move, the source does not. */
enum read_odds no_op_without_keys(const struct command_trial *trial);
enum read_odds no_op_without_source(const struct command_trial *trial);
/* SETNX: its key exists, and is not due. */
enum read_odds no_op_with_key(const struct command_trial *trial);
/* SET: the same, with NX and at most an expiry. */
enum read_odds no_op_set_nx(const struct command_trial *trial);

/* The item of the first argument, or NULL if it is missing or due. */
const struct item *trial_live_item(const struct command_trial *trial);

/* Whether a read could meet a key or field that has expired at present_ms, but not by log time. */
bool trial_may_meet_due_key(const struct command_trial *trial);
