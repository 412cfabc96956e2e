storages_sources += files(
  'command_rights.c',
  'command_rules.c',
  'user.c',
  'user_judge.c',
  'users.c',
)
