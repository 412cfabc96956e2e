storages_sources += files(
)
