/* command.h: what a command declares, and what it is called with. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* A list of options ends with a row without a name. An option that takes a value in only some
 * commands must follow the command's name. */
struct option_row {
    const char *name;
    const char *value; /* its name in the help; NULL if the option takes none */
    const char *help;
    const char *variable; /* only for the options of the target */
    const char *alias;    /* may be NULL */
};

struct invocation {
    const char **arguments; /* without the command's name and the options; ends with NULL */
    size_t count;
    size_t literal_count; /* of the last arguments, which have followed "--" */
    struct given_option {
        const char *name, *value;
    } * options;
    size_t option_count;
};

struct command {
    const char *name;      /* one word, or two as in "backup list" */
    const char *arguments; /* for the help, such as "DIR" */
    const char *summary;
    const char *details;              /* lines of at most 100 characters, each with its \n */
    const struct option_row *options; /* may be NULL */
    size_t arguments_min, arguments_max;
    bool takes_pairs; /* in the place of a value, -4 is a number and no option */
    /* Unless it is NULL, unknown options are arguments for redis-cli. It lists those that take a
     * value, each between spaces. */
    const char *passed_options;
    int (*run)(const struct invocation *invocation); /* returns the exit status */
};

/* The value of an option such as "--keep". It is empty for an option without a value, and NULL if
 * the option was not given. */
const char *invocation_option(const struct invocation *invocation, const char *name);

/* The row for a word such as "--keep", "--keep=7" or "-u", or NULL. `rows` may be NULL. */
const struct option_row *option_find(const struct option_row *rows, const char *word);
/* Adds the option in words[0] to the invocation, which must have room. Returns the number of words
 * that it has used, or 0 with a cause in `error` that quotes no value. */
size_t invocation_add_option(struct invocation *invocation, const struct option_row *row,
                             const char *const *words, const char **error);
