/* pem.c: see pem.h. */
#include "base/config/pem.h"

enum { DER_SEQUENCE = 0x30 };

static const struct {
    const char *label, *instead;
} kinds[] = {
    [PEM_CERTIFICATE] =
        {"CERTIFICATE-----",
         "the file contains a certificate instead: check whether the files are swapped"},
    [PEM_KEY] = {"PRIVATE KEY-----",
                 "the file contains a private key instead: check whether the files are swapped"},
    [PEM_PARAMETERS] =
        {"DH PARAMETERS-----",
         "the file contains DH parameters instead: check whether the files are swapped"},
    {"CERTIFICATE REQUEST-----", "the file contains only a certificate request: have a CA sign it"},
    {"PUBLIC KEY-----", "the file contains only a public key"},
};

static bool contains(struct bytes text, const char *part) {
    return text.size > 0 && memmem(text.data, text.size, part, strlen(part)) != NULL;
}

const char *pem_problem(struct bytes text, enum pem_kind wanted) {
    if (contains(text, kinds[wanted].label)) return NULL;
    for (size_t i = 0; i < COUNT_OF(kinds); i++)
        if (contains(text, kinds[i].label)) return kinds[i].instead;
    size_t start = 0;
    while (start < text.size && byte_is_space(text.data[start]))
        start++;
    if (start == text.size) return "the file is empty";
    if (text.data[0] == DER_SEQUENCE)
        return "the file is in the binary format DER or PKCS #12: convert it to PEM";
    return "the file is not in PEM format";
}

bool pem_is_encrypted(struct bytes text) {
    return contains(text, "BEGIN ENCRYPTED PRIVATE KEY") ||
           contains(text, "Proc-Type: 4,ENCRYPTED");
}
