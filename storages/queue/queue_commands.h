/* queue_commands.h: what the two files of commands on queues share: pushing, looking and changing
 * (queue_commands.c), popping, moving and waiting (queue_pops.c). */
#pragma once

#include "storages/queue/queue.h"

/* An existing queue and its key; item is NULL when the key is absent. */
struct opened_queue {
    struct bytes key;
    struct item *item;
    struct queue *queue;
};

/* False after WRONGTYPE was answered. */
bool queue_open(struct command_call *call, struct bytes key, struct opened_queue *opened);
void queue_create_at(struct command_call *call, struct opened_queue *opened);
int64_t queue_limit_for(const struct command_call *call);
/* False after an error reply: the item is too large for a list. */
bool queue_accepts(struct command_call *call, struct bytes item);
/* `item` came or went last. */
void queue_note_change(struct command_call *call, const struct opened_queue *opened,
                       const char *event, struct bytes item);
/* Ends a change that took something away: an empty queue does not exist. */
void queue_delete_if_empty(struct command_call *call, const struct opened_queue *opened);
/* LEFT or RIGHT; false after an error reply. */
bool queue_parse_end(struct command_call *call, uint32_t at, enum queue_end *end);
const char *queue_push_event(enum queue_end end);

extern const struct command_family queue_pop_family;
