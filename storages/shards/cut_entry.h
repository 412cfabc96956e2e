/* cut_entry.h: the log entry SHARD_ENTRY_CUT, whose fields are also the coordinator's request. See
 * docs/internals/shards.md#cuts. */
#pragma once

#include "storages/core/cluster/cut_state.h"
#include "storages/shards/shard_changes.h"

/* The numbers are stored. */
enum cut_action {
    CUT_PROBE,    /* only a request: its id has the number 0 */
    CUT_HOLD,     /* pauses writes */
    CUT_MARK,     /* ends the hold: this entry is the shard's moment in the cut */
    CUT_RELEASE,  /* ends the hold without a mark, or prevents it */
    CUT_COMPLETE, /* all shards have a mark, and a file if the cut has files */
};

struct cut_entry {
    uint8_t action; /* enum cut_action */
    struct cut_id id;
    bool has_files;
    uint16_t hold_ms; /* CUT_HOLD: at most CUT_HOLD_MS_MAX */
    int64_t wall_ms;  /* CUT_COMPLETE: the time of the cut */
};

void cut_entry_write(const struct cut_entry *entry, struct buffer *out);
/* False unless the bytes are exactly one entry, without the kind. */
bool cut_entry_read(struct bytes bytes, struct cut_entry *entry) MUST_USE;

/* Whether it would have an effect on this state. */
bool cut_entry_is_valid(const struct cut_state *cuts, const struct cut_entry *entry);
/* False if the bytes are malformed; nothing has changed then. It needs no shard state. */
bool cut_entry_apply(const struct shard_apply *apply, struct bytes bytes) MUST_USE;
