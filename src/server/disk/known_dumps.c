/* known_dumps.c: see known_dumps.h. A file that can't be read, or is of another version, names
 * nothing: then a dump too many is kept. */
#include "src/server/disk/known_dumps.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/os/durable_file.h"

enum { CHECK_SIZE = 8, FILE_SIZE_MAX = 1024, KEPT_MAX = 10000 };

static const char file_name[] = "known-dumps", new_file_name[] = "known-dumps.new";
static const char title[] = "hamok known-dumps 1\n";

enum row { ROW_OWN, ROW_OWN_BEFORE, ROW_TAKEN, ROW_COUNT };
static const char *const row_names[ROW_COUNT] = {"own", "own-before", "taken"};

struct rows {
    struct known_dump at[ROW_COUNT]; /* size 0: there is none */
};

/* --- the file ------------------------------------------------------------------------------------
 */

static void take_row(struct rows *rows, const char *line) {
    char name[16];
    struct known_dump dump;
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
    for (enum row row = 0; row < ROW_COUNT; row++) {
        if (!known_dumps_are_same(&dump, &rows.at[row])) continue;
        if (strictly && is_touched(&dump, &rows.at[row])) continue;
        if (row == ROW_TAKEN) return DUMP_TAKEN;
        if (is_file) return DUMP_OWN; /* We make no links. */
    }
    return DUMP_FOREIGN;
}

enum known_dump_kind known_dumps_judge(const char *name) {
    return judge(name, false);
}

enum known_dump_kind known_dumps_judge_strictly(const char *name) {
    return judge(name, true);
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
    (void)store_rows(&rows); /* else it counts as untouched */
}

void known_dumps_note_taken(const char *name) {
    struct rows rows = {0}; /* All that was before is of another node. */
    if (known_dumps_look(name, &rows.at[ROW_TAKEN])) (void)store_rows(&rows);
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
