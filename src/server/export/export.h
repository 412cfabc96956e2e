/* export.h: hamok-server --export and --list: replays a node's snapshots and Raft log to write an
 * RDB file or to find a mistake, and changes nothing in its directory. It also starts --recover
 * (recover.h), which shares the options and the replay. */
#pragma once

/* Takes the arguments without the program's name, and returns the exit status. */
int export_main(int count, char **arguments);
