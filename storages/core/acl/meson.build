storages_sources += files(
  'acl_check.c',
  'command_rights.c',
  'command_rules.c',
  'database_rules.c',
  'foreign_commands.c',
  'user.c',
  'user_comparison.c',
  'user_kills.c',
  'users.c',
)
