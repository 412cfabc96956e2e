/* module_names.c: see module_names.h. */
#include "storages/core/structures/module_names.h"

#include <string.h>

void module_names_add(struct module_names *names, const char name[static MODULE_NAME_SIZE]) {
    size_t size = strlen(names->text);
    for (size_t at = 0; at < size; at += MODULE_NAME_SIZE + 1)
        if (memcmp(names->text + at, name, MODULE_NAME_SIZE - 1) == 0) return;
    if (size + 2 + MODULE_NAME_SIZE > sizeof(names->text)) return;
    if (size > 0) {
        names->text[size++] = ',';
        names->text[size++] = ' ';
    }
    memcpy(names->text + size, name, MODULE_NAME_SIZE);
}
