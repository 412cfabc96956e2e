storages_sources += files(
  'key_slot.c',
  'slot_index.c',
)
