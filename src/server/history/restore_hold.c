/* restore_hold.c: see restore_hold.h. The file has the three fields, as in memory. */
#include "src/server/history/restore_hold.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "src/server/disk/own_files.h"
#include "src/server/os/durable_file.h"

#define HOLD_PATH HISTORY_DIRECTORY "/restore-hold"

struct restore_hold restore_hold_load(void) {
    struct restore_hold hold;
    int fd = open(HOLD_PATH, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return (struct restore_hold){0};
    bool is_valid = read(fd, &hold, sizeof(hold)) == sizeof(hold) && hold.first_ms >= 0 &&
                    hold.first_ms <= hold.last_ms && hold.last_ms < INT64_MAX / 2;
    close(fd);
    return is_valid ? hold : (struct restore_hold){0};
}

bool restore_hold_store(const struct restore_hold *hold) {
    (void)mkdir(HISTORY_DIRECTORY, 0700);
    return durable_file_replace(HOLD_PATH, bytes_of((const char *)hold, sizeof(*hold)),
                                HOLD_PATH ".new", 0600);
}

void restore_hold_remove(void) {
    (void)unlink(HOLD_PATH ".new");
    (void)unlink(HOLD_PATH);
}
