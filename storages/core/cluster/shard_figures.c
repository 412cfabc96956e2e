/* shard_figures.c: see shard_figures.h. The fields are written in the order of the structs. */
#include "storages/core/cluster/shard_figures.h"

#include "storages/core/slots/key_slot.h"

enum { NOTICEABLE_SHARE = 32, MEMORY_NOISE_BYTES = 1 << 20 };
enum { JOB_STATES = 5 }; /* of enum shard_job_state, whose header includes this module */

void shard_figures_put(const struct shard_figures *figures, struct buffer *out) {
    const struct shard_data *data = &figures->data;
    buffer_append_u64(out, data->keys);
    buffer_append_u64(out, data->bytes);
    buffer_append_u64(out, data->room);
    wire_put_u16(out, data->slots);
    wire_put_u16(out, data->largest_slot);
    buffer_append_u64(out, data->largest_slot_bytes);

    const struct shard_condition *condition = &figures->condition;
    buffer_append_u64(out, condition->used_memory);
    buffer_append_u64(out, condition->memory_limit);
    buffer_append_u64(out, condition->counted_memory);
    wire_put_u8(out, condition->voters);
    wire_put_u8(out, condition->available_voters);
    wire_put_u8(out, condition->tolerated_failures);
    wire_put_u8(out, condition->is_disk_full);
    wire_put_u8(out, condition->is_out_of_memory);

    const struct shard_migrations *migrations = &figures->migrations;
    wire_put_u8(out, migrations->open_count);
    buffer_append(out, migrations->target, sizeof(migrations->target));
    wire_put_u16(out, migrations->slots);
    wire_put_u16(out, migrations->moved_slots);
    buffer_append_u64(out, migrations->moved_bytes);
    buffer_append_u64(out, migrations->last_number);
    wire_put_u8(out, migrations->last_state);
    wire_put_sized(out, bytes_of_text(migrations->failure));

    const struct shard_round *round = &figures->round;
    catalog_version_put(round->measured, out);
    catalog_version_put(round->order, out);
    wire_put_u8(out, round->result);
    wire_put_u16(out, round->moved_slots);
    buffer_append_u64(out, round->moved_bytes);
}

static uint64_t take_figure(struct wire *wire) {
    uint64_t figure = wire_u64(wire);
    return figure < SHARD_FIGURE_MAX ? figure : SHARD_FIGURE_MAX;
}

static void take_data(struct wire *wire, struct shard_data *data) {
    data->keys = take_figure(wire);
    data->bytes = take_figure(wire);
    data->room = take_figure(wire);
    data->slots = wire_u16(wire);
    data->largest_slot = wire_u16(wire);
    data->largest_slot_bytes = take_figure(wire);
    wire_require(wire, data->slots <= SLOT_COUNT && data->largest_slot < SLOT_COUNT);
}

static void take_condition(struct wire *wire, struct shard_condition *condition) {
    condition->used_memory = take_figure(wire);
    condition->memory_limit = take_figure(wire);
    condition->counted_memory = take_figure(wire);
    condition->voters = wire_u8(wire);
    condition->available_voters = wire_u8(wire);
    condition->tolerated_failures = wire_u8(wire);
    condition->is_disk_full = wire_u8(wire) != 0;
    condition->is_out_of_memory = wire_u8(wire) != 0;
}

static void take_migrations(struct wire *wire, struct shard_migrations *migrations) {
    migrations->open_count = wire_u8(wire);
    wire_copy(wire, migrations->target, sizeof(migrations->target));
    migrations->slots = wire_u16(wire);
    migrations->moved_slots = wire_u16(wire);
    migrations->moved_bytes = take_figure(wire);
    migrations->last_number = wire_u64(wire);
    migrations->last_state = wire_u8(wire);
    wire_take_printable(wire, migrations->failure, sizeof(migrations->failure));
    wire_require(wire, migrations->last_state < JOB_STATES &&
                           migrations->moved_slots <= migrations->slots &&
                           migrations->slots <= SLOT_COUNT);
}

void shard_figures_take(struct wire *wire, struct shard_figures *figures) {
    take_data(wire, &figures->data);
    take_condition(wire, &figures->condition);
    take_migrations(wire, &figures->migrations);
    struct shard_round *round = &figures->round;
    round->measured = catalog_version_take(wire);
    round->order = catalog_version_take(wire);
    round->result = wire_u8(wire);
    round->moved_slots = wire_u16(wire);
    round->moved_bytes = take_figure(wire);
    wire_require(wire, round->result <= ORDER_CANCELLED);
}

bool shard_figures_are_news(const struct shard_figures *logged, const struct shard_figures *heard) {
    const struct shard_condition *before = &logged->condition, *now = &heard->condition;
    return before->voters != now->voters || before->available_voters != now->available_voters ||
           before->tolerated_failures != now->tolerated_failures ||
           before->is_disk_full != now->is_disk_full ||
           logged->migrations.open_count != heard->migrations.open_count ||
           logged->migrations.last_number != heard->migrations.last_number ||
           logged->migrations.last_state != heard->migrations.last_state;
}

static bool differ(uint64_t a, uint64_t b, uint64_t noise) {
    uint64_t larger = a > b ? a : b, difference = a > b ? a - b : b - a;
    return difference > noise && difference > larger / NOTICEABLE_SHARE;
}

bool shard_figures_have_drifted(const struct shard_figures *logged,
                                const struct shard_figures *heard) {
    const struct shard_condition *before = &logged->condition, *now = &heard->condition;
    return logged->data.slots != heard->data.slots ||
           logged->migrations.moved_slots != heard->migrations.moved_slots ||
           before->is_out_of_memory != now->is_out_of_memory ||
           differ(logged->data.keys, heard->data.keys, 0) ||
           differ(logged->data.bytes, heard->data.bytes, 0) ||
           differ(logged->data.room, heard->data.room, MEMORY_NOISE_BYTES) ||
           differ(before->used_memory, now->used_memory, MEMORY_NOISE_BYTES) ||
           differ(before->memory_limit, now->memory_limit, 0);
}
