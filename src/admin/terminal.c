/* terminal.c: see terminal.h. */
#include "src/admin/terminal.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/printable.h"

static const char *format_list(const char *format, va_list arguments) {
    static struct buffer kept; /* keeps the texts reachable for a leak checker */
    struct buffer text = {0};
    buffer_append_format_list(&text, format, arguments);
    buffer_append_byte(&text, '\0');
    buffer_append(&kept, &text, sizeof(text));
    return text.data;
}

#define FORMAT_ARGUMENTS(text, format)                                                             \
    do {                                                                                           \
        va_list arguments;                                                                         \
        va_start(arguments, format);                                                               \
        (text) = format_list(format, arguments);                                                   \
        va_end(arguments);                                                                         \
    } while (0)

const char *formatted(const char *format, ...) {
    const char *text;
    FORMAT_ARGUMENTS(text, format);
    return text;
}

static const char *keep(struct buffer *text) {
    const char *kept = formatted("%.*s", SPAN(*text));
    buffer_clear(text);
    return kept;
}

const char *shell_word(const char *value) {
    struct buffer word = {0};
    text_append_word(&word, bytes_of_text(value));
    return keep(&word);
}

static const char *repeated_options = "";

const char *hamok_command(const char *const *words) {
    struct buffer command = {0};
    text_append_command(&command, words, repeated_options);
    return keep(&command);
}

const char *terminal_options(void) {
    return repeated_options;
}

void terminal_set_options(const char *options) {
    repeated_options = options;
}

static void print(FILE *file, const char *before, const char *text, const char *after) {
    struct buffer line = {0};
    printable_append(&line, bytes_of_text(text));
    fprintf(file, "%s%.*s%s", before, SPAN(line), after);
    fflush(file);
    buffer_clear(&line);
}

void progress(const char *format, ...) {
    const char *text;
    FORMAT_ARGUMENTS(text, format);
    print(stdout, "", text, "\n");
}

static const char *old_name;

void terminal_use_old_name(const char *name) {
    old_name = name;
}

static _Noreturn void end(int status, const char *cause, const char *next) {
    print(stderr, formatted("%s: ", old_name ?: "hamok"), cause, old_name == NULL ? "\n" : ". ");
    print(stderr, "Next: ", next, "\n");
    exit(status);
}

void fail(const char *next, const char *format, ...) {
    const char *cause;
    FORMAT_ARGUMENTS(cause, format);
    end(1, cause, next);
}

void misuse(const char *next, const char *format, ...) {
    const char *cause;
    FORMAT_ARGUMENTS(cause, format);
    end(2, cause, next);
}

static FILE *open_terminal(void) {
    return isatty(STDERR_FILENO) ? fopen("/dev/tty", "re") : NULL;
}

static bool ask_and_close(FILE *terminal, const char *question) {
    print(stderr, "", question, " [y/N] ");
    char reply[64] = "";
    bool has_reply = fgets(reply, sizeof(reply), terminal) != NULL;
    fclose(terminal);
    struct bytes word = bytes_of(reply, strcspn(reply, "\n"));
    return has_reply && (bytes_equal_ignoring_case(word, BYTES("y")) ||
                         bytes_equal_ignoring_case(word, BYTES("yes")));
}

void confirm(bool has_yes, const char *question) {
    if (has_yes) return;
    FILE *terminal = open_terminal();
    if (terminal == NULL)
        fail("to agree, repeat the command with --yes", "there is no terminal to ask: %s",
             question);
    if (!ask_and_close(terminal, question))
        fail("to go on, repeat the command and answer y", "cancelled");
}

bool offer(const char *question) {
    FILE *terminal = open_terminal();
    return terminal != NULL && ask_and_close(terminal, question);
}
