/* certificate_chain.h: when TLS with a certificate stops working because something has expired.
 *
 * That depends on the certificate, on the CAs through which it is verified, and on there being any
 * valid CA to verify the other side. Other certificates in the files do not count. */
#pragma once

#include <openssl/types.h>
#include <stdint.h>

struct chain_expiry {
    int64_t at_s;        /* Unix time */
    char authority[256]; /* the subject of the CA that expires then; empty for the leaf */
};

/* `ssl` has its certificate and its CAs. `directory` is the one with further CAs, or NULL. Reads
 * files. */
struct chain_expiry certificate_chain_expiry(SSL_CTX *ssl, const char *directory);

/* Unix time in seconds; 0 if it is malformed. */
int64_t certificate_unix_time(const ASN1_TIME *moment);
