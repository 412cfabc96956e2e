/* no_certificates.c: linked into every Criterion program, in place of a function of mbedTLS.
 *
 * Criterion starts a process for each test, and each initializes libgit2, which Criterion uses only
 * to print diffs. libgit2 then parses all of the system's CA certificates, which takes longer than
 * most tests. Hamok's TLS is OpenSSL, and is not affected. */

int mbedtls_x509_crt_parse_file(void *chain, const char *path);

int mbedtls_x509_crt_parse_file(void *chain, const char *path) {
    (void)chain;
    (void)path;
    return 0;
}
