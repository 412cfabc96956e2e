/* command.c: see command.h. */
#include "src/admin/command.h"

#include "src/admin/terminal.h"

const char *invocation_option(const struct invocation *invocation, const char *name) {
    for (size_t i = invocation->option_count; i-- > 0;)
        if (strcmp(invocation->options[i].name, name) == 0) return invocation->options[i].value;
    return NULL;
}

const struct option_row *option_find(const struct option_row *rows, const char *word) {
    struct bytes name =
        bytes_of(word, strncmp(word, "--", 2) == 0 ? strcspn(word, "=") : strlen(word));
    for (; rows != NULL && rows->name != NULL; rows++)
        if (text_is(name, rows->name) || (rows->alias != NULL && text_is(name, rows->alias)))
            return rows;
    return NULL;
}

/* A password may be any text. Other values that look like options are forgotten values. */
static bool is_value(const struct option_row *row, const char *word) {
    if (word == NULL || strcmp(row->name, "--pass") == 0) return word != NULL;
    return word[0] != '\0' && (word[0] != '-' || (word[1] != '-' && row->name[1] == '-'));
}

/* As in redis-cli, a short option may be repeated, and the last one applies. */
size_t invocation_add_option(struct invocation *invocation, const struct option_row *row,
                             const char *const *words, const char **error) {
    const char *equals = strchr(words[0], '='), *value = equals != NULL ? equals + 1 : words[1];
    const char *fault = NULL;
    if (row->value == NULL)
        fault = equals != NULL ? "takes no value" : NULL;
    else if (equals != NULL ? value[0] == '\0' : !is_value(row, value))
        fault = "needs a value";
    else if (row->name[1] == '-' && invocation_option(invocation, row->name) != NULL)
        fault = "is given twice";
    if (fault != NULL) {
        *error = formatted("%.*s %s", (int)strcspn(words[0], "="), words[0], fault);
        return 0;
    }
    invocation->options[invocation->option_count++] =
        (struct given_option){row->name, row->value == NULL ? "" : formatted("%s", value)};
    return row->value != NULL && equals == NULL ? 2 : 1;
}
