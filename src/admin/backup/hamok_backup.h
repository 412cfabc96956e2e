/* hamok_backup.h: the program under its other name, hamok-backup. */
#pragma once

/* `words` are the arguments without the program's name, and then NULL. Returns the exit status. */
int hamok_backup_main(char **words);
