storages_sources += files(
  'document.c',
  'expression.c',
  'expression_functions.c',
  'expression_parse.c',
  'language.c',
  'schema.c',
  'schema_parse.c',
  'schema_print.c',
  'schema_set.c',
  'text_space.c',
  'word_list.c',
)
