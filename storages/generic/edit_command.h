/* edit_command.h: RAFT EDIT item value author started seen COMMAND [ARGUMENT …]
 *
 * Runs a change of a setting or user that a node has found in its files, and adds it to the edit
 * history. If the history shows that the edit is not new, it changes nothing and replies SKIPPED.
 * The five numbers are a struct edit and a struct edit_position. With the author EDIT_BY_ALL it
 * completes a removal, and is skipped unless all members have agreed.
 *
 * RAFT EDIT 0 0 author seen seen vote catalog|group members votes
 *
 * Casts a struct removal_ballot. It is skipped if the history has grown beyond `seen`. */
#pragma once

#include "storages/core/command/command.h"
#include "storages/core/structures/edit_history.h"

enum { COMMAND_ID_RAFT_EDIT = 665 };
enum { EDIT_COMMAND_AT = 7 }; /* the index of COMMAND */

#define EDIT_VOTE "vote"
#define EDIT_VOTE_IN_CATALOG "catalog"
#define EDIT_VOTE_IN_GROUP "group"

extern const struct command_family edit_family;

const struct edit_history *storages_edits(const struct storages *storages, enum edit_scope scope);
