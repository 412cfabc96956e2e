/* export_cuts.h: finds the restore points of CLUSTER BACKUP in a node's history. */
#pragma once

#include "src/server/export/export_source.h"
#include "storages/core/cluster/cut_state.h"

/* The index of the first MARK entry of this cut, or 0. Only a replay shows whether it was valid. */
uint64_t export_find_mark(const struct export_source *source, struct cut_id id);
