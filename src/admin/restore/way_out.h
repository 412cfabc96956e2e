/* way_out.h: what a restore tells the user, and which files it removes, if it ends early. */
#pragma once

/* From now on, SIGINT, SIGTERM and SIGHUP print the way out. */
void way_out_begin(void);
/* The state of the cluster's data, and the user's next step if the program ends now. */
void way_out_set(const char *next);
const char *way_out(void);
/* The file is removed when the program ends, and then the folder if it is empty. Either may be
 * NULL. A later call replaces them. */
void way_out_remove(const char *folder, const char *file);
