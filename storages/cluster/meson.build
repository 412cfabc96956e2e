storages_sources += files(
  'slot_rules.c',
)
