/* observe.c: reports executed commands to the driver's observer, including those that scripts call.
 */
#include "src/replica/session/session_internal.h"

void replica_observe(const struct replica *replica, struct session *session,
                     struct replica_observed *observed, uint64_t *began_ns) {
    const struct replica_observer *observer = replica->config.observer;
    if (observer == NULL) return;
    uint64_t now_ns = observer->clock_ns();
    observed->took_ns = now_ns - *began_ns;
    *began_ns = now_ns;
    observer->ran(session, observed);
}

static void saw(struct command_witness *witness, const struct command_call *call, uint32_t errors,
                bool was_refused) {
    struct script_observer *own = (struct script_observer *)(void *)witness;
    struct replica_observed observed = {.command = call->command,
                                        .args = call->args,
                                        .count = call->count,
                                        .db = call->db,
                                        .in_script = true,
                                        .is_tentative = own->is_trial,
                                        .errors = errors};
    if (was_refused) {
        replica_note_refused_call(own->replica, own->session, call);
        own->replica->config.observer->refused(own->session, call->command);
        return;
    }
    replica_observe(own->replica, own->session, &observed, &own->began_ns);
}

void replica_observe_script(const struct replica *replica, struct session *session,
                            struct command_call *call, uint64_t name_case, uint64_t began_ns,
                            struct script_observer *observer) {
    if (session == NULL || replica->config.observer == NULL) return;
    *observer = (struct script_observer){{saw}, replica, session, began_ns, call->is_trial};
    call->witness = &observer->witness;
    struct replica_observed observed = {.command = call->command,
                                        .args = call->args,
                                        .name_case = name_case,
                                        .count = call->count,
                                        .db = call->db};
    if (replica->config.observer->begins != NULL)
        replica->config.observer->begins(session, &observed);
}
