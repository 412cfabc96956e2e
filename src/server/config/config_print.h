/* config_print.h: reads configuration files for scripts, so that they need no parser.
 *
 * The arguments follow the option. These functions return the exit status. */
#pragma once

#include <stdbool.h>

/* hamok-server --print-config FILE [witness]: checks the file's form, and prints it normalized. */
int config_print_file(const char *path, bool is_for_witness);
/* hamok-server --print-directive KEY [FILE...] [--DIRECTIVE VALUE...]: prints the last value. The
 * status is 1 if there is none, and 2 if a file cannot be read. */
int config_print_directive(int count, char *const *arguments);
