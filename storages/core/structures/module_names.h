/* module_names.h: a short list of Redis modules, for messages. */
#pragma once

enum { MODULE_NAME_SIZE = 10 }; /* always nine letters, and a zero */

/* The first eight distinct names, separated by ", ". Zeroed: none. */
struct module_names {
    char text[8 * (MODULE_NAME_SIZE + 1)];
};

void module_names_add(struct module_names *names, const char name[static MODULE_NAME_SIZE]);
