/* marker_file.c: see marker_file.h. */
#include "src/server/persistence/marker_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/os/crash.h"
#include "src/server/persistence/unsynced.h"

enum { FORMAT = 1, FILE_SIZE = 4096 };

/* In the machine's own layout: no other machine trusts it. */
struct marker_owner {
    uint64_t format, inode;
    char node[IDENTITY_ID_SIZE];
    char boot[BOOT_ID_SIZE + 4];
};

struct marker_page {
    struct marker_owner owner;
    struct apply_marker marker;
};
_Static_assert(sizeof(struct marker_page) <= FILE_SIZE, "the marker fits the file");

static struct marker_page *page_of(struct apply_marker *marker) {
    return (struct marker_page *)(void *)((char *)marker - offsetof(struct marker_page, marker));
}

/* NULL: errno says why. */
static struct marker_page *map_file(uint64_t *inode) {
    static const char zeros[FILE_SIZE];
    int fd = open(MARKER_FILE_NAME, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) return NULL;
    struct stat status;
    bool has_size = fstat(fd, &status) == 0;
    if (has_size && status.st_size < FILE_SIZE) {
        errno = ENOSPC; /* for a short write */
        has_size = pwrite(fd, zeros, FILE_SIZE, 0) == FILE_SIZE;
    }
    void *page =
        has_size ? mmap(NULL, FILE_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    int reason = errno;
    close(fd);
    errno = reason;
    if (page == MAP_FAILED) return NULL;
    *inode = status.st_ino;
    return page;
}

/* In the signal handler. A store to the page raises SIGBUS on a full file system that copies on
 * write. The node then goes on with ordinary memory, once the outdated file is gone. */
static bool detach(struct apply_marker *marker, const void *address) {
    struct marker_page *page = page_of(marker);
    if ((uintptr_t)address - (uintptr_t)page >= FILE_SIZE) return false;
    if (unlink(MARKER_FILE_NAME) != 0 && errno != ENOENT) return false;
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
    return mmap(page, FILE_SIZE, PROT_READ | PROT_WRITE, flags, -1, 0) != MAP_FAILED;
}

static bool run_without(const struct server *server, struct buffer *error) {
    const char *reason = strerror(errno);
    /* A file that is not kept current must not be there for a later start to trust. */
    if (access(MARKER_FILE_NAME, F_OK) == 0 && unlink(MARKER_FILE_NAME) != 0) {
        buffer_append_format(error, "%s/" MARKER_FILE_NAME " can't be used: %s: remove it",
                             server->directory, reason);
        return false;
    }
    log_line(&server->log, LOG_LEVEL_WARNING,
             "Can't map %s/" MARKER_FILE_NAME ": %s. A command that crashes this node is not "
             "detected until a later start can map it",
             server->directory, reason);
    return true;
}

bool marker_file_open(struct server *server, struct buffer *error) {
    struct marker_owner owner = {.format = FORMAT};
    struct marker_page *page = map_file(&owner.inode);
    if (page == NULL) return run_without(server, error);
    server->apply_marker = &page->marker;
    crash_watch_apply(&(struct crash_apply){&page->marker, server->registry, detach});
    memcpy(owner.node, server->identity.node, sizeof(owner.node));
    bool knows_boot = unsynced_read_boot(owner.boot) > 0;
    if (knows_boot && memcmp(&page->owner, &owner, sizeof(owner)) == 0) return true;
    apply_marker_reset(&page->marker, server->identity.phase != IDENTITY_VOTING);
    page->owner = owner;
    /* The volume may return to the machine that it came from, which must not find its own boot. */
    (void)msync(page, FILE_SIZE, MS_SYNC);
    return true;
}

void marker_file_close(struct server *server) {
    if (server->apply_marker == NULL) return;
    crash_watch_apply(&(struct crash_apply){0});
    munmap(page_of(server->apply_marker), FILE_SIZE);
    server->apply_marker = NULL;
}

static bool read_page(struct marker_page *page) {
    int fd = open(MARKER_FILE_NAME, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return false;
    bool is_read = read(fd, page, sizeof(*page)) == sizeof(*page) && page->owner.format == FORMAT;
    close(fd);
    return is_read;
}

uint64_t marker_file_completed_index(void) {
    struct marker_page page;
    return read_page(&page) ? page.marker.completed_index : 0;
}

bool marker_file_find_crash(uint64_t index, uint32_t *record) {
    struct marker_page page;
    if (!read_page(&page)) return false;
    apply_marker_recover(&page.marker);
    const struct apply_crash *crash = apply_marker_find(&page.marker, index, 1);
    if (crash != NULL) *record = crash->position.record;
    return crash != NULL;
}
