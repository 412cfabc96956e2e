executable('tests', [
    'test_shell.c', 'test_verdict.c',
  ],
  dependencies: [criterion, admin], override_options: quickly)
