agent_core_sources = files(
  'core/agent.c',
  'core/channels.c',
  'core/link.c',
  'core/names.c',
  'core/nodes.c',
  'core/order.c',
  'core/ping.c',
  'core/session.c',
)
agent_core = declare_dependency(dependencies: [base, resp], include_directories: root,
  link_with: static_library('agent_core', agent_core_sources, include_directories: root))

agent = declare_dependency(dependencies: [agent_core, net],
  link_with: static_library('agent', 'connections.c', 'service.c', include_directories: root))
