storages_sources += files('delivery.c')
