health_lib = static_library('health', files('health.c', 'severity.c'), include_directories: root,
  override_options: cold_options)
health = declare_dependency(link_with: health_lib, include_directories: root, dependencies: base)
