/* allocator_page.h: the unit in which jemalloc takes and returns memory. Smaller blocks share
 * pages.
 *
 * Distributions build jemalloc for the largest page that a kernel of the architecture may use. On
 * arm64 that is 64 KiB, also under a kernel with pages of 4 KiB. */
#pragma once

#ifdef __aarch64__
enum { ALLOCATOR_PAGE = 64 << 10 };
#else
enum { ALLOCATOR_PAGE = 4 << 10 };
#endif
