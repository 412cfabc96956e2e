/* all_keys.c: see all_keys.h. */
#include "src/replica/remote/all_keys.h"

#include "src/replica/state/request_record.h"
#include "storages/core/scripts/scripts.h"
#include "storages/shards/cluster_flush.h"
#include "storages/shards/slot_walk.h"

/* --- walks and flushes ------------------------------------------------------------------------ */

void all_keys_put_head(uint16_t id, const struct all_keys_part *part, struct buffer *out) {
    wire_put_u16(out, id);
    slot_range_put(part->range, out);
    catalog_version_put(part->flush, out);
}

bool all_keys_read_head(struct bytes head, uint16_t *id, struct all_keys_part *part) {
    struct wire wire = {.rest = head};
    *id = wire_u16(&wire);
    part->range = slot_range_take(&wire);
    part->flush = catalog_version_take(&wire);
    return wire_is_complete(&wire);
}

bool all_keys_is_part(const struct replica *replica, const struct request *request) {
    bool is_walk = request->command->id == COMMAND_ID_SCAN && request->db == 0;
    return UNLIKELY(is_walk || cluster_flush_is_command(request->command, request->db)) &&
           !request->in_group && storages_shards(replica->storages) != NULL;
}

bool all_keys_open(const struct replica *replica, struct request *request,
                   struct all_keys_part *part) {
    if (LIKELY(!all_keys_is_part(replica, request))) return false;
    *part = (struct all_keys_part){0};
    if (request->command->id != COMMAND_ID_SCAN) return true;
    uint16_t id;
    if (!all_keys_read_head(request->args[1], &id, part) || id >= COMMAND_IDS) return false;
    part->lists_figures = id == ID_INFO && storages_level(replica->storages) >= LEVEL_OF_DB_FIGURES;
    if (part->lists_figures) id = COMMAND_ID_DBSIZE;
    const struct command *command = command_by_id(replica->config.registry, id);
    if (command == NULL || !slot_walk_is_command(command) ||
        !command_arity_fits(command, request->count - 1))
        return false;
    request->command = command;
    request->args++;
    request->count--;
    ((struct bytes *)(uintptr_t)request->args)[0] = bytes_of_text(command->name);
    return true;
}

/* A copy of the command's row, so that storages_run() applies its budget. */
struct walk_row {
    struct command row; /* first: a call's `command` points here */
    const struct all_keys_part *part;
};

static void run_walk(struct command_call *call) {
    const struct all_keys_part *part = ((const struct walk_row *)(const void *)call->command)->part;
    slot_walk_run(call, part->range, part->lists_figures);
}

void all_keys_run(struct command_call *call, const struct all_keys_part *part) {
    const struct command *command = call->command;
    call->key_hash = 0;
    if (!slot_walk_is_command(command)) {
        cluster_flush_run(call);
        return;
    }
    struct walk_row walk = {*command, part};
    walk.row.run = run_walk;
    call->command = &walk.row;
    storages_run(call);
    call->command = command;
}

/* --- scripts ---------------------------------------------------------------------------------- */

void all_keys_put_scripts_sought(struct buffer *out) {
    command_record_write(buffer_reserve(out, COMMAND_RECORD_SIZE),
                         &(struct command_record){.id = RECORD_SCRIPTS_SOUGHT}, NULL);
    out->size += COMMAND_RECORD_SIZE;
}

/* No shard has a script whose name has another size. */
static bool is_lacked(const struct replica *replica, struct bytes name) {
    char lower[SHA1_TEXT_SIZE];
    if (name.size != sizeof(lower)) return false;
    for (size_t i = 0; i < sizeof(lower); i++)
        lower[i] = byte_lower(name.data[i]);
    return storages_find_script(replica->storages, bytes_of(lower, sizeof(lower))) == NULL;
}

bool all_keys_lacks_script(const struct replica *replica, const struct request *request) {
    return names_script(request->command->id) && is_lacked(replica, request->args[1]);
}

bool all_keys_next_script(struct bytes *rest, struct bytes *name) {
    for (struct command_record record; command_record_take(rest, &record);) {
        struct bytes inner = record_unwrap_once(&record);
        bool has_sha = names_script(record.id) ||
                       bytes_equal_ignoring_case(inner, BYTES("evalsha")) ||
                       bytes_equal_ignoring_case(inner, BYTES("evalsha_ro"));
        if (!has_sha || record.count == 0) continue;
        *name = bytes_of(record.bytes, load_u32(record.sizes));
        return true;
    }
    return false;
}

bool all_keys_lacks_scripts(const struct replica *replica, struct bytes records) {
    for (struct bytes name; all_keys_next_script(&records, &name);)
        if (is_lacked(replica, name)) return true;
    return false;
}
