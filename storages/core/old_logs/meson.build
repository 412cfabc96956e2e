storages_sources += files(
  'first_levels.c',
  'old_help.c',
  'old_rights.c',
)
