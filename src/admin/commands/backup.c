/* backup.c: `hamok backup`. */
#include "src/admin/backup/backup.h"
#include "src/admin/client/request.h"
#include "src/admin/commands.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

static int run(const struct invocation *invocation) {
    const char *keep = invocation_option(invocation, "--keep");
    if (keep != NULL && text_number(bytes_of_text(keep)) < 1)
        misuse("write it like: --keep 7", "--keep needs a number from 1 on");
    if (invocation->arguments[0][0] == '\0')
        misuse("name the directory for the backups", "DIR is empty");
    backup_prepare_process();
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    /* A named node needs no survey, which would leave a backup user's denial in ACL LOG. */
    bool is_named = target->is_chosen || target->socket != NULL;
    static struct buffer others; /* reachable for a leak checker */
    struct address node =
        is_named ? target->seeds[0] : survey_data_node(target, SURVEY_SERVING, &others);
    struct backup_request request = {.target = target,
                                     .node = node,
                                     .directory = invocation->arguments[0],
                                     .merges = invocation_option(invocation, "--merge") != NULL,
                                     .fails_over = true,
                                     .others = buffer_bytes(&others)};
    progress("Fetching a backup through %s",
             remote_name(&(struct remote){target_endpoint(target, &request.node)}));
    struct backup_result result =
        backup_run(&request, keep == NULL ? 0 : text_number(bytes_of_text(keep)));
    if (result.path != NULL && result.description.keys >= 0)
        progress("The backup has %lld keys in %.1f MB", (long long)result.description.keys,
                 (double)result.size / 1e6);
    if (result.path != NULL) progress("Wrote %s", result.path);
    if (result.error != NULL) fail(result.next, "%s", result.error);
    return 0;
}

static const struct option_row options[] = {
    {"--keep", "N", "afterwards, delete all but this cluster's newest N backups in DIR"},
    {"--merge", NULL, "in cluster mode, also write one dump.rdb with the keys of all shards"},
    {0},
};

const struct command backup_command = {
    .name = "backup",
    .arguments = "DIR",
    .summary = "fetch a consistent backup of all shards",
    .details =
        "Writes a new subdirectory of DIR with dump.rdb, or in cluster mode with a file of each\n"
        "shard. If a node fails, it starts again with another. A failure deletes no backup.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
