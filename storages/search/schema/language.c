/* language.c: the names of the languages; see schema.h. */
#include "storages/search/schema/schema.h"

/* In the order of the numbers in Redis's dumps. */
static const char *const names[] = {
    "english",   "arabic",     "basque",     "catalan", "chinese",    "danish",
    "dutch",     "finnish",    "french",     "german",  "greek",      "hindi",
    "hungarian", "italian",    "indonesian", "irish",   "lithuanian", "nepali",
    "norwegian", "portuguese", "romanian",   "russian", "spanish",    "swedish",
    "tamil",     "turkish",    "armenian",   "serbian", "yiddish",
};
_Static_assert(COUNT_OF(names) == LANGUAGE_COUNT, "each language has a name");

const char *language_name(enum language language) {
    CHECK(language < LANGUAGE_COUNT);
    return names[language];
}

bool language_parse(struct bytes name, enum language *language) {
    for (unsigned i = 0; i < LANGUAGE_COUNT; i++) {
        if (i == LANGUAGE_CHINESE || !bytes_equal_ignoring_case(name, bytes_of_text(names[i])))
            continue;
        *language = (enum language)i;
        return true;
    }
    return false;
}
