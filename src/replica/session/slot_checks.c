/* slot_checks.c: see slot_checks.h. */
#include "src/replica/session/slot_checks.h"

#include "base/memory.h"
#include "src/replica/session/exec_conditions.h"
#include "storages/cluster/slot_rules.h"

static enum slot_verdict check(const struct replica *replica, const struct request *request,
                               uint8_t db, struct slot_scope *scope) {
    struct slot_request checked = {request->command, request->args, request->count, db};
    return slot_rules_check(storages_settings(replica->storages), &checked, scope);
}

static void observe_refusal(const struct replica *replica, struct session *session,
                            const struct command *command) {
    const struct replica_observer *observer = replica->config.observer;
    if (session != NULL && observer != NULL) observer->refused(session, command);
}

/* --- transactions ----------------------------------------------------------------------------- */

/* Does not use replica_args(), because a client may be parsed while the apply holds those. */
static enum slot_verdict check_record(const struct replica *replica, const struct command *command,
                                      const struct command_record *record,
                                      struct slot_scope *scope) {
    struct bytes on_stack[ARGS_ON_ROW];
    struct request request = {.command = command, .count = record->count + 1};
    struct bytes *args =
        request.count > ARGS_ON_ROW ? memory_allocate(request.count * sizeof(*args)) : on_stack;
    args[0] = bytes_of_text(command->name);
    command_record_arguments(record, args + 1);
    request.args = args;
    enum slot_verdict verdict = check(replica, &request, record->db, scope);
    if (args != on_stack) memory_release(args);
    return verdict;
}

static bool take_record(struct bytes *rest, struct command_record *record) {
    if (command_record_read(*rest, record) != ERROR_NONE) return false;
    *rest = bytes_slice(*rest, record->size, SIZE_MAX);
    return true;
}

/* The database of each command was checked when it was queued. */
static enum slot_verdict check_queued(const struct replica *replica, const struct session *session,
                                      const struct request *exec) {
    struct slot_scope scope = {0};
    enum slot_verdict verdict = check(replica, exec, exec->db, &scope);
    struct bytes rest = buffer_bytes(&session->multi);
    for (struct command_record record; verdict == SLOT_ALLOWED && take_record(&rest, &record);)
        verdict = check_record(replica, command_by_id(replica->config.registry, record.id), &record,
                               &scope);
    return verdict;
}

bool replica_slots_refuse_group(struct replica *replica, struct session *session,
                                struct bytes records, uint32_t count, struct reply *reply) {
    const struct command_registry *registry = replica->config.registry;
    struct slot_scope scope = {0};
    enum slot_verdict verdict = SLOT_ALLOWED;
    bool subscribes = false;
    struct command_record record;
    for (uint32_t left = count; left > 0 && take_record(&records, &record); left--) {
        /* The apply reports a malformed record when it gets there. */
        if (command_record_validate(&record, registry, left) != ERROR_NONE) break;
        const struct command *command =
            record.id < COMMAND_IDS ? command_by_id(registry, record.id) : NULL;
        subscribes |= command != NULL && (command->flags & COMMAND_SUBSCRIBES) != 0;
        if (verdict != SLOT_ALLOWED) continue;
        if (command != NULL) {
            verdict = check_record(replica, command, &record, &scope);
        } else if (record.id == RECORD_GUARD) {
            struct request exec = exec_of_guard(replica, &record);
            verdict = check(replica, &exec, exec.db, &scope);
        }
    }
    if (verdict == SLOT_ALLOWED) return false;
    reply_error(reply, slot_verdict_text(verdict));
    observe_refusal(replica, session, command_by_id(registry, ID_EXEC));
    /* Its subscriptions were planned when it was parsed. */
    if (subscribes && session != NULL) session_end_subscriber(replica, session);
    return true;
}

/* --- commands --------------------------------------------------------------------------------- */

/* SELECT refuses other databases itself, by the setting that this node has applied. */
static bool selects_other_database(const struct request *request) {
    return (request->command->flags & COMMAND_SELECTS) != 0 &&
           !bytes_equal(request->args[1], BYTES("0"));
}

const char *session_slot_refusal(struct replica *replica, struct session *session,
                                 const struct request *request) {
    const struct command *command = request->command;
    if (command->place == COMMAND_READ && !session->in_multi) return NULL; /* where it runs */
    enum slot_verdict verdict;
    if (command->id == ID_EXEC)
        verdict = session->in_multi ? check_queued(replica, session, request) : SLOT_ALLOWED;
    else
        verdict =
            check(replica, request, session->multi_selects ? session->multi_db : request->db, NULL);
    if (LIKELY(verdict == SLOT_ALLOWED) && !selects_other_database(request)) return NULL;
    /* The mode may have been turned off in an entry that this node has not applied yet. */
    return session_is_outdated(replica, session) ? session_not_yet : slot_verdict_text(verdict);
}

bool replica_slots_refuse(struct replica *replica, struct session *session,
                          const struct request *request, struct reply *reply) {
    enum slot_verdict verdict = check(replica, request, request->db, NULL);
    if (LIKELY(verdict == SLOT_ALLOWED)) return false;
    if (!request->in_group) observe_refusal(replica, session, request->command);
    reply_error(reply, slot_verdict_text(verdict));
    return true;
}
