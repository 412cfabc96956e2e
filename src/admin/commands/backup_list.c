/* backup_list.c: `hamok backup list`. */
#include <errno.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "src/admin/backup/directory.h"
#include "src/admin/commands.h"
#include "src/admin/files.h"
#include "src/admin/terminal.h"

#define ROW "%-36s  %-20s  %10s  %8s  %-8.8s  %.*s"

static int64_t size_of(const char *path) {
    struct stat status;
    if (stat(path, &status) != 0) return 0;
    if (!S_ISDIR(status.st_mode)) return status.st_size;
    int64_t size = 0;
    for (const char *const *file = file_list(path, "*.rdb"); *file != NULL; file++)
        if (stat(*file, &status) == 0) size += status.st_size;
    return size;
}

static void print_row(const char *path) {
    struct backup_description description = backup_describe(path);
    char text[32] = "-";
    struct tm time;
    if (description.time_ms >= 0 && gmtime_r(&(time_t){description.time_ms / 1000}, &time) != NULL)
        strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &time);
    struct bytes address;
    if (!text_split(&description.addresses, ' ', &address)) address = BYTES("-");
    progress(ROW, strrchr(path, '/') + 1, text,
             description.keys < 0 ? "-" : formatted("%lld", (long long)description.keys),
             formatted("%.1f", (double)size_of(path) / 1e6),
             description.ids.size == 0 ? "-" : formatted("%.*s", SPAN(description.ids)),
             SPAN(address));
}

static int run(const struct invocation *invocation) {
    if (invocation->count == 0)
        misuse("name the directory. To take a backup into one that is called list, write ./list",
               "backup list needs DIR");
    const char *directory = invocation->arguments[0];
    if (directory[0] == '\0') misuse("name the directory of the backups", "DIR is empty");
    if (access(formatted("%s/", directory), R_OK | X_OK) != 0)
        fail("check the path and its permissions", "cannot read %s: %s", directory,
             strerror(errno));
    const char *const *paths = directory_list(directory, true);
    if (*paths == NULL)
        progress("%s has no backups", directory);
    else
        progress(ROW, "NAME", "TIME", "KEYS", "MB", "CLUSTER", SPAN(BYTES("ADDRESS")));
    for (; *paths != NULL; paths++)
        print_row(*paths);
    return 0;
}

const struct command backup_list_command = {
    .name = "backup list",
    .arguments = "DIR",
    .summary = "list the backups in a directory",
    .details =
        "Shows the backups and RDB files in DIR, with the cluster of each. The newest backup\n"
        "is last. It contacts no server.\n",
    .arguments_max = 1,
    .run = run,
};
