/* pem.h: explains why a TLS library has rejected a file, from the labels in its text. */
#pragma once

#include "base/bytes.h"

enum pem_kind { PEM_CERTIFICATE, PEM_KEY, PEM_PARAMETERS };

/* A phrase about the file. NULL if it has the wanted kind of block, which may still be corrupt. */
const char *pem_problem(struct bytes text, enum pem_kind wanted);
bool pem_is_encrypted(struct bytes text);
