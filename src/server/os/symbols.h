/* symbols.h: names the function at an address of this program, from its ELF symbol table.
 *
 * Unlike the dynamic loader's table, this one has static functions. A lookup makes no system call
 * and allocates nothing, so it is safe in a signal handler and when memory has run out. */
#pragma once

#include <link.h>
#include <stddef.h>
#include <stdint.h>

struct symbols {
    const ElfW(Sym) * table; /* in the mapped program file */
    size_t count;            /* 0: the program is stripped, or could not be read */
    const char *names;
    uintptr_t base; /* where the program is loaded */
};

/* Maps the running program's file for the rest of the process. Its pages are read only on lookup.
 */
struct symbols symbols_open(void);
/* The name of the function that contains `address`, with the distance from its start in `offset`.
 * NULL if there is none, as for an address in a shared library. */
const char *symbols_find(const struct symbols *symbols, uintptr_t address, uintptr_t *offset);
