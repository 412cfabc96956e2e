/* searches.c: see searches.h. */
#include "tests/generator/searches.h"

#include "tests/generator/samples.h"

#define JSON_INDEX "ft.create j on json prefix 1 k " SEARCH_JSON_SCHEMA

const char search_indexes[] =
    "ft.create h prefix 1 k " SEARCH_HASH_SCHEMA ";" JSON_INDEX ";ft.aliasupdate live h|"
    "ft.create h filter @n<{d}+3 " SEARCH_HASH_SCHEMA ";" JSON_INDEX ";ft.aliasupdate live j";

void search_build(struct generator *generator, bool is_large, struct commands *commands) {
    uint32_t sample = generator->sample;
    generator->sample = sample_for_group(generator, "hash");
    sample_build(generator, is_large, commands);
    template_commands(generator,
                      "hset {key} a red{space}running{space}shoes{space}{n} p 13.{n},38.{n}|"
                      "hset {key} a the{space}shoe{space}runs{space}{binary}",
                      commands);
    generator->sample = sample_for_group(generator, "json");
    sample_build(generator, is_large, commands);
    template_commands(generator,
                      "json.merge {key} $ "
                      "{\"s\":\"red{space}shoe{space}{n}\",\"p\":\"13.{n},38.{n}\",\"v\":[{d}]}",
                      commands);
    generator->sample = sample;
    template_commands(generator, "ft.dropindex i{d};ft.dropindex i{d};ft.aliasdel a{d}", commands);
    template_commands(generator, search_indexes, commands);
}
