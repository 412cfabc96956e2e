/* kept_messages.h: the recent messages to the subscriptions of ledgers, which every node keeps, so
 * that an agent can fetch those that its former node has not delivered.
 *
 * Only their number is replicated. Like kept replies, they are node-local, and share their limit.
 */
#pragma once

#include "storages/core/ledgers/ledgers.h"
#include "storages/core/subscribers/outbox.h"

/* Keeps the ledger's newest message, which is counted already. `unit` must differ whenever the
 * letter's spans have new contents. */
void kept_messages_add(struct ledger *ledger, const struct letter *letter, uint64_t unit,
                       int64_t now_ms);

/* Lent until something is kept or dropped. */
struct kept_message {
    const char *block;
    uint32_t offset;
};

/* Appends a struct kept_message for each of the last `count` messages, the newest first. False if
 * this node lacks one. */
bool kept_messages_find(const struct ledger *ledger, uint64_t count, struct buffer *found) MUST_USE;
/* Returns how many bytes of replies its round had when the message was published. */
uint32_t kept_message_read(struct kept_message message, struct letter *letter);
