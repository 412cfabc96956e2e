/* sector_stamps.h: a log file that was used before, and reads as if it were new.
 *
 * The recovery tells a torn write from damage by sectors that are blank. In a file that was used
 * before none is. So a segment of format 2 says of each sector who wrote it: behind its header
 * stand cells, each of them a sector:
 *
 *   offset  size  field
 *        0   504  of the log
 *      504     4  low bits of the sequence of the segment that wrote it
 *      508     4  check of that, and of the cell's place
 *
 * What an earlier segment wrote reads as zeros. Where nothing was ever written all is zero, and
 * reads so. A cell whose seal is not valid is given as it is: then the records in it have to tell.
 *
 * Seals are below the log: its offsets leave them out. Whoever writes to a file puts them in, also
 * into a cell that is not full yet, behind its zeros. */
#pragma once

#include "base/bytes.h"

enum { CELL_SIZE = 512, CELL_LOG_SIZE = 504 };

/* Where in the file that byte of the log stands; from the first cell on. */
uint64_t sector_stamps_place(uint64_t offset);
/* How many bytes of log fit, the header counted in. */
uint64_t sector_stamps_capacity(uint64_t file_size);

/* The 8 bytes at the end of the cell that begins at `place`. */
void sector_stamps_seal(char *cell, uint64_t place, uint64_t sequence);

/* Of the cell that begins at `place` nothing is left if an earlier segment wrote it: before some of
 * it is written, and it gets this one's seal. */
void sector_stamps_claim(char *cell, uint64_t place, uint64_t sequence);

/* Turns whole cells, the first of them from `place`, into what the segment's log has there; returns
 * how many bytes that are. */
size_t sector_stamps_read(char *bytes, size_t size, uint64_t place, uint64_t sequence);
