/* shard_status.h: what a shard's leader says about its own shard, behind each report that it sends.
 *
 * The receiving leader keeps the newest status in memory, and logs it when it has changed enough
 * for its followers to care. The fields are written in the order of the struct. Bytes that follow
 * are for later versions. Releases before LEVEL_OF_SHARD_STATUS send none, and ignore it. */
#pragma once

#include "storages/core/cluster/catalog_version.h"
#include "storages/core/cluster/shard_figures.h"

struct shard_status {
    bool is_known;       /* a report has arrived; if it had no status, all other fields are 0 */
    uint32_t level;      /* the shard's feature level */
    bool knows_receiver; /* it has a record of the shard that this status was sent to */

    /* shard_catalog.h */
    struct catalog_version catalog, catalog_content;
    uint64_t catalog_hash;

    struct shard_figures figures;

    /* It has no catalog, and owns slot 0 in the same report. The receiver derives this, from
     * LEVEL_OF_HOME_STATUS. It is written only if it is true, so a later field has to force it. */
    bool is_home_without_catalog;

    /* shard_state.evicted_keys. It is written only if it is not 0, and a receiver below
     * LEVEL_OF_EVICT_OPTION drops it. */
    uint64_t evicted_keys;
};

void shard_status_write(const struct shard_status *status, struct buffer *out);
/* Empty bytes are the status of an older release. False if they are malformed. */
bool shard_status_read(struct bytes bytes, struct shard_status *status) MUST_USE;
/* Whether `heard` is worth a log entry, if the log has `logged`. */
bool shard_status_is_news(const struct shard_status *logged, const struct shard_status *heard);
