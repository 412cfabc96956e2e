/* convert_dump.h: hamok-server --convert-dump IN OUT --for valkey|redis-7.0|redis-8. It works
 * offline, on files only; storages/snapshot/rdb_convert.h does the conversion. */
#pragma once

#include <stdbool.h>

/* Both take the arguments without the program's name. */
bool convert_dump_is_requested(int count, char **arguments);
/* Returns the exit status. */
int convert_dump_main(int count, char **arguments);
