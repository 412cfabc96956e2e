harness_paths = ['-DHAMOK_SERVER_BUILT="@0@"'.format(hamok_server.full_path()),
  '-DHAMOK_PRELOAD_DIRECTORY="@0@"'.format(meson.current_build_dir()),
  '-DHAMOK_CONFINED="@0@"'.format(meson.current_source_dir() / 'confined')]
harness = declare_dependency(sources: files('harness.c', 'machine.c'), compile_args: harness_paths,
  dependencies: [base, criterion, hiredis, threads])

# A sanitizer's runtime must be the first library, so its builds have none of these.
if get_option('b_sanitize') == 'none'
  foreach name : ['failing_step', 'faulty_disk', 'killed_request', 'other_allocator', 'other_strtod',
      'shifted_clock', 'slow_purge', 'stopped_clock', 'tracer']
    shared_library(name, f'preload/@name@.c')
  endforeach
endif
