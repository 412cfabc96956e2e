/* backup_verify.c: `hamok backup verify`. Each check returns NULL, or what is wrong. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/admin/backup/backup.h"
#include "src/admin/commands.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/terminal.h"

static bool has_entry(const char *path, const char *pattern) {
    return *file_list(path, pattern) != NULL;
}

static const char *check_file(const char *path, struct backup_contents *contents) {
    struct dump_scan scan = directory_scan(path, true);
    const char *problem = backup_contents_add(contents, &scan, NULL);
    return problem == NULL ? NULL : formatted("%s %s", path, problem);
}

/* Only the server can read which slots a shard's file has. */
static const char *check_dump(const char *path, struct backup_contents *contents) {
    const char *problem = check_file(path, contents);
    if (problem != NULL || !contents->first.is_shard) return problem;
    struct buffer facts = {};
    if (program_run(WORDS(backup_merger(), "--check-dump", path), &facts) != 0)
        problem = formatted("%s is from a shard, and its slots cannot be checked", path);
    else if (!text_is(text_field(buffer_bytes(&facts), "one_shard"), "no"))
        problem = formatted("%s has only the slots of one shard", path);
    buffer_clear(&facts);
    return problem;
}

static const char *check_shards(const char *path, struct backup_contents *contents) {
    const char *manifest = formatted("%s/manifest.txt", path);
    if (access(manifest, R_OK) != 0)
        return formatted("%s cannot be read: %s", manifest, strerror(errno));
    size_t count;
    const char *problem = backup_check_manifest(file_read(manifest), &count);
    if (problem != NULL) return formatted("%s %s", manifest, problem);
    for (size_t i = 0; i < count && problem == NULL; i++)
        problem = check_file(formatted("%s/shard-%zu.rdb", path, i), contents);
    if (problem != NULL || !has_entry(path, "dump.rdb")) return problem;
    struct backup_contents merged = {};
    problem = check_dump(formatted("%s/dump.rdb", path), &merged);
    backup_contents_clear(&merged);
    return problem;
}

static const char *check_backup(const char *path, struct backup_contents *contents) {
    struct stat status;
    if (stat(path, &status) != 0 || !S_ISDIR(status.st_mode)) return check_dump(path, contents);
    const char *problem = has_entry(path, "manifest.txt") || has_entry(path, "shard-*.rdb")
                              ? check_shards(path, contents)
                              : check_dump(formatted("%s/dump.rdb", path), contents);
    struct backup_description recorded;
    if (problem == NULL && directory_read_description(path, &recorded) &&
        (!bytes_equal(recorded.ids, buffer_bytes(&contents->ids)) ||
         recorded.keys != contents->keys))
        return formatted("the files in %s are not those that the backup has written", path);
    return problem;
}

static const char *verify(const char *path) {
    struct backup_contents contents = {};
    const char *problem = check_backup(path, &contents);
    if (problem == NULL)
        progress("%s is intact: %s%.1f MB%s", path,
                 contents.keys < 0 ? "" : formatted("%lld keys in ", (long long)contents.keys),
                 (double)contents.size / 1e6,
                 contents.first.has_state ? "" : ", without users and settings");
    backup_contents_clear(&contents);
    return problem;
}

static int run(const struct invocation *invocation) {
    static const char next[] = "use another backup, and take a new one";
    if (invocation->count == 0)
        misuse("name the backup. To take one into a directory called verify, write ./verify",
               "backup verify needs PATH");
    const char *path = invocation->arguments[0];
    if (path[0] == '\0') misuse("name a backup", "PATH is empty");
    if (access(path, R_OK) != 0)
        fail("check the path and its permissions", "cannot read %s: %s", path, strerror(errno));
    bool is_backup = has_entry(path, "dump.rdb") || has_entry(path, "shard-*.rdb");
    const char *const *paths = directory_list(path, !is_backup);
    if (*paths == NULL) {
        const char *problem = verify(path);
        if (problem != NULL) fail(next, "%s", problem);
    }
    size_t count = 0, bad_count = 0;
    for (; paths[count] != NULL; count++) {
        const char *problem = verify(paths[count]);
        if (problem != NULL) progress("%s", problem);
        bad_count += problem != NULL;
    }
    if (bad_count > 0) fail(next, "%zu of %zu backups are not intact", bad_count, count);
    return 0;
}

const struct command backup_verify_command = {
    .name = "backup verify",
    .arguments = "PATH",
    .summary = "check that a backup is complete and intact",
    .details =
        "Checks each file's checksum, and that the files cover all slots and are from one moment.\n"
        "Otherwise it exits with 1. PATH is a backup, an RDB file, or a directory of those.\n",
    .arguments_max = 1,
    .run = run,
};
