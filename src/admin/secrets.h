/* secrets.h: passwords and other secrets. The texts stay valid until the program ends. */
#pragma once

/* 256 random bits, in hexadecimal. */
const char *secret_generate(void);
/* SHA-256 in hexadecimal, as in ACL rules. */
const char *secret_hash(const char *secret);
/* These follow the rule of base/config/secret_text.h, and end the program if it refuses the text.
 */
/* All of standard input, or one line from a terminal, which does not echo it. */
const char *secret_read(const char *name);
/* NULL if the file does not exist. */
const char *secret_read_file(const char *path);
