/* library_power.c: the linker redirects the interpreter's calls of pow here (--wrap, meson.build).
 *
 * It is an object of its own, because gold links it into programs that use no Lua library. */
#include "storages/core/structures/power.h"

// NOLINTBEGIN(bugprone-reserved-identifier): the linker's name
double __wrap_pow(double x, double y);

double __wrap_pow(double x, double y) {
    return power(x, y);
}
// NOLINTEND(bugprone-reserved-identifier)
