/* status.c: `hamok status`. */
#include <stdio.h>

#include "src/admin/commands.h"
#include "src/admin/core/report.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static int run(const struct invocation *invocation) {
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    struct view view = survey_for_status(target);
    if (target->setup != NULL) setup_find_outdated(target->setup, &view);
    struct verdict verdict = verdict_of(&view);
    struct buffer out = {0};
    bool is_json = invocation_option(invocation, "--json") != NULL;
    (is_json ? report_json : report_text)(&view, &verdict, &out);
    struct bytes text = buffer_bytes(&out);
    if (!is_json) text = bytes_of_text(terminal_advice(text));
    fwrite(text.data, 1, text.size, stdout);
    int status = verdict.exit_status;
    buffer_clear(&out);
    verdict_clear(&verdict);
    view_clear(&view);
    return status;
}

static const struct option_row options[] = {
    {"--json", NULL, "print one JSON object"},
    {0},
};

const struct command status_command = {
    .name = "status",
    .summary = "show the cluster's health, and what to do next",
    .details =
        "Asks every member of every shard. The exit status is 0 if the cluster is healthy,\n"
        "1 if it is degraded, and 2 if it does not serve, refuses writes, or cannot be asked.\n",
    .options = options,
    .run = run,
};
