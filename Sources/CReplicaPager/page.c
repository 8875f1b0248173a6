// Page images with reference counts, in memory or in a spill file.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "internal.h"

// MARK: Spill files

// The number of pages above which closing a file takes too long for a thread that holds locks.
#define LARGE_SPILL 16384
// The number of pages up to which a file can stay in the system's cache, which is 512 MiB.
#define CACHED_SPILL 131072

struct rp_spill {
    atomic_uint references; // one for its writer, and one for each page
    uint32_t count;         // only its writer uses this
    uint32_t written_back;  // the same
    rp_room room;           // the same
    int fd;
    rp_database *database;
};

static int create_spill(rp_database *database, rp_spill **out) {
    rp_spill *spill = malloc(sizeof *spill);
    char *path = rp_temporary_path(database->file.path);
    int rc = spill == NULL || path == NULL ? SQLITE_NOMEM : SQLITE_OK;
    int fd = rc == SQLITE_OK ? open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;
    if (fd >= 0) {
        unlink(path);
        *spill = (rp_spill){.references = 1, .fd = fd, .database = database};
        atomic_fetch_add(&database->spills, 1);
        *out = spill;
    } else {
        if (rc == SQLITE_OK) rc = rp_write_error(SQLITE_IOERR_WRITE);
        free(spill);
    }
    sqlite3_free(path);
    return rc;
}

static void *close_file(void *fd) {
    close((int)(intptr_t)fd);
    return NULL;
}

int rp_spill_reserve(rp_database *database, rp_spill **spill) {
    int rc = *spill == NULL ? create_spill(database, spill) : SQLITE_OK;
    if (rc != SQLITE_OK) return rc;
    int64_t size = ((int64_t)(*spill)->count + 1) * RP_PAGE_SIZE;
    return rp_room_extend(&(*spill)->room, database->quota, size) ? SQLITE_OK : rp_disk_full();
}

void rp_spill_finish(rp_spill *spill) {
    if (spill != NULL) rp_room_release(&spill->room, spill->database->quota);
}

void rp_spill_release(rp_spill *spill) {
    if (spill == NULL || atomic_fetch_sub_explicit(&spill->references, 1, memory_order_acq_rel) != 1) return;
    rp_spill_finish(spill);
    pthread_t thread;
    if (spill->count > LARGE_SPILL && pthread_create(&thread, NULL, close_file, (void *)(intptr_t)spill->fd) == 0) {
        pthread_detach(thread);
    } else {
        close(spill->fd);
    }
    atomic_fetch_sub(&spill->database->spills, 1);
    free(spill);
}

static off_t offset_of(uint32_t slot) { return (off_t)(slot - 1) * RP_PAGE_SIZE; }

// Any number except that of the lock-byte page gives the same checksum.
static uint32_t checksum_of(const void *bytes) { return rp_page_checksum(bytes, 1); }

static int write_slots(rp_spill *spill, uint32_t first, uint32_t count, const uint8_t *bytes) {
    size_t size = (size_t)count * RP_PAGE_SIZE;
    for (size_t done = 0; done < size;) {
        ssize_t written = pwrite(spill->fd, bytes + done, size - done, offset_of(first) + (off_t)done);
        if (written < 0 && errno == EINTR) continue;
        if (written <= 0) return written == 0 ? rp_disk_full() : rp_write_error(SQLITE_IOERR_WRITE);
        done += (size_t)written;
    }
    return SQLITE_OK;
}

// Writes a large file back in steps, twice as fast as it grows until the disk has caught up.
static void write_back(rp_spill *spill) {
    if (spill->count <= CACHED_SPILL) return;
    uint64_t goal = 2 * (uint64_t)(spill->count - CACHED_SPILL);
    if (goal > spill->count) goal = spill->count;
    for (; spill->written_back + RP_STEP_PAGES <= goal; spill->written_back += RP_STEP_PAGES) {
        rp_write_back(spill->fd, offset_of(spill->written_back + 1), RP_STEP_PAGES * RP_PAGE_SIZE);
    }
}

int rp_page_spill(rp_database *database, rp_spill **spill, const uint8_t *bytes, uint32_t count, rp_page **pages) {
    int rc = *spill == NULL ? create_spill(database, spill) : SQLITE_OK;
    if (rc == SQLITE_OK) rc = write_slots(*spill, (*spill)->count + 1, count, bytes);
    if (rc != SQLITE_OK) return rc;
    for (uint32_t i = 0; i < count; i++) {
        rp_page *page = pages[i] = malloc(sizeof *page);
        if (page == NULL) {
            while (i > 0) free(pages[--i]);
            return SQLITE_NOMEM;
        }
        atomic_init(&page->references, 1);
        page->slot = (*spill)->count + 1 + i;
        page->spill = *spill;
        page->checksum = checksum_of(bytes + (size_t)i * RP_PAGE_SIZE);
    }
    (*spill)->count += count;
    write_back(*spill);
    atomic_fetch_add_explicit(&(*spill)->references, count, memory_order_relaxed);
    return SQLITE_OK;
}

// MARK: Pages

rp_page *rp_page_create(atomic_ullong *live) {
    rp_page *page = malloc(sizeof *page + RP_PAGE_SIZE);
    if (page == NULL) return NULL;
    atomic_init(&page->references, 1);
    page->slot = 0;
    page->live = live;
    atomic_fetch_add_explicit(live, 1, memory_order_relaxed);
    return page;
}

uint32_t rp_image_checksum(const rp_page *page, uint32_t pgno) {
    return page->slot > 0 ? page->checksum : rp_page_checksum(page->bytes, pgno);
}

int rp_page_read(const rp_page *page, void *bytes) {
    if (page->slot == 0) {
        memcpy(bytes, page->bytes, RP_PAGE_SIZE);
        return SQLITE_OK;
    }
    ssize_t got;
    do {
        got = pread(page->spill->fd, bytes, RP_PAGE_SIZE, offset_of(page->slot));
    } while (got < 0 && errno == EINTR);
    return got == RP_PAGE_SIZE && checksum_of(bytes) == page->checksum ? SQLITE_OK : SQLITE_IOERR_READ;
}

int rp_page_write(rp_page *page, const void *bytes) {
    if (page->slot == 0) {
        memcpy(page->bytes, bytes, RP_PAGE_SIZE);
        return SQLITE_OK;
    }
    page->checksum = checksum_of(bytes);
    return write_slots(page->spill, page->slot, 1, bytes);
}

rp_page *rp_page_retain(rp_page *page) {
    atomic_fetch_add_explicit(&page->references, 1, memory_order_relaxed);
    return page;
}

void rp_page_release(rp_page *page) {
    if (page == NULL) return;
    // With this memory order, all threads have finished their accesses to the page before it is freed.
    if (atomic_fetch_sub_explicit(&page->references, 1, memory_order_acq_rel) != 1) return;
    if (page->slot == 0) {
        atomic_fetch_sub_explicit(page->live, 1, memory_order_relaxed);
    } else {
        rp_spill_release(page->spill);
    }
    free(page);
}

bool rp_page_is_shared(const rp_page *page) {
    return atomic_load_explicit(&((rp_page *)page)->references, memory_order_acquire) > 1;
}
