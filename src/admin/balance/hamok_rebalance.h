/* hamok_rebalance.h: the program under its other name, hamok-rebalance. */
#pragma once

/* `words` follows the program's name, and ends with NULL. Returns the exit status. */
int hamok_rebalance_main(char **words);
