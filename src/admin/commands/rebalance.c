/* rebalance.c: `hamok rebalance`. */
#include "src/admin/balance/balance.h"
#include "src/admin/commands.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static const struct option_row options[] = {
    {"--by", "bytes|slots", "what to make equal; by default bytes"},
    {"--dry-run", NULL, "show what each shard would end with, and move nothing"},
    {"--cancel", NULL, "end the rebalance or drain that is in progress"},
    {"--no-wait", NULL, "return once it has begun"},
    {0},
};

static bool has(const struct invocation *invocation, const char *option) {
    return invocation_option(invocation, option) != NULL;
}

static bool is_by_slots(const struct invocation *invocation) {
    struct bytes by = bytes_of_text(invocation_option(invocation, "--by") ?: "bytes");
    if (bytes_equal_ignoring_case(by, BYTES("bytes"))) return false;
    if (bytes_equal_ignoring_case(by, BYTES("slots"))) return true;
    misuse("write it like: --by slots", "--by takes bytes or slots");
}

static int run(const struct invocation *invocation) {
    struct balance_goal goal = {.is_by_slots = is_by_slots(invocation)};
    for (const struct option_row *row = options; row->name != NULL; row++)
        if (has(invocation, "--cancel") && has(invocation, row->name) &&
            strcmp(row->name, "--cancel") != 0)
            misuse("give only one of them", "--cancel does not go with %s", row->name);
    const struct target *target = target_open(invocation);
    static struct view view; /* reachable for a leak checker */
    view = survey(target);
    if (view_data_node(&view) == NULL || view_data_node(&view)->answer == NULL) survey_fail(&view);
    if (view.standing != STANDING_MEMBER) survey_fail(&view);
    if (view.shard_count == 1) {
        if (!view_data_node(&view)->serves) survey_fail(&view);
        progress("There is only one shard, so there is nothing to balance");
    } else if (has(invocation, "--cancel")) {
        progress(balance_cancel(target, &view) ? "Cancelled. The slots that have moved stay moved"
                                               : "No rebalance or drain is in progress");
    } else if (has(invocation, "--dry-run")) {
        balance_show_plan(target, &view, &goal);
    } else if (has(invocation, "--no-wait")) {
        balance_start(target, &view, &goal);
        progress("The rebalance has begun. For its progress, run: %s", HAMOK("status"));
    } else {
        progress("Rebalancing %zu shards. It goes on if you interrupt this command",
                 view.shard_count);
        const char *reason = balance_run(target, &view, &goal);
        if (reason != NULL)
            progress("The shards are as even as they can be: %s", reason);
        else
            progress("The shards are balanced");
    }
    return 0;
}

const struct command rebalance_command = {
    .name = "rebalance",
    .summary = "move slots until the shards are equally large",
    .details =
        "Moves slots until all shards have the same number of bytes, within 5 %, and shows the\n"
        "progress. Nearly empty shards get equal numbers of slots. Moving evicts no keys. The\n"
        "servers do the work, so it goes on if this command or a node ends. Repeat the command to\n"
        "wait for it again.\n",
    .options = options,
    .run = run,
};
