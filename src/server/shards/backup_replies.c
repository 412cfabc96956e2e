/* backup_replies.c: see backup_replies.h. */
#include "src/server/shards/backup_replies.h"

#include "src/server/persistence/backup_files.h"
#include "src/server/shards/reply_fields.h"
#include "src/server/shards/shard_replies.h"

static void reply_buffer_field(struct reply *reply, const char *name, struct buffer *text) {
    reply_bulk_text(reply, name);
    reply_bulk(reply, buffer_bytes(text));
    buffer_clear(text);
}

static void append_slots(const struct cut_part *part, struct buffer *text) {
    for (struct wire wire = {.rest = buffer_bytes(&part->slots)}; wire.rest.size > 0;) {
        struct slot_range range = slot_range_take(&wire);
        buffer_append_format(text, "%s%u-%u", text->size == 0 ? "" : " ", range.first, range.last);
    }
}

/* A node that has left its shard since is omitted. */
static void append_nodes(const struct cut_part *part, const struct shard_map *map,
                         struct buffer *text) {
    for (uint32_t i = 0; i < part->node_count; i++) {
        char id[SHARD_ID_SIZE];
        shard_format_id(part->nodes[i], id);
        for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
            const struct shard_node *node = shard_find_node(shard, bytes_of_text(id));
            if (node == NULL) continue;
            if (text->size > 0) buffer_append_byte(text, ' ');
            shards_append_address(map, node, text);
        }
    }
}

static void reply_part(const struct cut_part *part, const char *path, const struct shard_map *map,
                       struct reply *reply) {
    char id[SHARD_ID_SIZE];
    struct buffer text = {0};
    shard_format_id(part->shard.bytes, id);
    reply_map(reply, 5);
    reply_text_field(reply, "shard", id);
    append_slots(part, &text);
    reply_buffer_field(reply, "slots", &text);
    reply_number_field(reply, "index", part->index);
    reply_text_field(reply, "file", path);
    append_nodes(part, map, &text);
    reply_buffer_field(reply, "nodes", &text);
}

/* Shards without slots come last. No two shards have the same rank. */
static uint32_t rank_of(const struct cut_result *result, uint32_t index) {
    struct wire wire = {.rest = buffer_bytes(&result->parts[index].slots)};
    return wire.rest.size == 0 ? SLOT_COUNT + index : slot_range_take(&wire).first;
}

void backup_reply_result(const struct cut_result *result, bool has_files,
                         const struct shard_map *map, struct reply *reply) {
    char id[CUT_ID_SIZE];
    cut_id_format(result->id, id);
    reply_map(reply, 4);
    reply_text_field(reply, "id", id);
    reply_number_field(reply, "time", (uint64_t)result->wall_ms);
    reply_number_field(reply, "pause_ms", result->held_ms);
    reply_bulk_text(reply, "shards");
    reply_array(reply, result->count);
    uint32_t order[SHARDS_MAX] = {0};
    for (uint32_t i = 0; i < result->count; i++) {
        uint32_t position = 0;
        for (uint32_t other = 0; other < result->count; other++)
            position += rank_of(result, other) < rank_of(result, i);
        order[position] = i;
    }
    for (uint32_t i = 0; i < result->count; i++) {
        const struct cut_part *part = &result->parts[order[i]];
        char path[BACKUP_PATH_SIZE] = "";
        if (has_files) backup_path(result->id, &part->shard, path);
        reply_part(part, path, map, reply);
    }
}
