/* secrets.h: passwords and other secrets. The texts stay valid until the program ends. */
#pragma once

/* 256 random bits, in hexadecimal. */
const char *secret_generate(void);
/* SHA-256 in hexadecimal, as in ACL rules. */
const char *secret_hash(const char *secret);
/* One line of standard input, which a terminal does not echo. An empty one ends the program. */
const char *secret_read(const char *name);
