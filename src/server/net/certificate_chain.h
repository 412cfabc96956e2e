/* certificate_chain.h: whether a node's own certificate is accepted, and when it stops working.
 *
 * The expiry depends on the certificate, on the CAs through which it is verified, and on there
 * being any valid CA to verify the other side. Other certificates in the files do not count. */
#pragma once

#include <openssl/types.h>
#include <stdbool.h>
#include <stdint.h>

struct chain_expiry {
    int64_t at_s;        /* Unix time */
    char authority[256]; /* the subject of the CA that expires then; empty for the leaf */
};

/* `ssl` has its certificate and its CAs. `directory` is the one with further CAs, or NULL. Reads
 * files. */
struct chain_expiry certificate_chain_expiry(SSL_CTX *ssl, const char *directory);

/* Why the CAs of `ssl` reject its certificate as that of a client or a server, apart from its
 * dates. NULL if they accept it. Reads files. */
const char *certificate_chain_problem(SSL_CTX *ssl, bool as_client);

/* Unix time in seconds; 0 if it is malformed. */
int64_t certificate_unix_time(const ASN1_TIME *moment);
