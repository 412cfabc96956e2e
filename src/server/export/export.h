/* export.h: hamok-server --export: writes an RDB file from a stopped node's snapshot and Raft log,
 * and changes nothing in its directory. */
#pragma once

/* Takes the arguments without the program's name, and returns the exit status. */
int export_main(int count, char **arguments);
