/* secrets.c: see secrets.h. */
#include "src/admin/secrets.h"

#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <unistd.h>

#include "base/config/secret_text.h"
#include "src/admin/core/text.h"
#include "src/admin/files.h"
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

static const char *parse(struct bytes text, const char *name, const char *next) {
    const char *problem = secret_text_parse(&text);
    if (problem != NULL) misuse(next, "%s %s", name, problem);
    const char *warning = secret_text_warning(text);
    if (warning != NULL) fprintf(stderr, "Warning: %s %s.\n", name, warning);
    return formatted("%.*s", SPAN(text));
}

const char *secret_read(const char *name) {
    const char *next = "give it as one line of UTF-8 on standard input";
    if (!isatty(STDIN_FILENO)) return parse(file_read_from(STDIN_FILENO, name), name, next);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): only the main thread reads input */
    const char *line = getpass(formatted("Enter %s: ", name));
    return parse(bytes_of_text(line == NULL ? "" : line), name, next);
}

const char *secret_read_file(const char *path) {
    struct bytes text = file_read(path);
    return text.data == NULL ? NULL
                             : parse(text, path, "save the secret there as one line of UTF-8");
}
