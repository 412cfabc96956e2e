/* config_edits.h: finds the edits in this node's files that await a restart.
 *
 * A directive or a user is edited if the files have neither the value that the node last read or
 * wrote, nor the one in force. */
#pragma once

#include "src/server/commands/commands.h"

struct config_edits {
    const struct command_call *call;
    const struct config *files, *running; /* lent */
    struct log_arguments file_users, running_users;
};

/* `files` is what a start would read now, and `acl_text` the text of its aclfile, if any. */
void config_edits_init(struct config_edits *edits, const struct command_call *call,
                       const struct config *files, struct bytes acl_text,
                       const struct config *running);
void config_edits_clear(struct config_edits *edits);

/* Appends the first edit of these items and its file, unless `wanted` has the edited value. */
void config_edits_describe(const struct config_edits *edits, const struct config_items *items,
                           const struct config *wanted, struct buffer *out);
/* Notes those of the items that the files have as they are in force. They are no edits afterwards,
 * whatever a later command changes. */
void config_edits_settle(const struct config_edits *edits, const struct config_items *items);
