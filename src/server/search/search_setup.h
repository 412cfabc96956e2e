/* search_setup.h: what the server provides to the search indexes: vector kernels and memory. */
#pragma once

#include "src/server/state/server_state.h"

/* The fastest ones that this CPU has. */
const struct vector_kernels *search_choose_kernels(void);
/* Its functions take the server as their driver. */
struct search_config search_setup(const struct config *config);
