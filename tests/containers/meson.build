# The container image, the Compose file and the Helm chart. See README.md.
test('entrypoint', find_program('test-entrypoint'), args: [hamok_server], suite: ['cluster', 'once'], timeout: 120)
if get_option('b_sanitize') == 'none' and not get_option('b_coverage')
  image_cache = meson.project_build_root() / 'containers'
  long_and_alone = {'suite': ['package', 'long'], 'timeout': 1800, 'is_parallel': false}
  test('image', find_program('test-image'), args: [image_cache], kwargs: long_and_alone)
  test('replace_redis', find_program('test-replace-redis'),
    args: [image_cache, hamok_server, meson.project_build_root() / 'npm'], kwargs: long_and_alone)
  test('compose', find_program('test-compose'), args: [image_cache, hamok_server], kwargs: long_and_alone)
  test('chart', find_program('test-chart'), kwargs: long_and_alone)
  test('kubernetes', find_program('test-kubernetes'), args: [image_cache, hamok_server], kwargs: long_and_alone)
endif
