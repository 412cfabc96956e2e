storages_sources += files('whole_unit.c')
