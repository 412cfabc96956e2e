/* version.c: see version.h. A file of its own, so that a new commit recompiles nothing else. */
#include "src/server/os/version.h"

#include "src/server/commit.h"
#include "storages/core/keyspace/storages.h"

_Static_assert(HAMOK_VERSION_MINOR == LEVEL_NEWEST,
               "a new feature level needs a new version in meson.build and in the upgrade table");

const char *version_commit(void) {
    return HAMOK_COMMIT;
}
