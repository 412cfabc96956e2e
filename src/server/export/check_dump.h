/* check_dump.h: hamok-server --check-dump FILE. It reads the whole file as a restore would, keeps
 * no keys, and prints the lines that docs/reference/raft-commands.md explains. */
#pragma once

#include "storages/snapshot/rdb_read.h"

/* What to append to the error of a file that cannot be loaded. */
const char *check_dump_advice(enum rdb_remedy remedy);

/* Takes the arguments after the option, and returns the exit status. */
int check_dump_main(int count, char **arguments);
