storages_sources = files('state_parts.c', 'types.c')
subdir('core')
subdir('record')
subdir('map')
subdir('queue')
subdir('emitter')
subdir('set')
subdir('sorted_set')
subdir('stream')
subdir('filter')
subdir('top_k')
subdir('t_digest')
subdir('json')
subdir('suggestion')
subdir('time_series')
subdir('search')
subdir('vector_set')
subdir('generic')
subdir('snapshot')
subdir('shards')
storages_settings = {'include_directories': root, 'dependencies': [stemmer, utf8proc]}
storages_cold = []
if units
  cold = run_command(write_units, '--cold', storages_sources, check: true).stdout().strip().split('\n')
  storages_cold = static_library('storages_cold', cold, kwargs: storages_settings, override_options: cold_options,
    build_by_default: false).extract_all_objects(recursive: false)
  storages_sources = run_command(write_units, '--hot', storages_sources, check: true).stdout().strip().split('\n')
endif
storages_lib = static_library('storages', storages_sources, objects: storages_cold, kwargs: storages_settings)
storages = declare_dependency(link_with: storages_lib, include_directories: root,
  dependencies: [resp, stemmer, utf8proc])
