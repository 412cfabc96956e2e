/* shard_status.c: see shard_status.h. */
#include "storages/core/cluster/shard_status.h"

void shard_status_write(const struct shard_status *status, struct buffer *out) {
    buffer_append_u32(out, status->level);
    wire_put_u8(out, status->knows_receiver);
    catalog_version_put(status->catalog, out);
    catalog_version_put(status->catalog_content, out);
    buffer_append_u64(out, status->catalog_hash);
    shard_figures_put(&status->figures, out);
    if (status->is_home_without_catalog || status->evicted_keys > 0)
        wire_put_u8(out, status->is_home_without_catalog);
    if (status->evicted_keys > 0) buffer_append_u64(out, status->evicted_keys);
}

bool shard_status_read(struct bytes bytes, struct shard_status *status) {
    *status = (struct shard_status){.is_known = true};
    if (bytes.size == 0) return true;
    struct wire wire = {.rest = bytes};
    status->level = wire_u32(&wire);
    status->knows_receiver = wire_u8(&wire) != 0;
    status->catalog = catalog_version_take(&wire);
    status->catalog_content = catalog_version_take(&wire);
    status->catalog_hash = wire_u64(&wire);
    shard_figures_take(&wire, &status->figures);
    status->is_home_without_catalog = wire.rest.size > 0 && wire_u8(&wire) != 0;
    if (wire.rest.size >= sizeof(status->evicted_keys)) status->evicted_keys = wire_u64(&wire);
    return !wire.is_malformed;
}

bool shard_status_is_news(const struct shard_status *logged, const struct shard_status *heard) {
    return logged->is_known != heard->is_known || logged->level != heard->level ||
           shard_figures_are_news(&logged->figures, &heard->figures) ||
           logged->knows_receiver != heard->knows_receiver ||
           catalog_version_compare(logged->catalog_content, heard->catalog_content) != 0 ||
           logged->catalog_hash != heard->catalog_hash ||
           logged->is_home_without_catalog != heard->is_home_without_catalog;
}
