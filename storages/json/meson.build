storages_sources += files(
  'json_arithmetic.c',
  'json_cbor.c',
  'json_decimal.c',
  'json_number.c',
  'json_regex.c',
  'json_regex_characters.c',
  'json_regex_program.c',
)
