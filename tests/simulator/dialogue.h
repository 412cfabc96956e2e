/* dialogue.h: the commands of a history as a client sends them, and what their replies say.
 *
 * Pure. */
#pragma once

#include "base/buffer.h"
#include "resp/parse_reply.h"
#include "tests/simulator/history.h"

/* Add this bit to an object's number to make that number the hash tag of its keys. */
enum { DIALOGUE_HASH_TAG = 1 << 30 };

/* Appends a request: the words of a line, parted by single spaces. */
void dialogue_write(struct buffer *out, const char *words);
void dialogue_write_command(struct buffer *out, uint32_t object,
                            const struct history_command *command);
/* The same, called by a script, which is answered the same. `only_reads`: by one that may not write
 * and runs on the client's node. */
void dialogue_write_script(struct buffer *out, uint32_t object,
                           const struct history_command *command, bool only_reads);
/* Like dialogue_write_script(), but the script declares a key with the object's hash tag. */
void dialogue_write_routed_script(struct buffer *out, uint32_t object,
                                  const struct history_command *command, bool only_reads);

/* Fills in command->result. False: no such command answers like that. */
bool dialogue_read_result(const struct reply_value *value, struct history_command *command);

bool dialogue_is_error(const struct reply_value *value, const char *start);
bool dialogue_is_status(const struct reply_value *value, const char *text);
bool dialogue_is_null(const struct reply_value *value);
/* MOVED or TRYAGAIN, or the error of a script that uses a slot without declaring it. */
bool dialogue_is_redirection(const struct reply_value *value);
/* The catalog has changed, but a shard has not confirmed it in time. */
bool dialogue_is_unconfirmed(const struct reply_value *value);
/* An error that says: what was asked was certainly not executed. */
bool dialogue_certainly_not(const struct reply_value *value);
