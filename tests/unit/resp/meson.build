executable('tests', [
    'test_resp_parse_reply.c', 'test_resp_reply.c', 'test_resp_request.c',
  ],
  dependencies: [criterion, resp], override_options: quickly)
