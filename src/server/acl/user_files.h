/* user_files.h: the file that `aclfile` names. Errors are in Redis's words; no password stands in
 * them.
 *
 * What is read becomes the arguments of RAFT USERS, a line for each user, passwords as digests. */
#pragma once

#include "src/server/config/config.h"
#include "src/server/config/log_arguments.h"

/* The text of an ACL file. If it leaves "default" out, that user stays as it is, where Redis would
 * open it to everybody. False: `errors` says what is wrong in each line. */
bool user_files_read_text(const char *name, struct bytes text, const struct user_rules *by,
                          struct log_arguments *arguments, struct buffer *errors) MUST_USE;
/* The same from a file, which may begin with a byte-order mark. */
bool user_files_read(const char *name, const struct user_rules *by, struct log_arguments *arguments,
                     struct buffer *errors) MUST_USE;
/* Only reads the file, for user_files_read_text(). Any thread may call it. */
bool user_files_fetch(const char *name, struct buffer *lines, struct buffer *errors) MUST_USE;
/* For a text that is known to be valid: its lines. */
void user_files_list_named(struct bytes text, struct log_arguments *lines);
/* The same, but faster, for a text that ACL SAVE has printed. */
void user_files_list_saved(struct bytes text, struct log_arguments *lines);
/* Appends `text`, in which the users of `items` have their lines from the ACL file `newer`. */
void user_files_merge(struct bytes text, const struct config_items *items, struct bytes newer,
                      struct buffer *out);
/* Replaces the file. False with errno. */
bool user_files_write(const char *name, struct bytes text) MUST_USE;
