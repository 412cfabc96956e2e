/* view_box.h: a view (storages/snapshot/view.h) of storages that go on changing, and the file that
 * comes of it beside the one that the plain writer made at its beginning: they must be equal, byte
 * for byte.
 */
#pragma once

#include "storages/snapshot/rdb_encoder.h"
#include "storages/snapshot/view.h"

struct view_box;

/* memory_max: of what comes early, before it goes to a "disk" in memory; 0: no such bound. */
struct view_box *view_box_begin(struct storages *storages, bool compress, size_t memory_max);
/* Takes the next piece, and makes of it what becomes of the file. True when that was all: then the
 * files have been compared, and the view has ended. */
bool view_box_step(struct view_box *box, size_t bytes);
/* Gives up what is not at its end. */
void view_box_destroy(struct view_box *box);

struct view_figures view_box_figures(const struct view_box *box);
struct rdb_encoder_figures view_box_encoder(const struct view_box *box);
