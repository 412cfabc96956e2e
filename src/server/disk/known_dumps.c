/* known_dumps.c: see known_dumps.h. A file that can't be read, or is of another version, names
 * nothing: then a dump too many is kept. */
#include "src/server/disk/known_dumps.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/memory.h"
#include "src/replica/state/snapshot.h"
#include "src/server/os/durable_file.h"
#include "storages/core/rdb/rdb_format.h"

enum { CHECK_SIZE = 8, FILE_SIZE_MAX = 1024, KEPT_MAX = 10000 };
enum { DRAIN_S = 2 }; /* After a crash, a backup job still writes what its socket has received. */

static const char file_name[] = "known-dumps", new_file_name[] = "known-dumps.new";
static const char title[] = "hamok known-dumps 1\n";

/* ROW_PRESENT is whatever had the name after the last start or save. */
enum row { ROW_OWN, ROW_OWN_BEFORE, ROW_TAKEN, ROW_PRESENT, ROW_COUNT };
static const char *const row_names[ROW_COUNT] = {"own", "own-before", "taken", "present"};

struct rows {
    struct known_dump at[ROW_COUNT]; /* size 0: there is none */
    uint64_t place;                  /* find_place() at the last start; 0 before 0.25 */
    uint64_t saved_index;            /* of the last save under that name */
};

/* --- the file ------------------------------------------------------------------------------------
 */

static void take_row(struct rows *rows, const char *line) {
    char name[16];
    struct known_dump dump;
    if (sscanf(line, "place %" SCNx64 " %" SCNu64, &rows->place, &rows->saved_index) == 2) return;
    if (sscanf(line, "%15s %" SCNu64 " %" SCNx64 " %" SCNd64 " %" SCNd64, name, &dump.size,
               &dump.check, &dump.written_ns, &dump.changed_ns) != 5)
        return;
    for (enum row row = 0; row < ROW_COUNT; row++)
        if (strcmp(name, row_names[row]) == 0) rows->at[row] = dump;
}

static struct rows load_rows(void) {
    struct rows rows = {0};
    char text[FILE_SIZE_MAX + 1];
    int fd = open(file_name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return rows;
    ssize_t size = read(fd, text, FILE_SIZE_MAX);
    close(fd);
    text[size < 0 ? 0 : size] = '\0';
    if (strncmp(text, title, sizeof(title) - 1) != 0) return rows;
    for (const char *line = strchr(text, '\n'); line != NULL; line = strchr(line + 1, '\n'))
        take_row(&rows, line + 1);
    return rows;
}

static bool store_rows(const struct rows *rows) {
    struct buffer text = {0};
    buffer_append_format(&text, "%s", title);
    for (enum row row = 0; row < ROW_COUNT; row++) {
        const struct known_dump *dump = &rows->at[row];
        if (dump->size == 0) continue;
        buffer_append_format(&text, "%s %" PRIu64 " %016" PRIx64 " %" PRId64 " %" PRId64 "\n",
                             row_names[row], dump->size, dump->check, dump->written_ns,
                             dump->changed_ns);
    }
    buffer_append_format(&text, "place %016" PRIx64 " %" PRIu64 "\n", rows->place,
                         rows->saved_index);
    bool done = durable_file_replace(file_name, buffer_bytes(&text), new_file_name, 0600);
    buffer_clear(&text);
    return done;
}

/* --- dumps ---------------------------------------------------------------------------------------
 */

static int64_t nanoseconds(struct timespec time) {
    return time.tv_sec * INT64_C(1000000000) + time.tv_nsec;
}

bool known_dumps_look(const char *name, struct known_dump *dump) {
    struct stat status;
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* nobody may write to a pipe */
    if (fd < 0) return false;
    char check[CHECK_SIZE] = {0};
    bool done = fstat(fd, &status) == 0;
    if (done && status.st_size >= CHECK_SIZE)
        done = pread(fd, check, CHECK_SIZE, status.st_size - CHECK_SIZE) == CHECK_SIZE;
    close(fd);
    if (!done) return false;
    *dump = (struct known_dump){
        .size = (uint64_t)status.st_size,
        .check = load_u64(check),
        .written_ns = nanoseconds(status.st_mtim),
        .changed_ns = nanoseconds(status.st_ctim),
    };
    return true;
}

/* The opcode, the name and the size of the value, which is the cluster's id and the index. */
#define DOWNLOAD_PREFIX "\372\015raft-download\060"

void known_dumps_mark_download(const char *cluster, uint64_t index, struct buffer *field) {
    buffer_append_format(field, DOWNLOAD_PREFIX "%016" PRIx64 "%016" PRIx64 "%016" PRIx64,
                         load_u64(cluster), load_u64(cluster + 8), index);
}

/* 0 if it is no download, or not of that cluster. */
static uint64_t download_index(const char *name, const char *cluster) {
    char mark[sizeof(DOWNLOAD_PREFIX) + 48] = "";
    uint64_t id[2], index;
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return 0;
    (void)!pread(fd, mark, sizeof(mark) - 1, RDB_HEADER_SIZE);
    close(fd);
    if (sscanf(mark, DOWNLOAD_PREFIX "%16" SCNx64 "%16" SCNx64 "%16" SCNx64, &id[0], &id[1],
               &index) != 3)
        return 0;
    return cluster == NULL || memcmp(cluster, id, sizeof(id)) == 0 ? index : 0;
}

void known_dumps_watch_download(const char *name, int64_t *seen_ns) {
    struct stat status;
    if (stat(name, &status) != 0 || nanoseconds(status.st_ctim) == *seen_ns) return;
    *seen_ns = nanoseconds(status.st_ctim);
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, status.st_ctim};
    times[1].tv_sec += DRAIN_S;
    if (download_index(name, NULL) != 0) (void)utimensat(AT_FDCWD, file_name, times, 0);
}

uint64_t known_dumps_index(const char *name, const char *cluster) {
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return 0;
    char *bytes = memory_allocate(SNAPSHOT_HEAD_SIZE);
    ssize_t size = pread(fd, bytes, SNAPSHOT_HEAD_SIZE, 0);
    close(fd);
    uint64_t index = download_index(name, cluster);
    struct snapshot_head head;
    if (size > 0 && snapshot_head_peek(bytes_of(bytes, (size_t)size), &head) == ERROR_NONE) {
        if (cluster == NULL || memcmp(cluster, head.cluster, sizeof(head.cluster)) == 0)
            index = head.position.index;
        snapshot_head_clear(&head);
    }
    memory_release(bytes);
    return index;
}

/* A Redis that was told not to compute the sum writes 0. */
bool known_dumps_are_same(const struct known_dump *a, const struct known_dump *b) {
    return a->size == b->size && a->size > 0 && a->check == b->check &&
           (a->check != 0 || a->written_ns == b->written_ns);
}

static bool is_touched(const struct known_dump *dump, const struct known_dump *known) {
    return known->changed_ns != 0 && known->changed_ns != dump->changed_ns;
}

static enum known_dump_kind judge(const char *name, bool strictly) {
    struct stat status;
    struct known_dump dump;
    if (lstat(name, &status) != 0) return errno == ENOENT ? DUMP_MISSING : DUMP_UNFIT;
    if (S_ISDIR(status.st_mode)) return DUMP_UNFIT;
    bool is_file = S_ISREG(status.st_mode), is_link = S_ISLNK(status.st_mode);
    if (!(is_file || is_link) || !known_dumps_look(name, &dump)) return DUMP_FOREIGN;
    struct rows rows = load_rows();
    for (enum row row = 0; row <= ROW_TAKEN; row++) {
        if (!known_dumps_are_same(&dump, &rows.at[row])) continue;
        if (strictly && is_touched(&dump, &rows.at[row])) continue;
        if (row == ROW_TAKEN) return DUMP_TAKEN;
        /* We make no links. redis-cli does not truncate a save that it overwrites. */
        if (is_file && download_index(name, NULL) == 0) return DUMP_OWN;
    }
    return DUMP_FOREIGN;
}

enum known_dump_kind known_dumps_judge(const char *name) {
    return judge(name, false);
}

enum known_dump_kind known_dumps_judge_strictly(const char *name) {
    return judge(name, true);
}

/* Tells a directory from its copies, and one dbfilename from another. Nothing writes to the file
 * `lock`, and neither a new owner nor a snapshot of the volume changes its inode or its time. */
static uint64_t find_place(const char *name) {
    struct stat lock;
    if (stat("lock", &lock) != 0) return 1;
    return hash_bytes(bytes_of_text(name),
                      hash_chain(lock.st_ino, (uint64_t)nanoseconds(lock.st_mtim)));
}

/* Also of a file that this user cannot read. The size is 0 if there is no regular file. */
static struct known_dump find_present(const char *name) {
    struct stat status;
    if (stat(name, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0)
        return (struct known_dump){0};
    return (struct known_dump){.size = (uint64_t)status.st_size,
                               .written_ns = nanoseconds(status.st_mtim)};
}

static bool is_unwritten(const struct known_dump *dump, const struct known_dump *known) {
    return dump->size == known->size && dump->written_ns == known->written_ns;
}

/* A power failure can leave zeros of a file that a backup job has written. */
static bool may_be_dump(const char *name) {
    static const char *const magics[] = {"REDIS", "VALKEY", "VCS"};
    char head[sizeof("VALKEY")] = "";
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return true;
    (void)!read(fd, head, sizeof(head) - 1);
    close(fd);
    for (size_t i = 0; i < COUNT_OF(magics); i++)
        if (strncmp(head, magics[i], strlen(magics[i])) == 0) return true;
    return false;
}

enum known_dump_change known_dumps_find_change(const char *name, const char *cluster) {
    struct rows rows = load_rows();
    struct known_dump dump = find_present(name);
    const struct known_dump *present = &rows.at[ROW_PRESENT], *own = &rows.at[ROW_OWN];
    if (rows.place != find_place(name)) return DUMP_ELSEWHERE;
    bool is_being_saved = own->changed_ns == 0 && is_unwritten(&dump, own);
    if (dump.size == 0 || is_unwritten(&dump, present) || is_being_saved) return DUMP_UNCHANGED;
    uint64_t index = known_dumps_index(name, cluster);
    bool is_newer = index != 0 && index >= rows.saved_index && known_dumps_judge(name) != DUMP_OWN;
    return is_newer || !may_be_dump(name) ? DUMP_UNCHANGED : DUMP_REPLACED;
}

void known_dumps_note_start(const char *name) {
    struct rows rows = load_rows(), old = rows;
    rows.place = find_place(name);
    rows.at[ROW_PRESENT] = find_present(name);
    uint64_t index = known_dumps_judge(name) == DUMP_OWN ? known_dumps_index(name, NULL) : 0;
    if (index > rows.saved_index) rows.saved_index = index;
    if (memcmp(&rows, &old, sizeof(rows)) != 0) (void)store_rows(&rows);
}

bool known_dumps_note_own(const struct known_dump *dump) {
    struct rows rows = load_rows();
    rows.at[ROW_OWN_BEFORE] = rows.at[ROW_OWN];
    rows.at[ROW_OWN] = *dump;
    return store_rows(&rows);
}

void known_dumps_note_renamed(const char *name) {
    struct rows rows = load_rows();
    struct known_dump dump;
    if (!known_dumps_look(name, &dump) || !known_dumps_are_same(&dump, &rows.at[ROW_OWN])) return;
    rows.at[ROW_OWN].changed_ns = dump.changed_ns;
    if (rows.place == find_place(name)) {
        rows.at[ROW_PRESENT] = find_present(name);
        rows.saved_index = known_dumps_index(name, NULL);
    }
    (void)store_rows(&rows); /* else it counts as untouched */
}

void known_dumps_note_taken(const char *name) {
    struct rows rows = {0}; /* All that was before is of another node. */
    if (known_dumps_look(name, &rows.at[ROW_TAKEN])) (void)store_rows(&rows);
}

bool known_dumps_name_outdated(const char *name, char outdated[static FILE_PATH_SIZE]) {
    return (size_t)snprintf(outdated, FILE_PATH_SIZE, "%s.outdated", name) < FILE_PATH_SIZE &&
           file_exists(outdated);
}

bool known_dumps_keep(const char *name, struct buffer *kept) {
    bool is_taken = known_dumps_judge(name) == DUMP_TAKEN;
    for (unsigned i = 1; i < KEPT_MAX; i++) {
        struct stat status;
        kept->size = 0;
        buffer_append_format(kept, "%s.kept-%u%c", name, i, 0);
        if (is_taken && known_dumps_judge(kept->data) == DUMP_TAKEN) return true;
        if (linkat(AT_FDCWD, name, AT_FDCWD, kept->data, 0) == 0) return true;
        if (errno == EEXIST) continue;
        /* Not every file system has hard links, and not every file may have one. */
        if (lstat(kept->data, &status) == 0) continue;
        return errno == ENOENT && file_move(name, kept->data);
    }
    return false;
}
