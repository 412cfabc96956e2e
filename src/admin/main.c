/* main.c: reads the command line, and runs the command. */
#include <signal.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/admin/client/target.h"
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/terminal.h"

static const char *first_word; /* of the command's name */
static const struct command *command;
static struct invocation invocation;

static const char *see_help(void) {
    return command == NULL ? "run: hamok help" : formatted("run: hamok help %s", command->name);
}

static const struct option_row *find_in(const struct option_row *rows, struct bytes name) {
    for (; rows != NULL && rows->name != NULL; rows++)
        if (text_is(name, rows->name)) return rows;
    return NULL;
}

/* Before the command's name, the options of all commands are known. */
static const struct option_row *find_option(struct bytes name, bool is_early) {
    const struct option_row *row = find_in(target_options, name);
    if (row == NULL) row = find_in(general_options, name);
    for (size_t i = 0; row == NULL && commands[i] != NULL; i++)
        if (command == NULL || command == commands[i] ||
            (is_early && commands_is_in_group(commands[i], first_word)))
            row = find_in(commands[i]->options, name);
    return row;
}

static struct bytes option_name(const char *word) {
    return strcmp(word, "-h") == 0 ? BYTES("--help") : bytes_of(word, strcspn(word, "="));
}

/* "-" and negative numbers are arguments. */
static bool is_option(const char *word) {
    if (command != NULL && command->passes_options)
        return find_in(target_options, option_name(word)) != NULL ||
               (invocation.count == 0 && strcmp(word, "--help") == 0);
    return word[0] == '-' && word[1] != '\0' && (word[1] < '0' || word[1] > '9');
}

/* Returns the last word that it has used. A message quotes no value, which may be a secret. */
static char **read_option(char **words) {
    struct bytes name = option_name(words[0]);
    const struct option_row *row = find_option(name, invocation.count == 0);
    if (row == NULL) misuse(see_help(), "there is no option %.*s", SPAN(name));
    const char *equals = strchr(words[0], '='), *value = equals == NULL ? "" : equals + 1;
    if (row->value == NULL && equals != NULL) misuse(see_help(), "%s takes no value", row->name);
    if (row->value != NULL && equals == NULL && words[1] != NULL && strncmp(words[1], "--", 2) != 0)
        value = *++words;
    if (row->value != NULL && value[0] == '\0') misuse(see_help(), "%s needs a value", row->name);
    if (row->value != NULL && invocation_option(&invocation, row->name) != NULL)
        misuse("give it once", "%s is given twice", row->name);
    invocation.options[invocation.option_count++] = (struct given_option){row->name, value};
    return words;
}

/* Whether the word is a part of the command's name. */
static bool read_name(const char *word, bool has_options) {
    if (first_word == NULL) {
        command = commands_find(first_word = word);
        return true;
    }
    const struct command *longer = commands_find(formatted("%s %s", first_word, word));
    if (longer == NULL && command == NULL) commands_fail(first_word);
    if (longer == NULL || invocation.count > 0) return false;
    if (command != NULL && (!has_options || strchr(command->name, ' ') != NULL)) return false;
    command = longer;
    return true;
}

static void read_words(char **words) {
    for (bool has_options = true; *words != NULL; words++) {
        if (has_options && strcmp(*words, "--") == 0)
            has_options = false;
        else if (has_options && is_option(*words))
            words = read_option(words);
        else if (!read_name(*words, has_options))
            invocation.arguments[invocation.count++] = *words;
    }
}

static int run(void) {
    if (invocation_option(&invocation, "--version") != NULL) {
        puts("hamok " HAMOK_VERSION);
        return 0;
    }
    if (invocation_option(&invocation, "--help") != NULL) {
        const char *topic[] = {command == NULL ? first_word : command->name, NULL};
        return help_command.run(&(struct invocation){topic, first_word != NULL});
    }
    if (command == NULL && first_word != NULL) commands_fail(first_word);
    if (command == NULL) {
        help_command.run(&invocation);
        return 2;
    }
    for (size_t i = 0; i < invocation.option_count; i++)
        if (find_option(bytes_of_text(invocation.options[i].name), false) == NULL)
            misuse(see_help(), "%s has no option %s", command->name, invocation.options[i].name);
    if (invocation.count < command->arguments_min)
        misuse(see_help(), "%s needs %s", command->name, command->arguments);
    if (invocation.count > command->arguments_max)
        misuse(see_help(), "too many arguments for %s", command->name);
    return command->run(&invocation);
}

int main(int count, char **words) {
    signal(SIGPIPE, SIG_IGN);
    invocation.arguments = memory_allocate_zeroed((size_t)count * sizeof(*invocation.arguments));
    invocation.options = memory_allocate((size_t)count * sizeof(*invocation.options));
    read_words(words + 1);
    return run();
}
