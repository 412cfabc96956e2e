/* startup_proposal.h: a part of this node's configuration that has to go through the Raft log after
 * start-up. Its module defines one such row, and control/startup_proposals.c retries it. */
#pragma once

#include "src/server/state/server_state.h"

struct log_arguments;

enum proposal_need {
    PROPOSAL_NOT_NOW,
    PROPOSAL_WANTED,
    PROPOSAL_URGENT, /* wanted, without waiting for the retry interval */
};

struct startup_proposal {
    /* Cheap. While it is false, none of the other functions but `done` is called. */
    bool (*is_open)(const struct server *server);
    /* Called after each event-loop iteration. It may close the proposal. */
    enum proposal_need (*tend)(struct server *server);
    /* Adds the command's arguments. False: there is nothing to propose after all. */
    bool (*prepare)(struct server *server, struct log_arguments *arguments);
    void (*done)(struct server *server, struct bytes reply); /* see submission_done; or NULL */
    uint64_t retry_us;
    /* Whether a new cluster does not serve yet because of it (startup_gate.h); or NULL. */
    bool (*closes_gate)(struct server *server);
    /* Whether this command waits for it even when the gate is open; or NULL. */
    bool (*holds)(const struct server *server, const struct command *command);
};
