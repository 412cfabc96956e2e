executable('tests', [
    'test_acl_lines.c', 'test_backup.c',
    'test_copy.c', 'test_members.c', 'test_rescue.c', 'test_restore_barrier.c', 'test_restore_plan.c',
    'test_settings.c', 'test_shell.c', 'test_sides.c', 'test_url.c', 'test_verdict.c',
  ],
  dependencies: [criterion, admin], override_options: quickly)
