/* dump.c: see dump.h. */
#include "src/admin/restore/dump.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/admin/client/connection.h"
#include "src/admin/core/restore_plan.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
#include "src/admin/programs.h"
#include "src/admin/terminal.h"

enum { COPY_BYTES = 64 * 1024 };

static const char aof_advice[] = "start a Redis on the AOF, fetch its data with redis-cli --rdb "
                                 "dump.rdb, and restore that file";

static _Noreturn void fail_to_read(const char *path) {
    fail("check the path and its permissions", "cannot read %s: %s", path, strerror(errno));
}

static bool has_entry(const char *directory, const char *name) {
    return access(formatted("%s/%s", directory, name), F_OK) == 0;
}

const char *dump_newest_backup(const char *directory) {
    const char *newest = NULL;
    for (const char *const *path = file_list(directory, "backup-*T*Z-*"); *path != NULL; path++)
        newest = *path;
    return newest;
}

static const char *find_in_directory(const char *directory) {
    if (has_entry(directory, "appendonlydir") || has_entry(directory, "appendonly.aof"))
        fail(formatted("name its dump.rdb if you mean that. Otherwise %s", aof_advice),
             "%s has an AOF, which may be newer than its dump", directory);
    const char *newest = dump_newest_backup(directory);
    if (newest != NULL)
        fail(formatted("name one. For the newest, run: hamok restore %s", newest),
             "%s is a directory of backups", directory);
    if (has_entry(directory, "dump.rdb")) return formatted("%s/dump.rdb", directory);
    if (has_entry(directory, "shard-0.rdb"))
        fail(formatted("run first: hamok-server --merge-dumps %s/dump.rdb %s/shard-*.rdb",
                       directory, directory),
             "%s has a file for each shard", directory);
    fail("name an RDB file", "%s has no dump.rdb that this user can read", directory);
}

const char *dump_find(const char *argument) {
    if (strcmp(argument, "-") == 0 && isatty(STDIN_FILENO))
        misuse("pipe an RDB file into the command", "standard input is a terminal");
    if (strcmp(argument, "-") == 0) return NULL;
    struct stat status;
    if (stat(argument, &status) != 0) fail_to_read(argument);
    if (S_ISDIR(status.st_mode)) return find_in_directory(argument);
    return S_ISREG(status.st_mode) ? argument : NULL;
}

void dump_spool(const char *argument, int fd, const char *path) {
    FILE *input = strcmp(argument, "-") == 0 ? stdin : fopen(argument, "re");
    if (input == NULL) fail_to_read(argument);
    FILE *output = fdopen(fd, "w");
    char data[COPY_BYTES];
    bool is_written = output != NULL;
    while (is_written && !feof(input) && !ferror(input)) {
        size_t size = fread(data, 1, sizeof(data), input);
        is_written = fwrite(data, 1, size, output) == size;
    }
    if (ferror(input)) fail_to_read(argument);
    if (!is_written || fflush(output) != 0 || fsync(fd) != 0)
        fail("free space there, or choose another place with --safety-dir", "cannot write %s: %s",
             path, strerror(errno));
    if (ftell(output) == 0) fail("check the command before the pipe", "the input is empty");
    fclose(output);
    fclose(input);
}

void dump_check_kind(const char *path) {
    char head[8];
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, head, sizeof(head));
    if (size < 0) fail_to_read(path);
    close(fd);
    enum file_kind kind = restore_file_kind(path, bytes_of(head, (size_t)size));
    if (kind == FILE_AOF) fail(aof_advice, "this is an AOF or a part of one, and not an RDB file");
    if (kind == FILE_COMPRESSED)
        fail("unpack it, as in: zcat FILE | hamok restore -", "the file is compressed");
}

const char *dump_check(const char *path, struct dump_rules rules, bool (*keep_alive)(void)) {
    struct buffer output = {0};
    int status = program_run_while(WORDS(program_sibling("hamok-server"), "--check-dump", path,
                                         "--rdb-version-check", rules.version_check, "--lua-memory",
                                         rules.lua_memory, "--memory-limit", rules.memory_limit),
                                   &output, keep_alive);
    const char *facts = status == 0 ? formatted("%.*s", SPAN(output)) : NULL;
    buffer_clear(&output);
    return facts;
}

static void list_left_out(struct bytes facts, const char *kind, const char *present) {
    struct buffer names = {0};
    for (struct bytes line; text_split(&facts, '\n', &line);)
        if (text_skip(&line, kind) && text_skip(&line, ": ") &&
            strstr(present, formatted("\n%s: %.*s\n", kind, SPAN(line))) == NULL)
            buffer_append_format(&names, "%s%.*s", names.size > 0 ? ", " : "", SPAN(line));
    if (names.size > 0) progress("These %ss of the file are not restored: %.*s", kind, SPAN(names));
    buffer_clear(&names);
}

void dump_describe(const char *path, struct bytes facts, const char *present) {
    progress("%s has %.*s keys, %.*s function libraries and %.*s search indexes.", path,
             SPAN(text_field(facts, "keys")), SPAN(text_field(facts, "functions")),
             SPAN(text_field(facts, "indexes")));
    int64_t expired = text_number(text_field(facts, "expired_keys"));
    if (expired > 0) progress("%lld more keys have expired.", (long long)expired);
    progress("The cluster keeps its own users, settings and feeds.");
    list_left_out(facts, "user", present);
    list_left_out(facts, "feed", present);
}
