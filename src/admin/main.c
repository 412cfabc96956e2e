/* main.c: reads the command line, and runs the command. */
#include <signal.h>
#include <stdio.h>

#include "base/memory.h"
#include "src/admin/backup/hamok_backup.h"
#include "src/admin/balance/hamok_rebalance.h"
#include "src/admin/client/target.h"
#include "src/admin/commands.h"
#include "src/admin/core/text.h"
#include "src/admin/terminal.h"

static const char *first_word; /* of the command's name */
static const struct command *command;
static struct invocation invocation;
static bool has_options = true; /* "--" has not come */
/* Only for `hamok cli`. After --cluster, options and arguments may alternate. */
static enum { BEFORE_REDIS_COMMAND, IN_REDIS_COMMAND, AFTER_CLUSTER } place;

static const char *see_help(void) {
    return command == NULL ? "run: hamok help" : formatted("run: hamok help %s", command->name);
}

/* Until the command's name is complete, the options of all that it may become are known. */
static const struct option_row *find_option(const char *word, bool is_early) {
    const struct option_row *row = option_find(target_options, word);
    if (row == NULL) row = option_find(general_options, word);
    for (size_t i = 0; row == NULL && commands[i] != NULL; i++)
        if (command == NULL || command == commands[i] ||
            (is_early && commands_is_in_group(commands[i], first_word)))
            row = option_find(commands[i]->options, word);
    return row;
}

/* redis-cli must get no connection option that we have not seen, not even after "--". Within the
 * Redis command, only the long options with a variable are ours. */
static bool is_own_option(const char *word) {
    const struct option_row *row = option_find(target_options, word);
    if (place == IN_REDIS_COMMAND)
        return has_options && row != NULL && row->variable != NULL && word[1] == '-';
    return row != NULL || option_find(command->options, word) != NULL ||
           (has_options && invocation.count == 0 && strcmp(word, "--help") == 0);
}

/* "-" and most negative numbers are arguments. */
static bool is_option(const char *word) {
    if (command != NULL && command->passed_options != NULL) return is_own_option(word);
    if (!has_options || word[0] != '-' || word[1] == '\0') return false;
    if (word[1] < '0' || word[1] > '9') return true;
    return option_find(target_options, word) != NULL &&
           !(command != NULL && command->takes_pairs && invocation.count % 2 == 1);
}

static int print_help(void) {
    const char *topic[] = {command == NULL ? first_word : command->name, NULL};
    return help_command.run(&(struct invocation){topic, first_word != NULL});
}

/* Returns the last word that it has used. A message quotes no value, which may be a secret. */
static char **read_option(char **words) {
    const struct option_row *row = find_option(words[0], invocation.count == 0);
    if (row == NULL && words[0][1] == 'a') misuse(see_help(), "-a needs a space before its value");
    if (row == NULL)
        misuse(see_help(), "there is no option %.*s", (int)strcspn(words[0], "="), words[0]);
    const char *error;
    size_t used = invocation_add_option(&invocation, row, (const char *const *)words, &error);
    if (used == 0 && strcmp(row->name, "-h") == 0) print_help();
    if (used == 0) misuse(see_help(), "%s", error);
    char *last = words[used - 1];
    if (strcmp(row->name, "--pass") == 0) memset(last, 0, strlen(last)); /* hides it from ps */
    return words + used - 1;
}

/* Whether the word is a part of the command's name. */
static bool read_name(const char *word) {
    if (first_word == NULL) {
        command = commands_find(first_word = word);
        return true;
    }
    if (invocation.count > 0) return false;
    const struct command *longer = commands_find(formatted("%s %s", first_word, word));
    if (longer == NULL && command == NULL) commands_fail(first_word);
    if (longer == NULL) return false;
    if (command != NULL && (!has_options || strchr(command->name, ' ') != NULL)) return false;
    command = longer;
    return true;
}

/* Returns the last word that it has used. */
static char **read_argument(char **words) {
    invocation.arguments[invocation.count++] = *words;
    invocation.literal_count += !has_options;
    if (command->passed_options == NULL || place == IN_REDIS_COMMAND) return words;
    if (strcmp(*words, "--cluster") == 0) place = AFTER_CLUSTER;
    if (words[0][0] != '-' && place == BEFORE_REDIS_COMMAND) place = IN_REDIS_COMMAND;
    if (words[1] != NULL && strstr(command->passed_options, formatted(" %s ", *words)) != NULL)
        invocation.arguments[invocation.count++] = *++words;
    return words;
}

static void read_words(char **words) {
    for (; *words != NULL; words++) {
        if (has_options && strcmp(*words, "--") == 0)
            has_options = false;
        else if (is_option(*words))
            words = read_option(words);
        else if (!read_name(*words))
            words = read_argument(words);
    }
}

static int run(void) {
    if (invocation_option(&invocation, "--version") != NULL) {
        puts("hamok " HAMOK_VERSION);
        return 0;
    }
    if (invocation_option(&invocation, "--help") != NULL) return print_help();
    if (command == NULL && first_word != NULL) commands_fail(first_word);
    if (command == NULL) {
        print_help();
        return 2;
    }
    for (size_t i = 0; i < invocation.option_count; i++)
        if (find_option(invocation.options[i].name, false) == NULL)
            misuse(see_help(), "%s has no option %s", command->name, invocation.options[i].name);
    if (invocation.count < command->arguments_min)
        misuse(see_help(), "%s needs %s", command->name, command->arguments);
    if (invocation.count > command->arguments_max)
        misuse(see_help(), "too many arguments for %s", command->name);
    struct options options = options_read(&invocation, false);
    terminal_set_options(options_text(&options, false));
    return command->run(&invocation);
}

int main(int count, char **words) {
    signal(SIGPIPE, SIG_IGN);
    const char *name = strrchr(formatted("/%s", words[0]), '/') + 1;
    if (strcmp(name, "hamok-backup") == 0) return hamok_backup_main(words + 1);
    if (strcmp(name, "hamok-rebalance") == 0) return hamok_rebalance_main(words + 1);
    /* With other words, -h may have lost its host to an empty variable, and must not succeed. */
    if (count == 2 && strcmp(words[1], "-h") == 0) return print_help();
    invocation.arguments = memory_allocate_zeroed((size_t)count * sizeof(*invocation.arguments));
    invocation.options = memory_allocate((size_t)count * sizeof(*invocation.options));
    read_words(words + 1);
    return run();
}
