/* edit_queue.h: the items that have changed in a node's files, on their way through the Raft log,
 * one at a time. */
#pragma once

#include "src/server/edits/configured.h"

struct edit_queue;

enum edit_progress { EDITS_PENDING, EDITS_DONE, EDITS_REFUSED /* the reason is logged */ };

/* NULL if nothing has changed. Both arguments are borrowed, and the changed items of `previous` are
 * marked as unsettled. */
struct edit_queue *edit_queue_create(struct server *server, const struct configured *files,
                                     struct config_record *previous);
void edit_queue_destroy(struct edit_queue *queue); /* NULL is allowed. */

/* The name of an item that has been removed from the files; empty if there is none. */
struct bytes edit_queue_find_removal(const struct edit_queue *queue);
/* Call after each event-loop iteration, once the node has caught up. */
enum edit_progress edit_queue_advance(struct edit_queue *queue);
