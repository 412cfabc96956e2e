/* module_checks.h: makes the commands of a module that is off unknown (`enabled-modules`). */
#pragma once

#include "src/replica/session/node_checks.h"

/* For a command with a module. It is refused only if this node's state is current. */
struct verdict check_module(struct replica *replica, struct session *session,
                            const struct command *command);

static inline struct verdict check_module_and_level(struct replica *replica,
                                                    struct session *session,
                                                    const struct request *request) {
    const struct command *command = request->command;
    if (LIKELY((command->module | command->level) == 0)) return verdict_run();
    struct verdict verdict =
        command->module == 0 ? verdict_run() : check_module(replica, session, command);
    return verdict.kind == VERDICT_RUN ? check_feature_level(replica, session, request) : verdict;
}

/* An unknown command gets no other error. Returns the verdict that replaces this refusal. */
struct verdict prefer_unknown_command(struct replica *replica, struct session *session,
                                      const struct command *command, struct verdict refusal);
