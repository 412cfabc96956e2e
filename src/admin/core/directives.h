/* directives.h: how `hamok set` treats a directive, and edits of a configuration file's text. */
#pragma once

#include "base/buffer.h"

struct directive_rule {
    const char *pattern;
    const char *refusal, *next; /* why it cannot be set on all nodes, or NULL */
    bool is_secret, skips_witnesses;
};

/* Never NULL. */
const struct directive_rule *directive_rule(const char *name);

/* Appends the text without the directive's lines, and then a line with this value. */
void directives_set(struct bytes text, const char *name, const char *value, struct buffer *out);
/* Appends the text, in which a line of this user has only the password with this hash. */
void directives_set_password(struct bytes text, const char *user, const char *hash,
                             struct buffer *out);
