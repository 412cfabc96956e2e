/* file_users.h: reads and checks the users of this node's files: its `user` lines or its aclfile.
 */
#pragma once

#include "src/server/state/server_state.h"

/* Adds "name rule …" to `lines` for each user that the files name. A witness uses its users itself,
 * so it also gets their users_save() text in `of_witness`. False with one line in `error`. */
bool file_users_read(const struct server *server, struct log_arguments *lines,
                     struct buffer *of_witness, struct buffer *error) MUST_USE;
/* Fails if the configuration has both `user` lines and an aclfile. */
bool file_users_check_place(const struct config *config, struct buffer *error) MUST_USE;
