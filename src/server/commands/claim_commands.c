/* claim_commands.c: see claim_commands.h. Each becomes RAFT SHARDS, whose apply decides. */
#include "src/server/commands/claim_commands.h"

#include "base/number.h"
#include "src/server/commands/cluster_setup.h"
#include "src/server/commands/commands.h"
#include "src/server/config/log_arguments.h"
#include "src/server/shards/catch_up.h"
#include "storages/core/keyspace/storages.h"
#include "storages/shards/claim_commands.h"
#include "storages/shards/shard_commands.h"

/* Clears the argument. */
static void substitute(struct command_call *call, const char *action, struct buffer *argument) {
    struct log_arguments *arguments = call_server(call)->user_arguments;
    const struct bytes args[] = {BYTES("RAFT"), BYTES("SHARDS"), bytes_of_text(action),
                                 buffer_bytes(argument)};
    log_arguments_clear(arguments);
    log_arguments_add_all(arguments, args, COUNT_OF(args));
    log_arguments_end(arguments);
    buffer_clear(argument);
    call->instead = command_by_id(call->registry, COMMAND_ID_RAFT_SHARDS);
    call->instead_args = arguments->args;
    call->instead_count = arguments->count;
}

/* Like the functions below that return bool, false means that an error has been replied. */
static bool read_slot(struct command_call *call, uint32_t at, uint64_t *slot) {
    if (number_parse_u64(call->args[at], slot) && *slot < SLOT_COUNT) return true;
    reply_error(call->reply, "ERR Invalid or out of range slot");
    return false;
}

static bool add_range(struct command_call *call, uint64_t first, uint64_t last,
                      bool slots[static SLOT_COUNT]) {
    if (first > last) {
        reply_error_format(call->reply,
                           "ERR start slot number %u is greater than end slot number %u",
                           (unsigned)first, (unsigned)last);
        return false;
    }
    for (uint64_t slot = first; slot <= last; slot++) {
        if (slots[slot]) {
            reply_error_format(call->reply, "ERR Slot %u specified multiple times", (unsigned)slot);
            return false;
        }
        slots[slot] = true;
    }
    return true;
}

/* `width` is the number of arguments of one range. */
static bool read_ranges(struct command_call *call, uint32_t from, uint32_t width,
                        bool slots[static SLOT_COUNT]) {
    for (uint32_t at = from; at + width <= call->count; at += width) {
        uint64_t first, last;
        if (!read_slot(call, at, &first) || !read_slot(call, at + width - 1, &last) ||
            !add_range(call, first, last, slots))
            return false;
    }
    return true;
}

/* --- CLAIMSLOTS ------------------------------------------------------------------------------- */

static bool read_claim(struct command_call *call, struct claim_request *request) {
    uint32_t at = 2;
    for (; at < call->count; at++) {
        if (command_option(call, at, "first"))
            request->flags |= CLAIM_FIRST;
        else if (command_option(call, at, "force"))
            request->flags |= CLAIM_ANY_BACKUP;
        else if (command_option(call, at, "discard"))
            request->flags |= CLAIM_DISCARD;
        else
            break;
    }
    if (at == call->count) request->flags |= CLAIM_SAME_SLOTS;
    bool is_compatible = !(request->flags & CLAIM_FIRST) || !(request->flags & CLAIM_DISCARD);
    if (is_compatible && at + 1 == call->count && command_option(call, at, "none")) return true;
    if (is_compatible && (call->count - at) % 2 == 0)
        return read_ranges(call, at, 2, request->slots);
    reply_error(call->reply, REPLY_SYNTAX_ERROR);
    return false;
}

static void claim_slots(struct command_call *call) {
    struct claim_request request = {0};
    if (!read_claim(call, &request)) return;
    memcpy(&request.self, call_server(call)->identity.cluster, sizeof(request.self));
    entropy_fill(&request.cluster, sizeof(request.cluster));
    struct buffer argument = {0};
    claim_request_write(&request, &argument);
    substitute(call, "CLAIM", &argument);
}

void cluster_run_claimslots(struct command_call *call) {
    if (call->in_group)
        reply_error(call->reply, "ERR CLUSTER CLAIMSLOTS is not allowed in a transaction");
    else
        claim_slots(call);
}

/* --- ADDSLOTS --------------------------------------------------------------------------------- */

static uint32_t width_of(const struct command_call *call) {
    return command_option(call, 1, "addslots") ? 1 : 2;
}

static void refuse_addition(struct command_call *call) {
    reply_error_format(call->reply, "ERR 'cluster|%s' is not supported: " ADVICE_ON_SLOTS,
                       width_of(call) == 1 ? "addslots" : "addslotsrange");
}

static void open_slots(struct command_call *call) {
    const struct shard_state *state = storages_shards(call->storages);
    bool slots[SLOT_COUNT] = {false};
    if (state == NULL || state->claims.vacant_count == 0) {
        refuse_addition(call);
    } else if (call->in_group) {
        reply_error(call->reply, "ERR CLUSTER ADDSLOTS is not allowed in a transaction");
    } else if (call->count % width_of(call) != 0) {
        reply_error(call->reply,
                    "ERR wrong number of arguments for 'cluster|addslotsrange' command");
    } else if (read_ranges(call, 2, width_of(call), slots)) {
        struct buffer argument = {0};
        slot_mask_put(slots, &argument);
        substitute(call, "OPEN", &argument);
    }
}

static void add_slots(struct command_call *call) {
    if (call->in_group || storages_shards(call->storages) == NULL)
        open_slots(call);
    else
        catch_up_then(call, open_slots);
}

void cluster_run_addslots(struct command_call *call) {
    cluster_setup_note_slots(call);
    add_slots(call);
}

void cluster_run_addslotsrange(struct command_call *call) {
    cluster_setup_note_slot_ranges(call);
    add_slots(call);
}
