// The file that caches the checksums of a database file's pages, so that opening a database need not read them all.
// It contains a header and one checksum per page, in the byte order of the machine.
//
// The file is never synced, and errors are ignored, because the header shows whether it is complete.

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "internal.h"

#define MAGIC 0x6d757374696c7164 // "dqlitsum"
#define BLOCK 1024               // checksums per write

typedef struct header {
    uint64_t magic;
    uint64_t index;
    uint64_t nPage;
    uint64_t seal; // the digest of the checksums, XORed with the index
} header;

static off_t offset_of(uint64_t position) {
    return (off_t)(sizeof(header) + position * sizeof(uint32_t));
}

static bool read_checksums(int fd, uint32_t *checksums, uint32_t count) {
    for (uint64_t first = 0; first < count; first += 256 * BLOCK) {
        size_t size = (count - first < 256 * BLOCK ? count - first : 256 * BLOCK) * sizeof *checksums;
        if (pread(fd, checksums + first, size, offset_of(first)) != (ssize_t)size) return false;
    }
    return true;
}

uint32_t *rp_checksum_file_read(const char *path, uint64_t *index, uint32_t *count) {
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return NULL;
    header head;
    struct stat status;
    bool is_valid = fstat(fd, &status) == 0 && pread(fd, &head, sizeof head, 0) == sizeof head && head.magic == MAGIC &&
                    head.nPage > 0 && head.nPage < UINT32_MAX && status.st_size == offset_of(head.nPage);
    uint32_t *checksums = is_valid ? malloc(head.nPage * sizeof *checksums) : NULL;
    is_valid = checksums != NULL && read_checksums(fd, checksums, (uint32_t)head.nPage) &&
               (rp_digest(checksums, (uint32_t)head.nPage) ^ head.index) == head.seal;
    close(fd);
    if (!is_valid) {
        free(checksums);
        return NULL;
    }
    *index = head.index;
    *count = (uint32_t)head.nPage;
    return checksums;
}

// Writes the block that contains the checksum of a page.
static bool write_block(int fd, rp_checksums *checksums, uint32_t pgno, uint32_t nPage) {
    uint32_t block[BLOCK], first = (pgno - 1) / BLOCK * BLOCK, count = nPage - first < BLOCK ? nPage - first : BLOCK;
    pthread_mutex_lock(&checksums->mutex);
    for (uint32_t i = 0; i < count; i++) block[i] = first + i < checksums->capacity ? checksums->stored[first + i] : 0;
    pthread_mutex_unlock(&checksums->mutex);
    return pwrite(fd, block, count * sizeof *block, offset_of(first)) == (ssize_t)(count * sizeof *block);
}

void rp_checksum_file_write(rp_checksums *checksums, rp_commit state, const uint64_t *changed, uint32_t count) {
    uint32_t saved = checksums->saved_pages;
    checksums->saved_pages = 0;
    // The file is ahead of a backfill that ends before the interrupted one.
    if (checksums->path == NULL || state.index < checksums->intent) return;
    int fd = open(checksums->path, O_WRONLY | O_CREAT | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC, 0644);
    if (fd < 0) return;
    struct stat status;
    bool is_written = fstat(fd, &status) == 0;
    if (is_written && saved > 0 && status.st_size == offset_of(saved)) {
        uint32_t last = UINT32_MAX;
        for (uint32_t i = 0; i < count && is_written; i++) {
            uint32_t pgno = (uint32_t)(changed[i] >> 32);
            if (pgno > state.nPage || (pgno - 1) / BLOCK == last) continue;
            last = (pgno - 1) / BLOCK;
            is_written = write_block(fd, checksums, pgno, state.nPage);
        }
    } else {
        for (uint64_t pgno = 1; pgno <= state.nPage && is_written; pgno += BLOCK) {
            is_written = write_block(fd, checksums, (uint32_t)pgno, state.nPage);
        }
    }
    header head = {MAGIC, state.index, state.nPage, state.digest ^ state.index};
    if (is_written && ftruncate(fd, offset_of(state.nPage)) == 0 && pwrite(fd, &head, sizeof head, 0) == sizeof head) {
        checksums->saved_pages = state.nPage;
    }
    close(fd);
}
