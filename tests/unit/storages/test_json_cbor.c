/* The CBOR in which RedisJSON stores documents. Inputs are written in hex. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "storages/json/json_cbor.h"

struct document {
    const char *hex, *text;
};

/* From DUMP and JSON.GET of RedisJSON 8.8.0. */
static const struct document recorded[] = {
    {"a46170f4617583616df4f56171d840449dfbd5536172f95664",
     "{\"p\":false,\"u\":[\"m\",false,true],\"q\":[157,251,213,83],\"r\":102.25}"},
    {"f6", "null"},
    {"6ae697a5e69cac20227122", "\"日本 \\\"q\\\"\""},
    {"24", "-5"},
    {"f94000", "2.0"},
    {"83a08060", "[{},[],\"\"]"},
    {"a1617691f60017181818ff1901001a000100001b00000001000000001b7fffffffffffffff1bffffffffffffffff2"
     "038183b7ffffffffffffffff93e00fa47c35040fb3fb999999999999afb7e37e43c8800759c",
     "{\"v\":[null,0,23,24,255,256,65536,4294967296,9223372036854775807,18446744073709551615,-1,-"
     "25,-9223372036854775808,1.5,100000.5,0.1,1e300]}"},
    {"d8484301fe03", "[1,-2,3]"},
    {"d84042c801", "[200,1]"},
    {"d84d44d4fe0500", "[-300,5]"},
    {"d8454460ea0100", "[60000,1]"},
    {"d84e4890eefeff01000000", "[-70000,1]"},
    {"d8464800286bee01000000", "[4000000000,1]"},
    {"d84f500000000000ffffff0100000000000000", "[-1099511627776,1]"},
    {"d84750ffffffffffffffff0100000000000000", "[18446744073709551615,1]"},
    {"d854440038003e", "[0.5,1.5]"},
    {"da00010000440048003f", "[131072.0,0.5]"},
    {"d855484050c3470000803e", "[100000.5,0.25]"},
    {"d856509a9999999999b93f9a99999999990540", "[0.1,2.7]"},
};

static const struct document constructed[] = {
    {"68001f0a095c227f2f", "\"\\u0000\\u001f\\n\\t\\\\\\\"\x7f/\""},
    {"790002c3a9", "\"é\""},
    {"83f93555f98000f90001", "[0.333251953125,-0.0,5.960464477539063e-8]"},
    {"d85446553500800100", "[0.3333,-0.0,6e-8]"},
    {"82fa3dcccccdd85544cdcccc3d", "[0.10000000149011612,[0.1]]"},
    {"da00010000428947", "[70144.0]"},
    {"d84040", "[]"},
};

static struct buffer from_hex(const char *hex) {
    struct buffer bytes = {0};
    for (; *hex != '\0'; hex += 2)
        buffer_append_byte(&bytes, (char)strtol((char[]){hex[0], hex[1], '\0'}, NULL, 16));
    return bytes;
}

static void expect_error(struct bytes cbor, size_t size_max, enum json_cbor_result error,
                         const char *name) {
    struct buffer out = {0};
    buffer_append_byte(&out, '>');
    cr_expect_eq(json_cbor_to_text(cbor, size_max, &out), error, "%s", name);
    cr_expect(bytes_equal(buffer_bytes(&out), BYTES(">")), "%s", name);
    buffer_clear(&out);
}

static void check_document(struct document document) {
    struct buffer cbor = from_hex(document.hex), out = {0};
    struct bytes text = bytes_of_text(document.text);
    buffer_append_byte(&out, '>');
    cr_expect_eq(json_cbor_to_text(buffer_bytes(&cbor), text.size, &out), JSON_CBOR_DONE, "%s",
                 document.hex);
    cr_expect(bytes_equal(bytes_of(out.data + 1, out.size - 1), text), "%.*s", (int)out.size,
              out.data);
    for (size_t size = 0; size < text.size; size++)
        expect_error(buffer_bytes(&cbor), size, JSON_CBOR_TOO_LARGE, document.hex);
    for (size_t size = 0; size < cbor.size; size++)
        expect_error(bytes_of(cbor.data, size), SIZE_MAX, JSON_CBOR_MALFORMED, document.hex);
    buffer_clear(&cbor);
    buffer_clear(&out);
}

Test(json_cbor, documents_and_their_truncations) {
    for (size_t i = 0; i < COUNT_OF(recorded); i++)
        check_document(recorded[i]);
    for (size_t i = 0; i < COUNT_OF(constructed); i++)
        check_document(constructed[i]);
}

Test(json_cbor, malformed_inputs) {
    static const struct {
        const char *hex, *name;
    } cases[] = {
        {"0000", "trailing byte"},
        {"1c", "reserved size"},
        {"9fff", "indefinite length"},
        {"3b8000000000000000", "below INT64_MIN"},
        {"4100", "byte string"},
        {"a10101", "name is a number"},
        {"f7", "undefined"},
        {"f814", "false in two bytes"},
        {"f97c00", "infinity"},
        {"fa7fc00000", "NaN"},
        {"d85442007e", "NaN in a typed array"},
        {"c140", "unknown tag"},
        {"d84080", "tag before an array"},
        {"d84543000000", "partial element"},
        {"9bffffffffffffffff00", "huge array"},
        {"7bffffffffffffffff00", "huge string"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct buffer cbor = from_hex(cases[i].hex);
        expect_error(buffer_bytes(&cbor), SIZE_MAX, JSON_CBOR_MALFORMED, cases[i].name);
        buffer_clear(&cbor);
    }
}

Test(json_cbor, nesting_is_limited) {
    static char cbor[1000000];
    memset(cbor, 0x81, sizeof(cbor));
    cbor[sizeof(cbor) - 1] = 0;
    expect_error(bytes_of(cbor, sizeof(cbor)), SIZE_MAX, JSON_CBOR_MALFORMED, "deep");
    struct buffer out = {0};
    cr_expect_eq(json_cbor_to_text(bytes_of(cbor + sizeof(cbor) - 128, 128), SIZE_MAX, &out),
                 JSON_CBOR_DONE);
    cr_expect_eq(out.size, 2 * 127 + 1);
    buffer_clear(&out);
}
