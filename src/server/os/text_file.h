/* text_file.h: small files read and replaced as a whole, at start and at an operator's word. False:
 * errno says why. */
#pragma once

#include <sys/types.h>

#include "base/buffer.h"

bool text_file_read(const char *path, struct buffer *text) MUST_USE;
/* Up to the end of what is open already. */
bool text_file_read_all(int fd, struct buffer *text) MUST_USE;
/* Atomic and durable: see durable_file.h. */
bool text_file_replace(const char *path, struct bytes text, mode_t mode) MUST_USE;
