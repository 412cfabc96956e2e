/* backup.c: `hamok backup` runs hamok-backup, which reaches each node through `hamok cli`. */
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/programs.h"
#include "src/admin/survey.h"
#include "src/admin/terminal.h"

/* In cluster mode, hamok-backup connects to the addresses that the nodes announce. */
static void check_socket(const struct target *target) {
    struct connection *connection = target_connect(target, &target->seeds[0]);
    const redisReply *reply = connection_call(connection, 5000, WORDS("INFO", "cluster"));
    bool is_cluster_mode =
        reply != NULL &&
        text_is(text_field(bytes_of(reply->str, reply->len), "cluster_enabled"), "1");
    connection_close(connection);
    if (is_cluster_mode)
        fail("use --setup or --url", "a backup in cluster mode cannot be made through a socket");
}

static int run(const struct invocation *invocation) {
    const char *keep = invocation_option(invocation, "--keep");
    if (keep != NULL && text_number(bytes_of_text(keep)) < 1)
        misuse("write it like: --keep 7", "--keep needs a number from 1 on");
    if (invocation->arguments[0][0] == '\0')
        misuse("name the directory for the backups", "DIR is empty");
    target_default_to_localhost(invocation);
    const struct target *target = target_open(invocation);
    struct address address = survey_data_node(target, SURVEY_SERVING, NULL);
    if (target->socket != NULL) {
        check_socket(target);
        address = (struct address){.host = "socket"};
    }
    const char *node = formatted("%s", address_text(&address).text);
    const char *words[7] = {program_prepare_backup()}, **at = words + 1;
    if (keep != NULL) {
        *at++ = "--keep";
        *at++ = keep;
    }
    if (invocation_option(invocation, "--merge") != NULL) *at++ = "--merge";
    *at++ = node;
    *at = invocation->arguments[0];
    progress("Fetching a backup through %s", target->socket != NULL ? target->socket : node);
    program_replace(words);
}

static const struct option_row options[] = {
    {"--keep", "N", "afterwards, delete all but the newest N backups in DIR"},
    {"--merge", NULL, "in cluster mode, also write one dump.rdb with the keys of all shards"},
    {0},
};

const struct command backup_command = {
    .name = "backup",
    .arguments = "DIR",
    .summary = "fetch a consistent backup of all shards",
    .details =
        "Writes a new subdirectory of DIR with dump.rdb, or in cluster mode with a file of each\n"
        "shard. It runs hamok-backup on a data node that serves.\n",
    .options = options,
    .arguments_min = 1,
    .arguments_max = 1,
    .run = run,
};
