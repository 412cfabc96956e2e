/* hamok_backup.c: see hamok_backup.h. Jobs depend on its arguments, variables, output and exit
 * statuses, so they differ from those of `hamok backup`. */
#include "src/admin/backup/hamok_backup.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/printable.h"
#include "src/admin/backup/backup.h"
#include "src/admin/client/redis_cli.h"
#include "src/admin/terminal.h"

static const char help[] =
    "hamok-backup: fetches a consistent backup of a single node, a cluster, or all shards.\n\n"
    "usage: hamok-backup [--keep N] [--merge] HOST:PORT DIRECTORY\n"
    "  HOST:PORT  any data node\n"
    "  DIRECTORY  gets a subdirectory backup-TIME-ID with dump.rdb. In cluster mode it has one\n"
    "             file of each shard instead, all from one moment, and manifest.txt.\n"
    "  --keep N   afterwards, delete all but this cluster's newest N backups in DIRECTORY.\n"
    "             A failure deletes none.\n"
    "  --merge    write dump.rdb in cluster mode too, with the keys of all shards. This needs\n"
    "             hamok-server, or the program that HAMOK_SERVER names.\n\n"
    "This is another name of \"hamok backup\". It takes its connection options from REDIS_CLI,\n"
    "such as \"redis-cli --tls --cacert ca.crt --user backup\", but does not run that command.\n"
    "Like redis-cli, it checks no host name. The password is taken from REDISCLI_AUTH.\n"
    "The user needs the rules +cluster|backup and +acl|list, and without cluster mode +sync and\n"
    "+replconf.\n";

static int usage(void) {
    fputs(help, stderr);
    return 2;
}

static int complain(const char *error, const char *advice) {
    struct buffer line = {};
    printable_append(&line, bytes_of_text(error));
    fflush(stdout);
    fprintf(stderr, "backup: %.*s%s\n", SPAN(line), advice);
    buffer_clear(&line);
    return 1;
}

static bool is_program(const char *name) {
    if (strchr(name, '/') != NULL) return access(name, X_OK) == 0;
    struct bytes path = bytes_of_text(getenv("PATH") ?: "/usr/bin:/bin"), folder;
    while (text_split(&path, ':', &folder))
        if (is_program(formatted("%.*s/%s", SPAN(folder), name))) return true;
    return false;
}

static const char *advice_for(const struct backup_result *result) {
    const char *advice = redis_cli_advice(result->failure, result->error);
    return advice == NULL ? "" : formatted(". %s", advice);
}

static int run(struct backup_request *request, int64_t keep) {
    backup_prepare_process();
    request->target = redis_cli_target(&request->node);
    if (request->target == NULL)
        return complain("REDIS_CLI must be redis-cli or valkey-cli with connection options, "
                        "because hamok-backup now connects by itself",
                        ". Run it where it can reach the nodes, or use: hamok backup DIRECTORY");
    if (request->merges && !is_program(backup_merger()))
        return complain(backup_merger(), " is missing: install it, or set HAMOK_SERVER");
    request->node = request->target->seeds[0];
    struct backup_result result = backup_run(request, keep);
    if (result.path != NULL) progress("Wrote %s", result.path);
    return result.error == NULL ? 0 : complain(result.error, advice_for(&result));
}

int hamok_backup_main(char **words) {
    struct backup_request request = {.fails_over = true};
    int64_t keep = 0;
    for (; *words != NULL && **words == '-'; words++) {
        if (strcmp(*words, "-h") == 0 || strcmp(*words, "--help") == 0) {
            fputs(help, stdout);
            return 0;
        }
        if (strcmp(*words, "--merge") == 0)
            request.merges = true;
        else if (strcmp(*words, "--keep") != 0 || *++words == NULL ||
                 (keep = text_number(bytes_of_text(*words))) < 1)
            return usage();
    }
    if (words[0] == NULL || words[1] == NULL || words[2] != NULL || words[1][0] == '\0' ||
        !backup_parse_node(&request.node, bytes_of_text(words[0])))
        return usage();
    request.directory = words[1];
    return run(&request, keep);
}
