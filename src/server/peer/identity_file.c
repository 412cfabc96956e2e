/* identity_file.c: the file `node` on the disk, and the system's randomness. */
#include <errno.h>
#include <fcntl.h>
#include <sys/random.h>
#include <unistd.h>

#include "src/server/os/durable_file.h"
#include "src/server/peer/identity.h"

static const char file_name[] = "node", new_file_name[] = "node.new";
enum { FILE_SIZE_MAX = 16 * 1024 };

enum error identity_load(struct identity *identity) {
    char text[FILE_SIZE_MAX];
    int fd = open(file_name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) return errno == ENOENT ? ERROR_NOT_FOUND : ERROR_IO;
    ssize_t size = read(fd, text, sizeof(text));
    close(fd);
    if (size < 0) return ERROR_IO;
    /* A power failure has emptied it. own_files_check() refuses that if the node had data. */
    if (size == 0 || text[0] == '\0') return ERROR_NOT_FOUND;
    return identity_decode(bytes_of(text, (size_t)size), identity);
}

enum error identity_store(const struct identity *identity) {
    struct buffer text = {0};
    identity_encode(identity, &text);
    CHECK(text.size <= FILE_SIZE_MAX);
    bool done = durable_file_replace(file_name, buffer_bytes(&text), new_file_name, 0644);
    int reason = errno;
    buffer_clear(&text);
    errno = reason;
    if (done) return ERROR_NONE;
    return reason == ENOSPC || reason == EDQUOT ? ERROR_DISK_FULL : ERROR_IO;
}

void entropy_fill(void *bytes, size_t size) {
    for (size_t done = 0; done < size;) {
        ssize_t count = getrandom((char *)bytes + done, size - done, 0);
        CHECK(count > 0 || errno == EINTR);
        if (count > 0) done += (size_t)count;
    }
}
