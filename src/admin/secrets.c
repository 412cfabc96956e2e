/* secrets.c: see secrets.h. */
#include "src/admin/secrets.h"

#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <unistd.h>

#include "src/admin/core/address.h"
#include "src/admin/terminal.h"

static const char *hexadecimal(const unsigned char bytes[static SHA256_DIGEST_LENGTH]) {
    char digits[2 * SHA256_DIGEST_LENGTH + 1];
    for (size_t i = 0; i < SHA256_DIGEST_LENGTH; i++)
        snprintf(digits + 2 * i, 3, "%02x", bytes[i]);
    return formatted("%s", digits);
}

const char *secret_generate(void) {
    unsigned char bytes[SHA256_DIGEST_LENGTH];
    if (RAND_bytes(bytes, sizeof(bytes)) != 1)
        fail("check the installation of OpenSSL", "cannot get random bytes");
    return hexadecimal(bytes);
}

const char *secret_hash(const char *secret) {
    unsigned char hash[SHA256_DIGEST_LENGTH];
    SHA256((const unsigned char *)secret, strlen(secret), hash);
    return hexadecimal(hash);
}

const char *secret_read(const char *name) {
    char line[LOGIN_SIZE + 1];
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only the main thread reads input */
    const char *text = isatty(STDIN_FILENO) ? getpass(formatted("Enter %s: ", name))
                                            : fgets(line, sizeof(line), stdin);
    size_t size = text == NULL ? 0 : strcspn(text, "\r\n");
    if (size == 0 || size >= LOGIN_SIZE)
        misuse("give it as one line on standard input", "%s is %s", name,
               size == 0 ? "empty" : "too long");
    return formatted("%.*s", (int)size, text);
}
