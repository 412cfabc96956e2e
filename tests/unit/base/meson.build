executable('tests', [
    'test_base.c', 'test_config_edit.c', 'test_crc64.c', 'test_glob.c', 'test_histogram.c', 'test_integers.c',
    'test_lzf.c', 'test_number.c', 'test_offset_index.c', 'test_packed.c', 'test_printable.c', 'test_sha1.c',
    'test_sort_least.c', 'test_table.c', 'test_time_text.c',
  ],
  dependencies: [criterion, base, libm], override_options: quickly)
