/* file_moves.c: see file_moves.h. */
#include "src/server/disk/file_moves.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "src/server/os/directory.h"

bool file_exists(const char *path) {
    struct stat status;
    return path[0] != '\0' && lstat(path, &status) == 0;
}

bool file_sync_directory(const char *path) {
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return false;
    bool is_synced = directory_sync(fd);
    return close(fd) == 0 && is_synced;
}

int file_move_all(const char *from, const char *to, struct file_filter filter) {
    struct dirent **entries;
    int found = scandir(from, &entries, NULL, NULL), count = 0;
    if (found < 0) return -1;
    for (int i = 0; i < found; i++) {
        char old[FILE_PATH_SIZE], new[FILE_PATH_SIZE];
        const char *name = entries[i]->d_name;
        snprintf(old, sizeof(old), "%s/%s", from, name);
        snprintf(new, sizeof(new), "%s/%s", to, name);
        bool moves = count >= 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
                     (filter.is_wanted == NULL || filter.is_wanted(filter.context, name)) &&
                     !file_exists(new);
        if (moves) count = rename(old, new) == 0 ? count + 1 : -1;
        free(entries[i]);
    }
    free(entries);
    return count;
}

bool file_give_free_name(const char *name, const char *head, const char *tail,
                         char free_name[static FILE_PATH_SIZE]) {
    unsigned number = 1;
    do
        snprintf(free_name, FILE_PATH_SIZE, "%s-%u%s", head, number++, tail);
    while (file_exists(free_name));
    return rename(name, free_name) == 0 && file_sync_directory(".");
}
