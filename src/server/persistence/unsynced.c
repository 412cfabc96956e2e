/* unsynced.c: see unsynced.h. */
#include "src/server/persistence/unsynced.h"

#include <fcntl.h>
#include <unistd.h>

#include "src/replica/state/mend.h"
#include "src/server/os/durable_file.h"
#include "src/server/os/file_access.h"

static const char file_name[] = "unsynced";
static const char boot_file[] = "/proc/sys/kernel/random/boot_id";

/* 0: there is none, or it can't be read. */
static size_t read_start(const char *path, char text[BOOT_ID_SIZE]) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return 0;
    ssize_t size = read(fd, text, BOOT_ID_SIZE);
    close(fd);
    return size < 0 ? 0 : (size_t)size;
}

size_t unsynced_read_boot(char id[static BOOT_ID_SIZE]) {
    return read_start(boot_file, id);
}

/* The machine went down while the process ran. */
static bool may_be_lost(const char *boot, size_t boot_size) {
    char last[BOOT_ID_SIZE];
    if (access(file_name, F_OK) != 0) return false;
    size_t size = read_start(file_name, last);
    return boot_size == 0 || size != boot_size || memcmp(last, boot, size) != 0;
}

bool unsynced_begin(const struct server *server, struct buffer *error) {
    char boot[BOOT_ID_SIZE];
    size_t size = unsynced_read_boot(boot);
    const struct identity *identity = &server->identity;
    bool others_rely_on_it =
        identity->phase == IDENTITY_VOTING && identity_known(identity).count > 1;
    if (others_rely_on_it && may_be_lost(boot, size)) {
        buffer_append_format(
            error,
            "%s was not synced (raft-fsync no) when its machine went down, so it may have lost "
            "acknowledged writes. Replace this node: " MEND_REPLACE("%u"),
            server->directory, identity->id);
        return false;
    }
    if (CONFIG_IS_ON(&server->config, RAFT_FSYNC)) return true;
    if (durable_file_overwrite(file_name, bytes_of(boot, size), 0600)) return true;
    buffer_append_format(error, "can't write %s/%s: %s", server->directory, file_name,
                         node_file_error(file_name, "repair the disk").text);
    return false;
}

bool unsynced_keeps_syncs(const struct server *server) {
    const struct config *config = &server->config;
    return !config_is_memory_only(config) &&
           (CONFIG_IS_ON(config, RAFT_FSYNC) || identity_known(&server->identity).count == 1);
}

void unsynced_end(void) {
    if (unlink(file_name) == 0) (void)!file_sync_directory(".");
}
