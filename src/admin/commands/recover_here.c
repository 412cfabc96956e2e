/* recover_here.c: `hamok recover here`, which `hamok recover` prints for a survivor's machine. */
#include <unistd.h>

#include "base/config/config_edit.h"
#include "src/admin/commands.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/setup.h"
#include "src/admin/terminal.h"

static void run_systemctl(const char *action) {
    /* A start would wait until the node serves, which an unrecovered one never does. */
    const char *no_block = strcmp(action, "start") == 0 ? "--no-block" : NULL;
    if (program_run(WORDS("systemctl", action, "hamok-server", no_block), NULL) != 0)
        fail("remove the cause, and repeat the command", "systemctl %s has failed", action);
}

/* A cluster needs a data node. A witness's own users must not replace those of the cluster. */
static void convert_witness(void) {
    struct buffer role = {0}, without_users = {0}, text = {0};
    struct bytes old = setup_read_lines("/etc", "hamok"); /* PACKAGE_CONFIG */
    if (config_lookup(old, "raft-role", &role) &&
        bytes_equal_ignoring_case(buffer_bytes(&role), BYTES("witness"))) {
        file_replace(PACKAGE_CONFIG ".witness", old);
        config_drop(old, "user admin", &without_users);
        config_replace(buffer_bytes(&without_users), "raft-role", "data", &text);
        file_replace(PACKAGE_CONFIG, buffer_bytes(&text));
        progress("The witness is a data node now. Its old file is " PACKAGE_CONFIG ".witness");
    }
    buffer_clear(&role);
    buffer_clear(&without_users);
    buffer_clear(&text);
}

static int run(const struct invocation *invocation) {
    const char *const *words = invocation->arguments;
    if (geteuid() != 0 || access(PACKAGE_CONFIG, R_OK) != 0 ||
        access(formatted("%s/lock", words[0]), F_OK) != 0)
        fail("run it as root, on the machine that hamok recover has named",
             "the package's service has no accessible node in %s", words[0]);
    progress("Stopping the node");
    run_systemctl("stop");
    int status = program_run(WORDS(program_sibling("hamok-server"), "--dir", words[0], "--recover",
                                   "--supersede", words[1], "--confirm", words[2]),
                             NULL);
    if (status == 0) convert_witness();
    progress("Starting the node");
    run_systemctl("start");
    if (status != 0)
        fail(status > 128 ? "give the machine as much memory as a data node, and repeat the command"
                          : "remove that cause, and repeat hamok recover",
             "the recovery has failed, and the node was started again");
    progress("hamok recover finishes the recovery. If it is not waiting, repeat it.");
    return 0;
}

const struct command recover_here_command = {
    .name = "recover here",
    .arguments = "DIR ID INDEX",
    .summary = "the step of hamok recover on the survivor's machine",
    .details =
        "Stops the package's service, turns its directory into a cluster of one node, and starts\n"
        "it. hamok recover prints the arguments. Nothing changes unless the directory belongs to\n"
        "the cluster ID, and its Raft log still ends at INDEX.\n",
    .arguments_min = 3,
    .arguments_max = 3,
    .run = run,
};
