/* check_dump.h: hamok-server --check-dump FILE. It reads the whole file as a restore would, keeps
 * no keys, and prints the lines that docs/reference/raft-commands.md lists. */
#pragma once

/* Takes the arguments after the option, and returns the exit status. */
int check_dump_main(int count, char **arguments);
