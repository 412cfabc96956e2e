storages_sources += files(
  'slot_format.c',
  'slot_times.c',
  'slot_transfer.c',
)
