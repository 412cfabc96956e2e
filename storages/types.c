/* types.c: the table of data types and the list of command families. */
#include "storages/core/command/command_docs.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/subscribers/emitter_internal.h"
#include "storages/emitter/metadata_commands.h"
#include "storages/filter/filter_types.h"
#include "storages/generic/dump_commands.h"
#include "storages/generic/edit_command.h"
#include "storages/generic/effects_commands.h"
#include "storages/generic/eviction.h"
#include "storages/generic/feed_commands.h"
#include "storages/generic/keys.h"
#include "storages/generic/populate.h"
#include "storages/generic/settings_commands.h"
#include "storages/generic/sort_commands.h"
#include "storages/generic/user_commands.h"
#include "storages/json/json_call.h"
#include "storages/map/map.h"
#include "storages/queue/queue.h"
#include "storages/queue/queue_commands.h"
#include "storages/record/bitmap_commands.h"
#include "storages/record/conditional_commands.h"
#include "storages/record/hyperloglog_commands.h"
#include "storages/record/increx.h"
#include "storages/record/record.h"
#include "storages/search/aggregate/aggregate_commands.h"
#include "storages/search/inspection/inspection_commands.h"
#include "storages/search/query/definition_commands.h"
#include "storages/search/query/search_commands.h"
#include "storages/search/schema/schema_set.h"
#include "storages/set/set.h"
#include "storages/shards/shard_commands.h"
#include "storages/snapshot/source_commands.h"
#include "storages/sorted_set/geo_commands.h"
#include "storages/sorted_set/sorted_set.h"
#include "storages/sorted_set/sorted_set_commands.h"
#include "storages/state_parts.h"
#include "storages/stream/stream.h"
#include "storages/stream/stream_commands.h"
#include "storages/suggestion/suggestions.h"
#include "storages/t_digest/t_digest.h"
#include "storages/time_series/series.h"
#include "storages/top_k/top_k.h"
#include "storages/vector_set/vector_set.h"

static const struct storages_type types[] = {
    [ITEM_RECORD] = {NULL, &record_codec},
    [ITEM_QUEUE] = {&queue_class, &queue_codec},
    [ITEM_SET] = {&set_class, &set_codec},
    [ITEM_SORTED_SET] = {&sorted_set_class, &sorted_set_codec},
    [ITEM_MAP] = {&map_class, &map_codec},
    [ITEM_STREAM] = {&stream_class, &stream_codec},
    [ITEM_BLOOM] = {&bloom_class, &bloom_codec},
    [ITEM_CUCKOO] = {&cuckoo_class, &cuckoo_codec},
    [ITEM_COUNT_MIN] = {&count_min_class, &count_min_codec},
    [ITEM_JSON] = {&json_class, &json_codec},
    [ITEM_SUGGESTIONS] = {&suggestions_class, &suggestions_codec},
    [ITEM_TOP_K] = {&top_k_class, &top_k_codec},
    [ITEM_T_DIGEST] = {&t_digest_class, &t_digest_codec},
    [ITEM_TIME_SERIES] = {&series_class, &series_codec},
    [ITEM_VECTOR_SET] = {&vector_set_class, &vector_set_codec},
};
_Static_assert(COUNT_OF(types) - 1 <= ITEM_TYPE_MAX, "an item cannot hold so many types");

/* COMMAND and ACL CAT list the commands in this order. */
/* clang-format off */
static const struct command_family *const families[] = {
    &bitmap_family,
    &command_family,
    &conditional_family,
    &dump_family,
    &emitter_family,
    &metadata_family,
    &geo_family,
    &geo_search_family,
    &hyperloglog_family,
    &increx_family,
    &key_family,
    &map_family,
    &field_expiry_family,
    &queue_family,
    &queue_pop_family,
    &record_family,
    &set_algebra_family,
    &set_family,
    &settings_family,
    &eviction_family, /* after its container */
    &effects_family,
    &feed_family,
    &source_family,
    &shards_family,
    &sort_family,
    &sorted_set_algebra_family,
    &sorted_set_family,
    &sorted_set_pop_family,
    &sorted_set_range_family,
    &stream_family,
    &stream_group_family,
    &stream_info_family,
    &stream_read_family,
    &stream_ack_family,
    &idmp_family,
    &bloom_family,
    &cuckoo_family,
    &count_min_family,
    &top_k_family,
    &t_digest_family,
    &json_read_family,
    &json_write_family,
    &json_update_family,
    &suggestion_family,
    &series_write_family,
    &series_read_family,
    &series_label_family,
    &definition_family,
    &synonym_family,
    &temporary_family,
    &index_info_family,
    &search_config_family,
    &search_family,
    &aggregate_family,
    &explain_family,
    &profile_family,
    &document_family,
    &vector_set_family,
    &user_family, /* after its container */
    &edit_family,
    &populate_family,
};
/* clang-format on */

static const struct storages_catalog catalog = {
    .types = types,
    .type_count = COUNT_OF(types),
    .families = families,
    .family_count = COUNT_OF(families),
    .append_to_feeds = feed_append_changes,
    .drop_indexes = schemas_remove_all,
    .note_indexed_write = schemas_note_write,
    .file_order = &parts_in_file_order,
    .digest_order = &parts_in_digest_order,
};

struct storages *storages_create(uint64_t hash_seed) {
    return storages_create_with(&catalog, hash_seed);
}

void storages_register(struct command_registry *registry) {
    for (size_t i = 0; i < COUNT_OF(families); i++)
        command_registry_add(registry, families[i]);
}
