storages_sources += files(
  'config_command.c',
  'definition_commands.c',
  'drop_documents.c',
  'info_command.c',
  'parse_query.c',
  'parse_ranges.c',
  'parse_search.c',
  'parse_terms.c',
  'parse_vectors.c',
  'parser.c',
  'query_access.c',
)
