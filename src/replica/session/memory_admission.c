/* memory_admission.c: see memory_admission.h. */
#include "src/replica/session/memory_admission.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/keyspace/forecast.h"

/* NULL: the record is no command. */
static const struct command *command_of(const struct replica *replica,
                                        const struct command_record *record) {
    return command_by_id(replica->config.registry, record->id);
}

static enum demand demand_of_record(const struct command_record *record,
                                    const struct command *command) {
    if (command == NULL || (record->flags & RECORD_OWED) != 0) return DEMAND_NONE;
    return record_is_out_of_memory(record, command) ? DEMAND_NONE : demand_of(command);
}

static uint64_t stored_bytes(const struct command_record *record, enum demand demand) {
    return demand == DEMAND_MEMORY ? forecast_of_arguments(record->size, record->count) : 0;
}

enum unit_admission deferral_admit(struct replica *replica, struct batch_unit *unit) {
    const struct command_record *first = unit->first;
    enum demand demand = demand_of_record(first, command_of(replica, first));
    unit->stored_bytes = stored_bytes(first, demand);
    struct bytes rest = unit->behind;
    struct command_record record;
    uint32_t count = first->id == RECORD_EXEC ? first->count : 0;
    for (uint32_t i = 0; i < count && command_record_take(&rest, &record); i++) {
        const struct command *command = command_of(replica, &record);
        if (command == NULL) continue;
        enum demand own = demand_of_record(&record, command);
        if (own > demand) demand = own;
        unit->stored_bytes += stored_bytes(&record, own);
        unit->needs_forecast |= forecast_is_needed_for(command);
        unit->subscribes |= (command->flags & COMMAND_SUBSCRIBES) != 0;
    }
    return allowance_admit(replica->storages, demand);
}

static enum forecast forecast_group(struct replica *replica, const struct batch_unit *unit) {
    struct forecast_command *commands = memory_allocate(unit->first->count * sizeof(*commands));
    struct bytes rest = unit->behind;
    struct command_record record;
    uint32_t count = 0;
    for (uint32_t i = 0; i < unit->first->count && command_record_take(&rest, &record); i++) {
        const struct command *command = command_of(replica, &record);
        if (command == NULL || command->place != COMMAND_LOG ||
            command_record_validate(&record, replica->config.registry, 1) != ERROR_NONE)
            continue;
        struct bytes *args = memory_allocate((record.count + 1) * sizeof(*args));
        struct request request = request_of_record(command, &record, args);
        commands[count++] =
            (struct forecast_command){.command = command,
                                      .args = request.args,
                                      .count = request.count,
                                      .db = request.db,
                                      .seed = hash_chain(unit->entry_seed, unit->ordinal + 1 + i)};
    }
    enum forecast result = forecast_admit(replica->storages, commands, count);
    for (uint32_t i = 0; i < count; i++)
        memory_release((void *)(uintptr_t)commands[i].args);
    memory_release(commands);
    return result;
}

static enum forecast forecast_unit(struct replica *replica, const struct batch_unit *unit) {
    if (UNLIKELY(unit->first->id == RECORD_EXEC)) {
        bool is_small =
            forecast_has_room_for(replica->storages, unit->first->count, unit->stored_bytes);
        return is_small && !unit->needs_forecast ? FORECAST_FITS : forecast_group(replica, unit);
    }
    if (LIKELY(unit->stored_bytes <= MEMBER_MINIMUM_BYTES)) return FORECAST_FITS;
    struct meter *meter = storages_meter(replica->storages);
    if (unit->stored_bytes > meter_unit_room(meter)) return FORECAST_EXCEEDS_MEMBER;
    growth_watch_expect(&meter->watch, unit->stored_bytes);
    return FORECAST_FITS;
}

bool deferral_confirm(struct replica *replica, const struct batch_unit *unit,
                      enum unit_admission admission, struct session *session, struct reply *reply) {
    enum forecast forecast =
        admission == ADMISSION_REFUSE ? FORECAST_EXCEEDS_MAXMEMORY : forecast_unit(replica, unit);
    if (LIKELY(forecast == FORECAST_FITS)) return true;
    bool is_group = unit->first->id == RECORD_EXEC;
    const char *prefix = is_group ? "EXECABORT Transaction discarded because of: " : "";
    if (admission == ADMISSION_REFUSE)
        reply_error_format(reply, "%s" REPLY_NO_MEMORY, prefix);
    else
        meter_reply_too_large(storages_meter(replica->storages),
                              forecast == FORECAST_EXCEEDS_MEMBER, prefix, reply);
    if (session == NULL) return false;
    const struct replica_observer *observer = replica->config.observer;
    if (observer != NULL)
        observer->refused(
            session, command_by_id(replica->config.registry, is_group ? ID_EXEC : unit->first->id));
    /* Its subscriptions were planned when it was parsed. */
    if (unit->subscribes) session_end_subscriber(replica, session);
    return false;
}
