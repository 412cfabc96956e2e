/* text_file.c: see text_file.h. */
#include "src/server/os/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "src/server/os/durable_file.h"
#include "src/server/os/open_file.h"
#include "src/server/os/temporary_file.h"

enum { FILE_BYTES_MAX = 16 << 20 };

bool text_file_read_all(int fd, struct buffer *text) {
    for (;;) {
        char *room = buffer_reserve(text, 64 * 1024);
        ssize_t count = read(fd, room, 64 * 1024);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return count == 0;
        text->size += (size_t)count;
        if (text->size > FILE_BYTES_MAX) {
            errno = EFBIG;
            return false;
        }
    }
}

bool text_file_read(const char *path, struct buffer *text) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool done = fd >= 0 && text_file_read_all(fd, text);
    int reason = errno;
    if (fd >= 0) close(fd);
    errno = reason;
    return done;
}

bool text_file_replace(const char *path, struct bytes text, mode_t mode) {
    char temporary[PATH_MAX];
    temporary_files_sweep(path);
    struct durable_file file = {temporary_file_create(path, ".tmp", mode, temporary), temporary};
    if (file.fd < 0) return false;
    bool done = write_all(file.fd, text) && durable_file_commit(&file, path);
    durable_file_discard(&file);
    return done;
}
