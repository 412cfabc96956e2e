project('hamok', 'c',
  version: '0.25.0', # The second number is the feature level (src/server/os/version.c).
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['c_std=gnu2x', 'buildtype=release', 'debug=true', 'warning_level=2', 'b_ndebug=false'])

if not meson.get_compiler('c').has_header('gnu/libc-version.h')
  error('Hamok needs Linux with glibc. README.md shows how to run it in containers on other systems.')
endif

# The language is C23 with GNU extensions. Debian 12's meson and GCC know it only as gnu2x.
add_project_arguments('-D_GNU_SOURCE', '-ffp-contract=off', '-fno-strict-aliasing',
  '-Wconversion', '-Wshadow', '-Wno-sign-conversion', '-Wstrict-prototypes', '-Wmissing-prototypes',
  '-Wno-missing-field-initializers', '-Wno-format-truncation', '-fno-omit-frame-pointer', language: 'c')
# From GCC 15 on, {0} would clear only the first member of a union, and leave the other bytes undefined.
add_project_arguments(meson.get_compiler('c').get_supported_arguments('-fzero-init-padding-bits=all'), language: 'c')
if meson.get_compiler('c').get_id() == 'clang'
  # Its -Wconversion also objects to enum constants that are used as numbers, and to CHECK(!"text").
  add_project_arguments('-Wno-enum-float-conversion', '-Wno-string-conversion', language: 'c')
endif
if get_option('optimization') in ['2', '3']
  # Small structs are cleared by vector stores: gcc's `rep stos` takes 17 ns for 200 bytes, not 4, and each command has one.
  add_project_arguments(meson.get_compiler('c').get_supported_arguments(
    '-mmemset-strategy=vector_loop:256:noalign,libcall:-1:noalign'), language: 'c')
endif
if host_machine.cpu_family() != 'x86_64'
  add_project_arguments('-fsigned-char', language: 'c') # As on x86-64, so that no result depends on it.
endif
# Each test program would repeat the optimization, so a build with the tests does without it. Code
# generation options are recorded in the objects; those that change results are repeated for the link.
without_lto = []
if (get_option('lto') and get_option('optimization') == '3' and not get_option('tests')
    and get_option('b_sanitize') == 'none' and meson.get_compiler('c').get_id() == 'gcc')
  add_project_arguments('-flto', language: 'c')
  add_project_link_arguments('-flto=auto', '-ffp-contract=off', '-fno-strict-aliasing',
    '-fno-omit-frame-pointer', language: 'c')
  without_lto = ['-fno-lto']
endif
if get_option('b_pgo') != 'off'
  # For scripts/build-pgo. By default, GCC would optimize for size all that the training reaches rarely or never.
  pgo_arguments = ['-fprofile-partial-training', '--param=hot-bb-count-ws-permille=999',
    '--param=hot-bb-count-fraction=100000', '-fno-semantic-interposition']
  add_project_arguments(pgo_arguments, language: 'c')
  add_project_link_arguments(pgo_arguments, language: 'c')
endif
if get_option('b_sanitize') != 'none'
  add_project_arguments('-fno-sanitize-recover=all', language: 'c')
endif
if get_option('b_sanitize').contains('address') and meson.get_compiler('c').get_id() == 'gcc'
  # The shared runtime is slower at every call, and each start of a position-independent program
  # relocates the sanitizers' tables. -rdynamic lets the runtime intercept the calls of shared libraries.
  add_project_link_arguments('-static-libasan', '-static-libubsan', '-rdynamic', '-no-pie', language: 'c')
endif
if get_option('fuzzing')
  # Every library is instrumented; only the targets link libFuzzer's main (tests/fuzz/meson.build).
  # Warnings are gcc's affair: clang has others under the same names.
  fuzzing_arguments = ['-fsanitize=fuzzer-no-link,address,undefined',
    '-fprofile-instr-generate', '-fcoverage-mapping']
  add_project_arguments(fuzzing_arguments + ['-fno-sanitize-recover=all', '-w'], language: 'c')
  add_project_link_arguments(fuzzing_arguments, language: 'c')
endif
if get_option('tests') or get_option('injected_bugs')
  add_project_arguments('-DHAMOK_INJECTED_BUGS=1', language: 'c') # See INJECTED() in base/check.h.
endif
if get_option('tiny_limits')
  # A test profile: chunks, segments and tails so small that every bound is met in a unit test.
  add_project_arguments('-DHAMOK_TINY_LIMITS=1', language: 'c')
endif
# For the libraries that scripts/coverage measures. All other code stays optimized, so the tests run faster.
gcov_arguments = get_option('gcov') ? ['--coverage'] : []
gcov_options = get_option('gcov') ? ['optimization=0', 'debug=false'] : []

# With units, the compiler starts and reads the headers once for a folder, and not for each file. At -O2, the folders
# that are not on the path of common commands get -O1, so the three large libraries have a cold part.
units = get_option('units')
write_units = units ? find_program('scripts/write-units') : []
cold_options = units and get_option('optimization') == '2' ? ['optimization=1'] : []

root = include_directories('.')
xxhash = dependency('libxxhash')
stemmer = meson.get_compiler('c').find_library('stemmer', has_headers: 'libstemmer.h')
utf8proc = dependency('libutf8proc')
libm = meson.get_compiler('c').find_library('m', required: false)

subdir('base')
subdir('resp')
subdir('raft')
subdir('storages')
subdir('src')
subdir('tests')

install_data('docs/NOTICE', install_dir: get_option('datadir') / 'doc/hamok-server')
install_data('scripts/monitoring/alerts.yml', 'scripts/monitoring/dashboard.json',
  install_dir: get_option('datadir') / 'hamok/monitoring')
