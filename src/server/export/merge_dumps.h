/* merge_dumps.h: hamok-server --merge-dumps OUT IN... It works offline, on the files of a backup of
 * all shards. See storages/snapshot/rdb_merge.h. */
#pragma once

/* `arguments` are those after the option. Returns the exit status. */
int merge_dumps_main(int count, char **arguments);
