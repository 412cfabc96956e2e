resp_sources = files(
  'agent_frame.c',
  'parse_reply.c',
  'reply.c',
  'request.c',
  'tracking_options.c',
)
if units
  resp_sources = run_command(write_units, resp_sources, check: true).stdout().strip().split('\n')
endif
resp_lib = static_library('resp', resp_sources, include_directories: root)
resp = declare_dependency(link_with: resp_lib, include_directories: root, dependencies: base)
