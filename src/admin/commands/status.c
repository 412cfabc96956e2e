/* status.c: `hamok status`. */
#include <stdio.h>

#include "base/printable.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/core/report.h"
#include "src/admin/core/wait.h"
#include "src/admin/setup.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

enum { DEFAULT_TIMEOUT_SECONDS = 600 };

struct status {
    struct view view;
    struct verdict verdict;
};

static void clear(struct status *status) {
    verdict_clear(&status->verdict);
    view_clear(&status->view);
}

static void look(struct status *status, const struct target *target) {
    clear(status);
    status->view = survey_for_status(target);
    if (target->setup != NULL) setup_find_outdated(target->setup, &status->view);
    status->verdict = verdict_of(&status->view, terminal_options());
}

/* On standard error, because standard output may be JSON. */
static void print_wait(const char *words, const char *awaited) {
    struct buffer line = {0};
    printable_append(&line, bytes_of_text(awaited));
    fprintf(stderr, "%s for %.*s\n", words, SPAN(line));
    buffer_clear(&line);
}

/* Returns whether all members serve and have caught up. */
static bool await_members(struct status *status, const struct target *target, int64_t seconds) {
    int64_t deadline_ms = connection_now_ms() + seconds * 1000;
    struct wait wait = {0};
    char shown[FINDING_SIZE] = "";
    bool is_over;
    while (!(is_over = wait_look(&wait, &status->view, &status->verdict, connection_now_ms())) &&
           !wait_is_hopeless(&status->view)) {
        /* The time limit does not cut a confirmation short. */
        bool is_blocked = wait.awaited[0] != '\0';
        if (is_blocked && strcmp(shown, wait.awaited) != 0)
            print_wait("Waiting", strcpy(shown, wait.awaited));
        if (!request_pause(is_blocked ? deadline_ms : INT64_MAX)) {
            print_wait("hamok: gave up waiting", wait.awaited);
            break;
        }
        look(status, target);
    }
    wait_clear(&wait);
    return is_over;
}

/* The time limit of --wait, or -1 without that option. */
static int64_t read_wait(const struct invocation *invocation) {
    const char *wait = invocation_option(invocation, "--wait");
    const char *timeout = invocation_option(invocation, "--timeout");
    const char *example = "write it like: --wait healthy --timeout 60";
    if (wait == NULL && timeout != NULL) misuse(example, "--timeout needs --wait");
    if (wait == NULL) return -1;
    if (strcmp(wait, "healthy") != 0) misuse(example, "--wait takes only the word healthy");
    int64_t seconds =
        timeout == NULL ? DEFAULT_TIMEOUT_SECONDS : text_number(bytes_of_text(timeout));
    if (seconds < 0 || seconds > INT32_MAX) misuse(example, "--timeout needs a number of seconds");
    return seconds;
}

static int run(const struct invocation *invocation) {
    int64_t wait_seconds = read_wait(invocation);
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    static struct status status; /* reachable for a leak checker */
    look(&status, target);
    bool is_ready = wait_seconds >= 0 && await_members(&status, target, wait_seconds);
    struct buffer out = {0};
    bool is_json = invocation_option(invocation, "--json") != NULL;
    (is_json ? report_json : report_text)(&status.view, &status.verdict, &out);
    fwrite(out.data, 1, out.size, stdout);
    buffer_clear(&out);
    int exit_status = status.verdict.exit_status;
    clear(&status);
    return wait_seconds < 0 || exit_status == 2 ? exit_status : !is_ready;
}

static const struct option_row options[] = {
    {"--json", NULL, "print one JSON object"},
    {"--wait", "healthy", "first wait until all members serve and have caught up"},
    {"--timeout", "SECONDS", "give up waiting after this long (default: 600)"},
    {0},
};

const struct command status_command = {
    .name = "status",
    .summary = "show the cluster's health, and what to do next",
    .details =
        "Asks every member of every shard. The exit status is 0 if the cluster is healthy,\n"
        "1 if it is degraded, and 2 if it does not serve, refuses writes, is split in two, or\n"
        "cannot be asked. With --wait, 1 means only that the time ran out: other warnings\n"
        "neither delay it nor change the exit status.\n",
    .options = options,
    .run = run,
};
