/* split.c: see split.h. */
#include "src/admin/restore/split.h"

#include "src/admin/programs.h"
#include "src/admin/restore/dump.h"
#include "src/admin/terminal.h"

static void add_words(struct buffer *list, const char *const *words) {
    for (; *words != NULL; words++)
        buffer_append(list, words, sizeof(*words));
}

bool split_backup(const char *backup, const struct split_part *parts, size_t count,
                  const char *version_check) {
    struct buffer words = {};
    add_words(&words, WORDS(program_sibling("hamok-server"), "--split-dumps", version_check));
    for (size_t i = 0; i < count; i++)
        add_words(&words, WORDS("--part", formatted("%d", parts[i].fd),
                                formatted("%.*s", SPAN(parts[i].slots))));
    add_words(&words, dump_files(backup));
    buffer_append(&words, &(const char *){NULL}, sizeof(const char *));
    int status = program_run((const char *const *)words.data, NULL);
    buffer_clear(&words);
    return status == 0;
}
