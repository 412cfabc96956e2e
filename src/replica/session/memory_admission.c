/* memory_admission.c: see memory_admission.h. */
#include "src/replica/session/memory_admission.h"

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/session/session_internal.h"
#include "src/replica/state/request_record.h"
#include "storages/core/delivery/delivery.h"
#include "storages/generic/intake.h"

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

struct demands {
    enum demand of_maxmemory;
    struct intake_demand of_gate;
};

static inline void add_record(struct batch_unit *unit, struct demands *demands,
                              const struct command_record *record, const struct command *command) {
    if (command == NULL) return;
    enum demand demand = demand_of_record(record, command);
    if (demand > demands->of_maxmemory) demands->of_maxmemory = demand;
    unit->stored_bytes += stored_bytes(record, demand);
    unit->needs_forecast |= forecast_is_needed_for(command);
    unit->appends |= command->id == COMMAND_ID_APPEND;
    unit->subscribes |= (command->flags & COMMAND_SUBSCRIBES) != 0;

    struct intake_demand *gate = &demands->of_gate;
    enum memory_state limit = intake_limit_of(command);
    gate->may_block |= command->blocks_on != 0 && record == unit->first;
    if (limit == MEMORY_UNREACHABLE) gate->delivers |= command_delivers(command);
    if (limit == MEMORY_UNREACHABLE || (record->flags & RECORD_OWED) != 0) return;
    if (limit < gate->limit) gate->limit = limit;
    gate->charge += intake_charge_of(record->size, record->count);
    gate->has_script |= (command->flags & COMMAND_SCRIPTED) != 0;
    gate->may_be_large |= gate->has_script || gate->charge > ALLOWANCE_MINIMUM_BYTES ||
                          command->growth != GROWTH_BY_ARGUMENTS;
}

enum unit_admission deferral_admit(struct replica *replica, struct batch_unit *unit) {
    const struct command_record *first = unit->first;
    struct demands demands = {DEMAND_NONE, {.limit = MEMORY_UNREACHABLE}};
    add_record(unit, &demands, first, command_of(replica, first));
    struct bytes rest = unit->behind;
    struct command_record record;
    uint32_t count = first->id == RECORD_EXEC ? first->count : 0;
    bool has_read = false;
    for (uint32_t i = 0; i < count && command_record_take(&rest, &record); i++) {
        const struct command *command = command_of(replica, &record);
        add_record(unit, &demands, &record, command);
        if (command == NULL) continue;
        unit->pops_late |= i > 0 && command_delivers(command);
        if (has_read && (command->flags & (COMMAND_WRITE | COMMAND_SCRIPTED)) != 0) {
            unit->owed_records = i;
            demands.of_gate.delivers = true;
        }
        has_read |= (command->flags & (COMMAND_READONLY | COMMAND_SCRIPTED)) != 0 ||
                    command->writes_with != NULL;
    }
    enum unit_admission admission =
        intake_admit(storages_meter(replica->storages), &demands.of_gate);
    if (admission != ADMISSION_RUN) return admission;
    return allowance_admit(replica->storages, demands.of_maxmemory);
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
            !unit->appends &&
            forecast_has_room_for(replica->storages, unit->first->count, unit->stored_bytes);
        return is_small && !unit->needs_forecast ? FORECAST_FITS : forecast_group(replica, unit);
    }
    if (LIKELY(unit->stored_bytes <= MEMBER_MINIMUM_BYTES)) return FORECAST_FITS;
    struct meter *meter = storages_meter(replica->storages);
    /* Without maxmemory, arguments may take all that is free, since their size is known. */
    bool fits = meter->gate.unmeasured_flag == 0
                    ? unit->stored_bytes <= meter_unit_room(meter)
                    : (int64_t)memory_round_up(unit->stored_bytes) / 3 * 2 <=
                          meter->gate.unit_limit - meter->growth;
    if (!fits) return FORECAST_EXCEEDS_MEMBER;
    growth_watch_expect(&meter->watch, unit->stored_bytes);
    return FORECAST_FITS;
}

bool deferral_confirm(struct replica *replica, const struct batch_unit *unit,
                      enum unit_admission admission, struct session *session, struct reply *reply) {
    bool is_refused = admission == ADMISSION_REFUSE || admission == ADMISSION_REFUSE_FULL;
    enum forecast forecast = is_refused ? FORECAST_EXCEEDS_MAXMEMORY : forecast_unit(replica, unit);
    if (LIKELY(forecast == FORECAST_FITS)) return true;
    bool is_group = unit->first->id == RECORD_EXEC;
    const char *prefix = is_group ? "EXECABORT Transaction discarded because of: " : "";
    if (admission == ADMISSION_REFUSE)
        reply_error_format(reply, "%s" REPLY_NO_MEMORY, prefix);
    else if (admission == ADMISSION_REFUSE_FULL)
        reply_error_format(reply, "%s%s", prefix,
                           intake_refusal(storages_meter(replica->storages)).text);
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
