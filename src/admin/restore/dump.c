/* dump.c: see dump.h. */
#include "src/admin/restore/dump.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "src/admin/backup/directory.h"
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
    for (const char *const *path = directory_list(directory, false); *path != NULL; path++)
        newest = *path;
    return newest;
}

const char *const *dump_files(const char *path) {
    static const char *single[2];
    const char *const *files = file_list(path, "shard-*.rdb");
    single[0] = path;
    return *files != NULL ? files : single;
}

static const char *find_in_directory(const char *directory) {
    if (has_entry(directory, "appendonlydir") || has_entry(directory, "appendonly.aof"))
        fail(formatted("name its dump.rdb if you mean that. Otherwise %s", aof_advice),
             "%s has an AOF, which may be newer than its dump", directory);
    const char *newest = dump_newest_backup(directory);
    if (newest != NULL)
        fail(formatted("name one. For the newest, run: %s", HAMOK("restore", newest)),
             "%s is a directory of backups", directory);
    bool has_shards = *dump_files(directory) != directory;
    if (has_shards && has_entry(directory, "dump.rdb") && !has_entry(directory, "manifest.txt"))
        fail("name the dump.rdb, or move it elsewhere",
             "%s has both a dump.rdb and files of shards", directory);
    if (has_entry(directory, "dump.rdb")) return formatted("%s/dump.rdb", directory);
    if (has_shards) return directory;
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

/* --- The open file ---------------------------------------------------------------------------- */

static void check_kind(const char *path, struct bytes head) {
    enum file_kind kind = restore_file_kind(path, head);
    if (kind == FILE_AOF) fail(aof_advice, "this is an AOF or a part of one, and not an RDB file");
    if (kind == FILE_COMPRESSED)
        fail(formatted("unpack it, as in: zcat FILE | %s", HAMOK("restore", "-")),
             "the file is compressed");
}

/* A file that has shrunk gives fewer bytes. */
static bool read_piece(struct dump *dump, size_t index, struct bytes *piece) {
    static char data[DUMP_PIECE_BYTES];
    int64_t offset = (int64_t)index * DUMP_PIECE_BYTES, rest = dump->size - offset;
    ssize_t size =
        pread(dump->fd, data, rest < DUMP_PIECE_BYTES ? (size_t)rest : sizeof(data), offset);
    if (size < 0) dump->error = formatted("cannot read %s: %s", dump->path, strerror(errno));
    *piece = bytes_of(data, size < 0 ? 0 : (size_t)size);
    return size >= 0;
}

struct dump dump_of(const char *path, int fd) {
    struct dump dump = {.path = path, .fd = fd, .size = lseek(fd, 0, SEEK_END)};
    if (dump.size < 0 || lseek(fd, 0, SEEK_SET) < 0) fail_to_read(path);
    for (size_t i = 0; i < dump_piece_count(&dump); i++) {
        struct bytes piece;
        if (!read_piece(&dump, i, &piece)) fail("check its disk", "%s", dump.error);
        if (i == 0) check_kind(path, piece);
        buffer_append_u64(&dump.hashes, hash_bytes(piece, 0));
    }
    return dump;
}

/* The description is read by name, so it is that of the open file only if the name still is. */
struct dump dump_open(const char *path, struct backup_description *description) {
    for (int attempt = 0; attempt < 2; attempt++) {
        struct stat opened, named;
        int fd = open(path, O_RDONLY); /* dump_check() passes it on. */
        if (fd < 0 || fstat(fd, &opened) != 0) fail_to_read(path);
        *description = backup_describe(path);
        if (stat(path, &named) == 0 && named.st_ino == opened.st_ino &&
            memcmp(&named.st_mtim, &opened.st_mtim, sizeof(named.st_mtim)) == 0)
            return dump_of(path, fd);
        close(fd);
    }
    fail("wait until it is complete, and repeat the command", "%s is being written", path);
}

void dump_close(struct dump *dump) {
    close(dump->fd);
    buffer_clear(&dump->hashes);
}

size_t dump_piece_count(const struct dump *dump) {
    return (size_t)((dump->size + DUMP_PIECE_BYTES - 1) / DUMP_PIECE_BYTES);
}

bool dump_read(struct dump *dump, size_t index, struct bytes *piece) {
    if (!read_piece(dump, index, piece)) return false;
    if (hash_bytes(*piece, 0) == load_u64(dump->hashes.data + index * sizeof(uint64_t)))
        return true;
    dump->error = formatted("%s has changed since it was checked", dump->path);
    return false;
}

bool dump_is_unchanged(struct dump *dump) {
    struct bytes piece;
    for (size_t i = 0; i < dump_piece_count(dump); i++)
        if (!dump_read(dump, i, &piece)) return false;
    return true;
}

const char *dump_check(const char *path, int fd, struct dump_rules rules,
                       bool (*keep_alive)(void)) {
    struct buffer output = {0};
    int status = program_run_while(WORDS(program_sibling("hamok-server"), "--check-dump", path,
                                         "--rdb-version-check", rules.version_check, "--lua-memory",
                                         rules.lua_memory, "--memory-limit", rules.memory_limit,
                                         fd < 0 ? NULL : "--fd", formatted("%d", fd)),
                                   &output, keep_alive);
    const char *facts = status == 0 ? formatted("%.*s", SPAN(output)) : NULL;
    buffer_clear(&output);
    return facts;
}
