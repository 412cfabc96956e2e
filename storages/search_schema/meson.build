storages_sources += files(
  'language.c',
  'schema.c',
  'schema_parse.c',
  'schema_print.c',
  'schema_set.c',
  'word_list.c',
)
