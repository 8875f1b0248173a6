// The database file on disk: its initial content, its lock, and the system calls that read and change it. All code that
// is specific to Linux is in this file.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/vfs.h>
#endif

#include "internal.h"

// The bytes that SQLite's own VFS locks: the pending byte, the reserved byte, and 510 shared bytes.
#define PENDING_BYTE 0x40000000
#define LOCK_BYTES 512

// The first bytes of an empty database; the rest of the page is zero. See
// https://sqlite.org/fileformat2.html#the_database_header. The database is in WAL mode from the start, so its journal
// mode never changes. The bytes do not depend on the version of SQLite, so replicas that have applied the same entries
// have identical files.
const uint8_t rp_template_prefix[112] = {
    'S', 'Q', 'L', 'i', 't', 'e', ' ', 'f', 'o', 'r', 'm', 'a', 't', ' ', '3', 0,
    [16] = RP_PAGE_SIZE >> 8, [17] = RP_PAGE_SIZE & 0xff,
    [18] = 2, [19] = 2,               // written and read with a WAL
    [21] = 64, [22] = 32, [23] = 32,  // payload fractions, which are fixed
    [27] = 1,                         // change counter
    [31] = 1,                         // size of the database in pages
    [47] = 4,                         // schema format
    [59] = 1,                         // UTF-8
    [95] = 1,                         // version-valid-for number, equal to the change counter
    [96] = 0, 0x2d, 0xe2, 0x18,       // 3007000, the first version with a WAL
    [100] = 13,                       // the schema table, whose root is an empty leaf page
    [105] = RP_PAGE_SIZE >> 8, [106] = RP_PAGE_SIZE & 0xff,
};

static ssize_t system_pwrite(void *context, int fd, const void *bytes, size_t count, off_t offset) {
    (void)context;
    return pwrite(fd, bytes, count, offset);
}

static int system_ftruncate(void *context, int fd, off_t size) {
    (void)context;
    return ftruncate(fd, size);
}

static int system_fsync(void *context, int fd) {
    (void)context;
#ifdef __APPLE__
    // fsync leaves the bytes in the disk's cache, but it is all that some file systems have, such as SMB.
    int result = fcntl(fd, F_FULLFSYNC);
    if (result == 0 || (errno != ENOTSUP && errno != ENOTTY && errno != EINVAL)) return result;
#endif
    return fsync(fd);
}

static int system_fdatasync(void *context, int fd) {
#ifdef __APPLE__
    return system_fsync(context, fd);
#else
    (void)context;
    return fdatasync(fd);
#endif
}

rp_file_calls rp_system_calls(void) {
    return (rp_file_calls){NULL, system_pwrite, system_ftruncate, system_fdatasync, system_fsync};
}

static _Thread_local bool disk_was_full;

int rp_disk_full(void) {
    disk_was_full = true;
    return SQLITE_FULL;
}

bool rp_take_disk_full(void) {
    bool was_full = disk_was_full;
    disk_was_full = false;
    return was_full;
}

int rp_write_error(int otherwise) {
    return errno == ENOSPC || errno == EDQUOT || errno == EFBIG ? rp_disk_full() : otherwise;
}

void rp_write_back(int fd, int64_t offset, int64_t size) {
#ifdef __linux__
    sync_file_range(fd, offset, size, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
#else
    (void)offset, (void)size;
    fsync(fd);
#endif
}

static int write_all(rp_file *file, int fd, const uint8_t *bytes, size_t count, off_t offset) {
    while (count > 0) {
        ssize_t done = file->calls.pwrite(file->calls.context, fd, bytes, count, offset);
        if (done < 0 && errno == EINTR) continue;
        if (done < 0) return rp_write_error(SQLITE_IOERR_WRITE);
        if (done == 0) return rp_disk_full();
        bytes += done;
        count -= (size_t)done;
        offset += done;
    }
    return SQLITE_OK;
}

// Syncs the directory, which makes the file's directory entry durable.
static int sync_directory(rp_file *file) {
    char *directory = strdup(file->path);
    if (directory == NULL) return SQLITE_NOMEM;
    char *slash = strrchr(directory, '/');
    if (slash != NULL) slash[slash == directory ? 1 : 0] = 0;
    int fd = open(slash == NULL ? "." : directory, O_RDONLY | O_CLOEXEC);
    free(directory);
    if (fd < 0) return SQLITE_CANTOPEN;
    int rc = file->calls.fsync(file->calls.context, fd) == 0 ? SQLITE_OK : SQLITE_IOERR_DIR_FSYNC;
    close(fd);
    return rc;
}

void rp_blank_page(uint8_t page[RP_PAGE_SIZE]) {
    memset(page, 0, RP_PAGE_SIZE);
    memcpy(page, rp_template_prefix, sizeof rp_template_prefix);
}

// Locks or unlocks the open file description where the system can. A process-wide POSIX lock is released when any code
// in this process closes the same file.
static int set_lock(int fd, short type) {
    struct flock guard = {.l_type = type, .l_whence = SEEK_SET, .l_start = PENDING_BYTE, .l_len = LOCK_BYTES};
#ifdef F_OFD_SETLK
    int result = fcntl(fd, F_OFD_SETLK, &guard);
    if (result == 0 || errno != EINVAL) return result;
#endif
    return fcntl(fd, F_SETLK, &guard);
}

// A child process shares the lock until it has started its program, so closing alone may not release it.
static void close_locked(int fd) {
    set_lock(fd, F_UNLCK);
    close(fd);
}

// Opens and locks the file. If the file is shorter than one page, writes an empty database.
static int open_file(rp_file *file, int flags) {
    int fd = open(file->path, flags | O_RDWR | O_CLOEXEC, 0644);
    if (fd < 0) return errno == ENOENT ? SQLITE_NOTFOUND : rp_write_error(SQLITE_CANTOPEN);
    struct stat status;
    int rc = SQLITE_OK;
    if (set_lock(fd, F_WRLCK) != 0) {
        rc = errno == EAGAIN || errno == EACCES ? SQLITE_BUSY : SQLITE_IOERR_LOCK;
    } else if (fstat(fd, &status) != 0) {
        rc = SQLITE_IOERR_FSTAT;
    } else if (status.st_size < RP_PAGE_SIZE) {
        // The file is new, or its creation was interrupted. An existing database has at least one page.
        uint8_t page[RP_PAGE_SIZE];
        rp_blank_page(page);
        rc = write_all(file, fd, page, sizeof page, 0);
        if (rc == SQLITE_OK && file->calls.fdatasync(file->calls.context, fd) != 0) rc = SQLITE_IOERR_FSYNC;
    }
    if (rc != SQLITE_OK) {
        close_locked(fd);
        return rc;
    }
    atomic_store_explicit(&file->fd, fd, memory_order_release);
    return SQLITE_OK;
}

int rp_file_open(rp_file *file, const char *path, const rp_file_calls *calls) {
    atomic_init(&file->fd, -1);
    atomic_init(&file->prompt_reads, RP_PROMPT_READS_WITH_FLAG);
    file->calls = calls != NULL ? *calls : rp_system_calls();
    file->is_directory_synced = false;
    atomic_init(&file->refuses_changes, false);
    file->path = strdup(path);
    if (file->path == NULL) return SQLITE_NOMEM;
    int rc = open_file(file, 0);
    // A full disk can leave a file without a page. It must not keep the node from starting, so treat it as missing.
    return rc == SQLITE_NOTFOUND || (rc == SQLITE_FULL && rp_take_disk_full()) ? SQLITE_OK : rc;
}

void rp_file_close(rp_file *file) {
    int fd = atomic_exchange(&file->fd, -1);
    if (fd >= 0) close_locked(fd);
}

int rp_file_create(rp_file *file) {
    if (atomic_load(&file->refuses_changes)) return SQLITE_ABORT;
    int rc = SQLITE_OK;
    if (atomic_load_explicit(&file->fd, memory_order_acquire) < 0) {
        rc = open_file(file, O_CREAT);
        if (rc == SQLITE_NOTFOUND) rc = SQLITE_CANTOPEN; // the directory is missing
    }
    // Sync the directory even if the file existed, because the process that created the file may have been killed
    // before it synced the directory.
    if (rc == SQLITE_OK && !file->is_directory_synced) {
        rc = sync_directory(file);
        file->is_directory_synced = rc == SQLITE_OK;
    }
    return rc;
}

// Returns `true` if the file system keeps its files in memory, so that reads do not wait for a disk.
static bool is_in_memory(int fd) {
#ifdef __linux__
    const long tmpfs = 0x01021994;
    struct statfs system;
    return fstatfs(fd, &system) == 0 && (long)system.f_type == tmpfs;
#else
    (void)fd;
    return false;
#endif
}

// Like pread, but fails with EAGAIN instead of waiting for the disk.
static ssize_t read_without_waiting(rp_file *file, int fd, void *bytes, size_t count, off_t offset) {
    int method = atomic_load_explicit(&file->prompt_reads, memory_order_relaxed);
#ifdef RWF_NOWAIT
    if (method == RP_PROMPT_READS_WITH_FLAG) {
        struct iovec vector = {.iov_base = bytes, .iov_len = count};
        ssize_t got = preadv2(fd, &vector, 1, offset, RWF_NOWAIT);
        // Linux 5.9 and 5.10 can return 0 in the middle of a file (readv(2), BUGS). Only pread proves its end.
        if (got == 0) errno = EAGAIN;
        if (got > 0) return got;
        // overlayfs and tmpfs reject the flag, and sandboxes can reject the system call.
        if (errno != EOPNOTSUPP && errno != ENOSYS && errno != EINVAL && errno != EPERM) return -1;
    }
#endif
    if (method == RP_PROMPT_READS_WITH_FLAG) {
        method = is_in_memory(fd) ? RP_PROMPT_READS_ALWAYS : RP_PROMPT_READS_NEVER;
        atomic_store_explicit(&file->prompt_reads, method, memory_order_relaxed);
    }
    if (method == RP_PROMPT_READS_ALWAYS) return pread(fd, bytes, count, offset);
    errno = EAGAIN;
    return -1;
}

// Each page of a database is in the WAL or in the file, so a read beyond the end of the file means that the file is
// damaged. The result is never SQLITE_IOERR_SHORT_READ, after which SQLite would continue with a page of zeros.
int rp_file_read(rp_file *file, void *bytes, int count, int64_t offset, bool may_block) {
    uint8_t *to = bytes;
    size_t left = (size_t)count;
    int fd = atomic_load_explicit(&file->fd, memory_order_acquire);
    if (fd < 0) { // the file does not exist: read the template
        memset(to, 0, left);
        int64_t prefix = sizeof rp_template_prefix;
        if (offset < prefix) {
            size_t given = (size_t)(prefix - offset) < left ? (size_t)(prefix - offset) : left;
            uint8_t template[sizeof rp_template_prefix];
            memcpy(template, rp_template_prefix, sizeof template);
            put4byte(template + 40, file->schema_version);
            memcpy(to, template + offset, given);
        }
        return offset + count <= RP_PAGE_SIZE ? SQLITE_OK : SQLITE_IOERR_READ;
    }
    while (left > 0) {
        ssize_t got =
            may_block ? pread(fd, to, left, (off_t)offset) : read_without_waiting(file, fd, to, left, (off_t)offset);
        if (got < 0 && errno == EINTR) continue;
        if (got < 0) return errno == EAGAIN ? RP_WOULD_BLOCK : SQLITE_IOERR_READ;
        if (got == 0) return SQLITE_IOERR_READ;
        to += got;
        left -= (size_t)got;
        offset += got;
    }
    return SQLITE_OK;
}

uint32_t rp_file_read_pages(rp_file *file, void *bytes, uint32_t first, uint32_t count, bool may_block) {
    int fd = atomic_load_explicit(&file->fd, memory_order_acquire);
    if (fd < 0) return 0;
    size_t size = (size_t)count * RP_PAGE_SIZE;
    off_t offset = (off_t)(first - 1) * RP_PAGE_SIZE;
    ssize_t got = may_block ? pread(fd, bytes, size, offset) : read_without_waiting(file, fd, bytes, size, offset);
    return got < 0 ? 0 : (uint32_t)(got / RP_PAGE_SIZE);
}

int rp_file_size(rp_file *file, int64_t *size) {
    int fd = atomic_load_explicit(&file->fd, memory_order_acquire);
    *size = RP_PAGE_SIZE;
    if (fd < 0) return SQLITE_OK;
    struct stat status;
    if (fstat(fd, &status) != 0) return SQLITE_IOERR_FSTAT;
    *size = status.st_size;
    return SQLITE_OK;
}

bool rp_is_displaced(rp_database *database) {
    struct stat open, named;
    if (!rp_file_exists(&database->file) || fstat(atomic_load(&database->file.fd), &open) != 0) return false;
    if (stat(database->file.path, &named) != 0) return errno == ENOENT || errno == ENOTDIR;
    return open.st_dev != named.st_dev || open.st_ino != named.st_ino;
}

int rp_file_write_page(rp_file *file, uint32_t pgno, const void *bytes) {
    if (atomic_load(&file->refuses_changes)) return SQLITE_ABORT;
    return write_all(file, atomic_load(&file->fd), bytes, RP_PAGE_SIZE, (off_t)(pgno - 1) * RP_PAGE_SIZE);
}

int rp_file_truncate(rp_file *file, uint32_t nPage) {
    if (atomic_load(&file->refuses_changes)) return SQLITE_ABORT;
    int rc = file->calls.ftruncate(file->calls.context, atomic_load(&file->fd), (off_t)nPage * RP_PAGE_SIZE);
    return rc == 0 ? SQLITE_OK : rp_write_error(SQLITE_IOERR_TRUNCATE);
}

int rp_file_sync(rp_file *file) {
    if (file->calls.fdatasync(file->calls.context, atomic_load(&file->fd)) != 0) return SQLITE_IOERR_FSYNC;
    return atomic_load(&file->refuses_changes) ? SQLITE_ABORT : SQLITE_OK;
}

int rp_memory_file(void) {
#ifdef MFD_CLOEXEC
    return memfd_create("dqlite", MFD_CLOEXEC);
#else
    return -1;
#endif
}
