# A sanitizer's runtime cannot be loaded into other programs.
if get_option('b_sanitize') != 'none' or get_option('fuzzing') or not hiredis.found()
  subdir_done()
endif
if not meson.get_compiler('c').has_function('posix_spawn_file_actions_addclosefrom_np')
  warning('libhamok is not built, because it needs glibc 2.34 or later.')
  subdir_done()
endif

bindir_from_libdir = run_command('realpath', '--canonicalize-missing', '--no-symlinks',
  '--relative-to', get_option('prefix') / get_option('libdir'), get_option('prefix') / get_option('bindir'),
  check: true).stdout().strip()

# The first number is in the library's name, and in the name of its Debian package.
libhamok = shared_library('hamok', 'hamok.c', version: '0.2.0', include_directories: root, dependencies: hiredis,
  c_args: f'-DHAMOK_BINDIR_FROM_LIBDIR="@bindir_from_libdir@"', link_depends: 'exports.map',
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'exports.map', install: true)
alias_target('libhamok', libhamok)
install_headers('hamok.h')
install_man('libhamok.3')
import('pkgconfig').generate(libhamok, requires: 'hiredis',
  description: 'Runs a Hamok node that ends with its application')
