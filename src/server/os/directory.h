/* directory.h: new names in a directory made durable. */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <unistd.h>

/* There are file systems that keep their directories as they see fit, and know no call for it: 9p,
 * SMB, folders shared with a virtual machine. There is nothing to wait for then. */
static inline bool directory_has_no_sync(int error) {
    return error == EINVAL || error == EOPNOTSUPP || error == ENOSYS;
}

/* Of an open directory; false, with errno, if it is not certain. */
static inline bool directory_sync(int fd) {
    return fsync(fd) == 0 || directory_has_no_sync(errno);
}
