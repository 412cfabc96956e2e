/* killed_request.c: a preloaded library that kills `hamok` before its request with the number in
 * HAMOK_KILLED_REQUEST. Of a series of requests that only survey or take a backup, only the first
 * counts. With HAMOK_COUNTED_WORD, only the requests with that word count. With HAMOK_ONLY_STOPPED,
 * it gets SIGSTOP instead. */
#include <dlfcn.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

int redisFormatCommandArgv(char **request, int count, const char **words, const size_t *sizes);

static long remaining;

/* The programs that it starts are not killed. */
__attribute__((constructor)) static void read_number(void) {
    const char *text = getenv("HAMOK_KILLED_REQUEST");
    remaining = text == NULL ? 0 : strtol(text, NULL, 10);
    unsetenv("HAMOK_KILLED_REQUEST");
}

static bool is(const char *word, size_t size, const char *name) {
    return size == strlen(name) && memcmp(word, name, size) == 0;
}

int redisFormatCommandArgv(char **request, int count, const char **words, const size_t *sizes) {
    static bool was_survey;
    bool is_survey =
        is(words[0], sizes[0], "AUTH") || is(words[0], sizes[0], "INFO") ||
        is(words[0], sizes[0], "REPLCONF") || is(words[0], sizes[0], "SYNC") ||
        (count > 1 && is(words[1], sizes[1], "BACKUP")) ||
        (count > 1 && (is(words[1], sizes[1], "STATUS") || is(words[1], sizes[1], "NODES") ||
                       is(words[1], sizes[1], "GET") || is(words[1], sizes[1], "HEALTH"))) ||
        (count > 2 && is(words[2], sizes[2], "STATUS"));
    const char *word = getenv("HAMOK_COUNTED_WORD");
    bool counts = word == NULL && !(is_survey && was_survey);
    for (int i = 0; word != NULL && i < count; i++)
        counts |= is(words[i], sizes[i], word);
    if (counts && --remaining == 0) raise(getenv("HAMOK_ONLY_STOPPED") == NULL ? SIGKILL : SIGSTOP);
    was_survey = is_survey;
    __typeof__(redisFormatCommandArgv) *real = dlsym(RTLD_NEXT, "redisFormatCommandArgv");
    return real(request, count, words, sizes);
}
