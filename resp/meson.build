resp_sources = files(
  'parse_reply.c',
  'reply.c',
  'request.c',
  'tracking_options.c',
)
resp_lib = static_library('resp', resp_sources, include_directories: root)
resp = declare_dependency(link_with: resp_lib, include_directories: root, dependencies: base)
