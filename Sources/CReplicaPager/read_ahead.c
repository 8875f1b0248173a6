// Reads several pages with one system call while a connection reads the file in order, as a scan does.
//
// A page leaves the buffer only if rp_is_current proves that a read from the file would now return the same bytes. In
// all other cases, the caller reads that page alone, and only this read can fail or report damage.

#include <stdlib.h>
#include <string.h>

#include "internal.h"

#define MAXIMUM_PAGES 16
// Shorter runs, such as the overflow pages of one row, would not use enough of the buffer.
#define MINIMUM_RUN 8

static bool contains(const rp_read_ahead *ahead, uint32_t pgno) {
    return pgno >= ahead->first && pgno - ahead->first < ahead->count;
}

// Reads half as many pages as the run has so far, which limits the waste at its end.
static void fill(rp_read_ahead *ahead, rp_database *database, uint32_t pgno, bool may_block) {
    if (ahead->pages == NULL) ahead->pages = malloc(MAXIMUM_PAGES * RP_PAGE_SIZE);
    if (ahead->pages == NULL) return;
    ahead->generation = rp_checksums_generation(&database->checksums);
    ahead->first = pgno;
    ahead->count = rp_file_read_pages(&database->file, ahead->pages, pgno, ahead->run / 2, may_block);
}

bool rp_read_ahead_take(rp_read_ahead *ahead, rp_database *database, uint32_t pgno, void *bytes, bool may_block) {
    // A scan skips the interior pages between its leaves, because it has read them earlier.
    bool continues = pgno > ahead->previous && pgno - ahead->previous <= 2;
    ahead->previous = pgno;
    if (!continues) ahead->run = 0;
    if (ahead->run < 2 * MAXIMUM_PAGES) ahead->run++;

    if (!contains(ahead, pgno)) {
        if (ahead->run < MINIMUM_RUN) return false;
        fill(ahead, database, pgno, may_block);
    }
    if (contains(ahead, pgno)) {
        const uint8_t *page = ahead->pages + (size_t)(pgno - ahead->first) * RP_PAGE_SIZE;
        if (rp_is_current(&database->checksums, ahead->generation, pgno, page)) {
            memcpy(bytes, page, RP_PAGE_SIZE);
            return true;
        }
    }
    // Start a new run, so that a long checkpoint does not cause a useless read ahead for every page.
    ahead->count = ahead->run = 0;
    return false;
}

void rp_read_ahead_end(rp_read_ahead *ahead) {
    free(ahead->pages);
    *ahead = (rp_read_ahead){0};
}
