/* startup_proposals.c: see startup_proposals.h. */
#include "src/server/control/startup_proposals.h"

#include "src/server/acl/initial_users.h"
#include "src/server/acl/log_arguments.h"
#include "src/server/control/cluster_settings.h"
#include "src/server/control/initial_claim.h"
#include "src/server/control/more_databases.h"
#include "src/server/replication/initial_source.h"
#include "src/server/state/submission.h"

/* Proposals that become due in the same iteration enter the log in this order. */
static const struct startup_proposal *const rows[] = {
    &cluster_settings_proposal, &initial_users_proposal, &initial_source_proposal,
    &more_databases_proposal,   &initial_claim_proposal,
};
_Static_assert(COUNT_OF(rows) == STARTUP_PROPOSALS, "each row has an attempt in struct server");

static void end_attempt(void *context, struct bytes reply) {
    struct proposal_attempt *attempt = context;
    const struct startup_proposal *row =
        rows[attempt - attempt->server->startup_proposals.attempts];
    attempt->submission = NULL;
    if (row->done != NULL) row->done(attempt->server, reply);
}

static void tend(struct server *server, const struct startup_proposal *row,
                 struct proposal_attempt *attempt) {
    enum proposal_need need = row->tend(server);
    if (need == PROPOSAL_URGENT) attempt->retry_us = 0;
    if (need == PROPOSAL_NOT_NOW || attempt->submission != NULL || clock_us() < attempt->retry_us)
        return;
    struct log_arguments arguments = {0};
    if (row->prepare(server, &arguments)) {
        log_arguments_end(&arguments);
        attempt->server = server;
        attempt->retry_us = clock_us() + row->retry_us;
        attempt->submission =
            server_submit(server, arguments.args, arguments.count, end_attempt, attempt);
    }
    log_arguments_clear(&arguments);
}

void startup_proposals_tend(struct server *server) {
    bool may_hold = !server->has_served;
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        if (!rows[i]->is_open(server)) continue;
        tend(server, rows[i], &server->startup_proposals.attempts[i]);
        may_hold |= rows[i]->holds != NULL;
    }
    server->startup_proposals.hold_nothing = !may_hold;
}

bool startup_proposals_close_gate(struct server *server) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i]->closes_gate != NULL && rows[i]->is_open(server) &&
            rows[i]->closes_gate(server))
            return true;
    return false;
}

bool startup_proposals_hold(const struct server *server, const struct command *command) {
    for (size_t i = 0; i < COUNT_OF(rows); i++)
        if (rows[i]->holds != NULL && rows[i]->is_open(server) && rows[i]->holds(server, command))
            return true;
    return false;
}
