/* substitute.c: logs the command that a node-local command names in its place (call->instead).
 *
 * Node-local commands may run on a provisional login, but nothing may enter the log on one. Every
 * substitute goes through this file, so that none misses that check. */
#include "src/replica/session/provisional_login.h"
#include "src/replica/session/slot_checks.h"

static struct verdict check_login(struct replica *replica, struct session *session,
                                  const struct request *request) {
    /* Such an EXEC was admitted only with a final login: provisional_login_verdict(). */
    if (request->in_group) return verdict_run();
    if (login_is_provisional(replica, session)) return provisional_login_await(replica, session);
    /* A provisional login may have been revoked while the command waited. */
    if (!session->authenticated && replica->config.admit != NULL)
        return replica->config.admit(session, request->command);
    return verdict_run();
}

struct verdict session_log_substitute(struct replica *replica, struct session *session,
                                      const struct request *request,
                                      const struct command_call *call) {
    CHECK(!replica->config.is_witness); /* witness_checks.h */
    struct request substitute = *request;
    substitute.command = call->instead;
    substitute.args = call->instead_args;
    substitute.count = call->instead_count;
    substitute.is_substitute = true;
    struct verdict verdict = check_login(replica, session, request);
    if (verdict.kind == VERDICT_RUN) verdict = check_catalog_change(replica, session, &substitute);
    if (verdict.kind == VERDICT_REFUSE) reply_error(call->reply, verdict.text);
    if (verdict.kind != VERDICT_RUN) return verdict;
    if (request->in_group)
        multi_append_record(replica, session, &substitute, session->user);
    else
        session_write(replica, session, &substitute);
    return verdict;
}
