/* edit_command.h: RAFT EDIT item value author started seen COMMAND [ARGUMENT …]
 *
 * Runs a change of a setting or user that a node has found in its files, and adds it to the edit
 * history. If the history shows that the edit is not new, it changes nothing and replies SKIPPED.
 * The five numbers are a struct edit and a struct edit_position. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/structures/edit_history.h"

enum { COMMAND_ID_RAFT_EDIT = 665 };
enum { EDIT_COMMAND_AT = 7 }; /* the index of COMMAND */

extern const struct command_family edit_family;

const struct edit_history *storages_edits(const struct storages *storages, enum edit_scope scope);
