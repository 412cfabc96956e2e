/* request_record.h: converts between a request and the command record that stores it (batch.h).
 *
 * Records hold commands in the log, in a session's reply queue and in its transaction. */
#pragma once

#include "base/memory.h"
#include "src/replica/state/replica_internal.h"
#include "storages/core/command/once_syntax.h"

/* `command` is the record's row. `args` needs room for record->count + 1 elements. The request
 * borrows that array and the record's bytes. */
static inline struct request request_of_record(const struct command *command,
                                               const struct command_record *record,
                                               struct bytes *args) {
    args[0] = bytes_of_text(command->name);
    command_record_arguments(record, args + 1);
    return (struct request){.command = command,
                            .args = args,
                            .count = record->count + 1,
                            .db = record->db,
                            .protocol = record->flags & RECORD_PROTOCOL,
                            .no_touch = (record->flags & RECORD_NO_TOUCH) != 0};
}

/* These two flags are one bit, whose meaning depends on the record's command. */
static inline bool record_is_out_of_memory(const struct command_record *record,
                                           const struct command *command) {
    return (record->flags & RECORD_OUT_OF_MEMORY) != 0 && (command->flags & COMMAND_SCRIPTED) != 0;
}
static inline bool record_may_span_slots(const struct command_record *record,
                                         const struct command *command) {
    return (record->flags & RECORD_MAY_SPAN_SLOTS) != 0 && (command->flags & COMMAND_SCRIPTED) == 0;
}

/* Leaves a record of ONCE with only the arguments of its command, and returns that command's name.
 * Otherwise the name is empty. */
static inline struct bytes record_unwrap_once(struct command_record *record) {
    struct bytes name = {0};
    if (LIKELY(record->id != COMMAND_ID_ONCE)) return name;
    for (uint32_t at = 1, name_at = 2; at <= name_at && record->count > 0; at++) {
        name = command_record_first_argument(record);
        if (at == 2) name_at = once_name_position(name);
        record->bytes += name.size;
        record->sizes += sizeof(uint32_t);
        record->count--;
    }
    return name;
}

/* An argument array for code that may run inside the apply, which holds replica_args(). Only long
 * commands allocate. */
struct request_args {
    struct bytes *at;
    struct bytes small[ARGS_ON_ROW];
};

static inline struct bytes *request_args_init(struct request_args *args,
                                              const struct command_record *record) {
    size_t count = (size_t)record->count + 1;
    args->at = count > ARGS_ON_ROW ? memory_allocate(count * sizeof(*args->at)) : args->small;
    return args->at;
}

static inline void request_args_clear(struct request_args *args) {
    if (args->at != args->small) memory_release(args->at);
}
