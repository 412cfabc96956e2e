/* exports.h: what a new member gets from the replies of the data nodes to CONFIG EXPORT. */
#pragma once

#include "base/buffer.h"

/* One item of a reply to CONFIG CHECK. A text that does not apply is empty. */
struct directive {
    const char *name; /* never an alias; empty if the node does not know it */
    const char *flags, *mistake, *edit, *problem, *loss;
};

bool directive_has(const struct directive *directive, const char *flag);

/* Appends the directive's lines in a configuration, spelled as CONFIG EXPORT spells them. */
void exports_find(struct bytes text, const char *name, struct buffer *lines);

enum agreement {
    EXPORTS_AGREE,
    EXPORTS_CHOSEN,   /* they differ, but a new node needs one of the values */
    EXPORTS_DISPUTED, /* they differ, and there are no lines */
};

/* Appends the directive's lines for a new node: none for the default. The first export decides, but
 * of renamed commands the longest list does. */
enum agreement exports_choose(const struct bytes *exports, size_t count,
                              const struct directive *directive, struct buffer *lines);

/* Gives `text` the chosen lines in place of those for the directive, which it spells `name`. A line
 * that no export has stays, unless the node could not take the others' value after its join. So
 * does the renaming of another command. Returns whether a line was changed or removed. */
bool exports_merge(struct buffer *text, const char *name, const struct directive *directive,
                   struct bytes lines);
