executable('tests', [
    'test_verdict.c',
  ],
  dependencies: [criterion, admin], override_options: quickly)
