/* SHA-1 by its published values (FIPS 180-4), and texts whose padding needs a block more. */
#include "base/sha1.h"

#include <criterion/criterion.h>

#include "base/buffer.h"

static const struct {
    const char *text;
    uint32_t times;
    const char *digest;
} cases[] = {
    {"", 1, "da39a3ee5e6b4b0d3255bfef95601890afd80709"},
    {"abc", 1, "a9993e364706816aba3e25717850c26c9cd0d89d"},
    {"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq", 1,
     "84983e441c3bd26ebaae4aa1f95129e5e54670f1"},
    {"a", 1000000, "34aa973cd4c4daa4f61eeb2bdbad27316534016f"},
    {"return 1", 1, "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"}, /* as Redis names it */
};

Test(sha1, published_values) {
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer text = {0};
        for (uint32_t n = 0; n < cases[i].times; n++)
            buffer_append_bytes(&text, bytes_of_text(cases[i].text));
        char digest[SHA1_TEXT_SIZE + 1] = {0};
        sha1_text(buffer_bytes(&text), digest);
        cr_expect_str_eq(digest, cases[i].digest);
        buffer_clear(&text);
    }
}
