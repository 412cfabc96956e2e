/* merge_dumps.h: hamok-server --merge-dumps, and --split-dumps for the program `hamok`. They work
 * offline, on the files of a backup. See storages/snapshot/rdb_merge.h. */
#pragma once

/* `arguments` are those after the option. Both return the exit status. */
int merge_dumps_main(int count, char **arguments);
int split_dumps_main(int count, char **arguments);
