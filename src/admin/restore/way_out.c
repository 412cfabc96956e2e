/* way_out.c: see way_out.h. */
#include "src/admin/restore/way_out.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/printable.h"
#include "src/admin/backup/backup.h"
#include "src/admin/terminal.h"

static const char *next_step;
static const char *volatile last_words, *volatile own_folder, *volatile needless_file;

static void clean_up(void) {
    backup_abandon(); // NOLINT(bugprone-signal-handler): it is made for a signal handler
    if (needless_file != NULL) unlink(needless_file);
    if (own_folder != NULL) rmdir(own_folder);
}

static void stop(int number) {
    clean_up();
    (void)!write(STDERR_FILENO, last_words, strlen(last_words));
    signal(number, SIG_DFL);
    raise(number);
}

void way_out_begin(void) {
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    way_out_set("nothing was changed. To restore, repeat the command");
    atexit(clean_up);
    for (size_t i = 0; i < COUNT_OF(numbers); i++)
        if (signal(numbers[i], stop) == SIG_IGN) signal(numbers[i], SIG_IGN);
}

void way_out_set(const char *next) {
    struct buffer text = {0};
    printable_append(&text, bytes_of_text(next));
    next_step = next;
    last_words = formatted("\nhamok: interrupted\nNext: %.*s\n", SPAN(text));
    buffer_clear(&text);
}

const char *way_out(void) {
    return next_step;
}

void way_out_remove(const char *folder, const char *file) {
    own_folder = folder;
    needless_file = file;
}
