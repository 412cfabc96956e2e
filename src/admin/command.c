/* command.c: see command.h. */
#include "src/admin/command.h"

#include <string.h>

const char *invocation_option(const struct invocation *invocation, const char *name) {
    for (size_t i = 0; i < invocation->option_count; i++)
        if (strcmp(invocation->options[i].name, name) == 0) return invocation->options[i].value;
    return NULL;
}
