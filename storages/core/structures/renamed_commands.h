/* renamed_commands.h: the commands that `rename-command` has renamed or disabled, as scripts see
 * them. The cluster setting `rename-command` is the hash of this list.
 *
 * A new name may be a secret, so only its digest is stored. In RAFT SET, the list changes by a text
 * of words: "keys" disables a command, "keys=DIGEST" renames it, and "-keys" restores its name. An
 * empty text restores all names. Pure. */
#pragma once

#include "base/buffer.h"

enum { RENAMED_COMMANDS_MAX = 1024, RENAMED_NAME_SIZE = 32, RENAMED_DIGEST_SIZE = 32 };

/* Snapshots store it as it is. */
struct renamed_command {
    char name[RENAMED_NAME_SIZE];     /* the original one: lower case, padded with a zero or more */
    char digest[RENAMED_DIGEST_SIZE]; /* of the new name, in hexadecimal; zeroed: it has none */
};

struct renamed_commands {  /* zeroed: none */
    struct buffer entries; /* of struct renamed_command, sorted by name */
};

void renamed_commands_clear(struct renamed_commands *list);
uint32_t renamed_commands_count(const struct renamed_commands *list);
/* These three lend an entry until the list changes. The last two return NULL if there is none. */
const struct renamed_command *renamed_commands_at(const struct renamed_commands *list, uint32_t at);
const struct renamed_command *renamed_commands_find(const struct renamed_commands *list,
                                                    struct bytes original);
const struct renamed_command *renamed_commands_find_new(const struct renamed_commands *list,
                                                        struct bytes new_name);
/* Not negative, and 0 only for an empty list. */
int64_t renamed_commands_hash(const struct renamed_commands *list);

/* Applies the line `rename-command old new`. It ignores an `old` that no command can have. */
void renamed_commands_rename(struct renamed_commands *list, struct bytes old,
                             struct bytes new_name);

/* Append a word to the text of a change. */
void renamed_command_print(const struct renamed_command *entry, struct buffer *text);
void renamed_command_print_removal(const struct renamed_command *entry, struct buffer *text);
/* Writes `list`, changed by `text`, to the zeroed `changed`, which the caller clears. Returns false
 * if the text is malformed, or if it or the result has more than RENAMED_COMMANDS_MAX entries. */
bool renamed_commands_change(const struct renamed_commands *list, struct bytes text,
                             struct renamed_commands *changed) MUST_USE;

/* Replaces the list with the bytes of another one's `entries`. If they are corrupt, it returns
 * false and changes nothing. */
bool renamed_commands_load(struct renamed_commands *list, struct bytes entries);
