/* whole_unit.c: see whole_unit.h. */
#include "storages/core/units/whole_unit.h"

#include "storages/core/effects/effects.h"
#include "storages/core/keyspace/allowance.h"
#include "storages/core/keyspace/state.h"
#include "storages/core/keyspace/storages.h"
#include "storages/core/keyspace/waiters.h"
#include "storages/core/subscribers/emitter_internal.h"

/* Followed by the bytes of the channel and the text. */
struct held_message {
    uint64_t kind, channel_size, text_size;
};

struct unit_progress *storages_unit(struct storages *storages) {
    return &storages->unit;
}

struct stopped_units *storages_stopped_units(struct storages *storages) {
    return &storages->stopped_units;
}

/* --- messages for other shards ---------------------------------------------------------------- */

static void pass_on(const struct emitter *emitter, enum forward_kind kind, struct bytes channel,
                    struct bytes text) {
    if (kind == FORWARD_PUBLISH && emitter->relay.published != NULL)
        emitter->relay.published(emitter->relay.context, channel, text);
    if (kind == FORWARD_SHARDED && emitter->tap.sharded != NULL)
        emitter->tap.sharded(emitter->tap.context, channel, text);
}

static void release(const struct emitter *emitter, struct buffer *held, bool passes) {
    struct held_message message;
    for (size_t at = 0; passes && at < held->size; at += message.channel_size + message.text_size) {
        memcpy(&message, held->data + at, sizeof(message));
        at += sizeof(message);
        pass_on(emitter, (enum forward_kind)message.kind,
                bytes_of(held->data + at, message.channel_size),
                bytes_of(held->data + at + message.channel_size, message.text_size));
    }
    buffer_clear(held);
}

void whole_unit_forward(struct storages *storages, enum forward_kind kind, struct bytes channel,
                        struct bytes text) {
    struct unit_progress *unit = &storages->unit;
    if (!unit->is_open) {
        pass_on(storages->emitter, kind, channel, text);
        return;
    }
    struct held_message message = {kind, channel.size, text.size};
    unit->publishes += kind == FORWARD_PUBLISH;
    buffer_append(&unit->messages, &message, sizeof(message));
    buffer_append_bytes(&unit->messages, channel);
    buffer_append_bytes(&unit->messages, text);
    storages->outbox.message_bytes += sizeof(message) + channel.size + text.size;
}

/* --- the unit --------------------------------------------------------------------------------- */

void whole_unit_begin(struct storages *storages) {
    storages->unit = (struct unit_progress){.is_open = true,
                                            .first_letters = storages->outbox.count,
                                            .first_offset = storages->effects.state.offset};
}

bool whole_unit_end(struct storages *storages) {
    struct unit_progress *unit = &storages->unit;
    bool is_stopped = unit->stop != UNIT_NOT_STOPPED;
    /* The events of an expiry must be sent, and cannot be told apart from the unit's own. */
    if (UNLIKELY(is_stopped) && unit->has_messages && unit->has_expiry) unit->has_changed = true;
    bool is_silenced = is_stopped && (unit->has_changed || unit->has_messages);
    if (UNLIKELY(unit->messages.size > 0))
        release(storages->emitter, &unit->messages, !is_silenced);
    unit->is_open = false;
    if (LIKELY(!is_stopped)) return true;
    if (is_silenced)
        outbox_take_back(&storages->outbox,
                         (uint32_t)(storages->outbox.count - unit->first_letters));
    if (unit->has_changed) {
        effects_take_back(&storages->effects, unit->first_offset);
        return false;
    }
    unit->stop = UNIT_NOT_STOPPED;
    return true;
}

void whole_unit_continue(struct storages *storages, struct storages *old) {
    effects_take_backlog(&storages->effects, &old->effects);
    waiters_take_home(storages->waiters, old->waiters);
}

enum unit_stop whole_unit_memory_stop(const struct command_call *call) {
    const struct meter *meter = &call->storages->meter;
    if (meter->gate.has_withheld || meter->gate.is_full) return STOP_MEMBER;
    if (call->is_out_of_memory) return STOP_MAXMEMORY;
    return meter->is_active && !meter_is_bound_by_member(meter) ? STOP_OVERSHOOT : STOP_MEMBER;
}

/* The limits of a command that only reads may depend on whether this node builds its reply. */
void whole_unit_note_command(const struct command_call *call, uint64_t digest_before) {
    struct storages *storages = call->storages;
    struct unit_progress *unit = &storages->unit;
    const struct command *command = call->command;
    bool has_program = unit->has_program, exceeds_budget = call->reply->lacked_budget;
    unit->has_program = false;
    if (has_program || command->place != COMMAND_LOG) return;
    unit->has_changed |= storages->rolling_digest != digest_before;
    if ((command->flags & (COMMAND_PUBSUB | COMMAND_SUBSCRIBES)) == COMMAND_PUBSUB) {
        unit->has_messages = true;
    } else if (UNLIKELY(call->reply->lacked_memory || exceeds_budget) &&
               command_place_of(command, storages, call->args, call->count) == COMMAND_LOG) {
        unit->stop = exceeds_budget ? STOP_COMMAND_BUDGET : whole_unit_memory_stop(call);
    } else {
        unit->has_changed |= command->key_flags == NULL && !(command->flags & COMMAND_SCRIPTED);
    }
}

/* A feed would show the pops and their undoing. */
void whole_unit_note_undo(struct storages *storages) {
    storages->unit.has_messages = true;
    for (uint32_t i = 0; i < storages->feeds.count; i++)
        storages->unit.has_changed |= storages->feeds.at[i].transaction != 0;
}
