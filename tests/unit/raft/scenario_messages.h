/* scenario_messages.h: the fields of messages by name, for scenarios (scenario.h). */
#pragma once

#include "raft_box.h"

/* RAFT_MESSAGE_NONE if there is no such type. */
enum raft_message_type scenario_message_type(const char *name);

enum scenario_match { SCENARIO_MATCHES, SCENARIO_DIFFERS, SCENARIO_NO_SUCH_FIELD };
/* Compares a letter with "FIELD=NUMBER" or "FIELD>NUMBER". `entries` is the number of entries. */
enum scenario_match scenario_letter_match(const struct box_letter *letter, const char *condition);

/* Sets the fields from words "FIELD=VALUE", and delivers the message to `receiver`, which is up.
 * Returns the first word that names no field, or NULL. */
const char *scenario_send(struct box *box, uint32_t receiver, struct raft_message message,
                          const char *const *words, uint32_t word_count);
