// Preload this library into a program to break its disk. While the file $FAULTY_DISK.hung exists, syncs wait. While
// $FAULTY_DISK.full exists, files cannot be allocated.
// Each call that needs space takes a byte from $FAULTY_DISK.countdown. If that is empty, the call removes it and fails.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static bool is(const char *fault) {
    char path[4096];
    snprintf(path, sizeof path, "%s.%s", getenv("FAULTY_DISK"), fault);
    return access(path, F_OK) == 0;
}

static bool ends_countdown(void) {
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    char path[4096];
    snprintf(path, sizeof path, "%s.countdown", getenv("FAULTY_DISK"));
    struct stat status;
    pthread_mutex_lock(&mutex);
    bool ends = stat(path, &status) == 0 && truncate(path, status.st_size - 1) != 0 && unlink(path) == 0;
    pthread_mutex_unlock(&mutex);
    if (ends) errno = ENOSPC;
    return ends;
}

// Files in memory have no name.
static bool write_ends_countdown(int fd) {
    struct stat status;
    return fstat(fd, &status) == 0 && status.st_nlink > 0 && ends_countdown();
}

static int synchronize(const char *name, int fd) {
    while (is("hung")) usleep(10000);
    return ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
}

int fsync(int fd) {
    return synchronize("fsync", fd);
}
int fdatasync(int fd) {
    return synchronize("fdatasync", fd);
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
    if (write_ends_countdown(fd)) return -1;
    return ((ssize_t(*)(int, const void *, size_t, off_t))dlsym(RTLD_NEXT, "pwrite"))(fd, bytes, count, offset);
}

ssize_t pwritev(int fd, const struct iovec *pieces, int count, off_t offset) {
    if (write_ends_countdown(fd)) return -1;
    return ((ssize_t(*)(int, const struct iovec *, int, off_t))dlsym(RTLD_NEXT, "pwritev"))(fd, pieces, count, offset);
}

int mkdir(const char *path, mode_t mode) {
    if (access(path, F_OK) != 0 && ends_countdown()) return -1;
    return ((int (*)(const char *, mode_t))dlsym(RTLD_NEXT, "mkdir"))(path, mode);
}

int renameat(int from, const char *name, int to, const char *new_name) {
    if (ends_countdown()) return -1;
    return ((int (*)(int, const char *, int, const char *))dlsym(RTLD_NEXT, "renameat"))(from, name, to, new_name);
}

int posix_fallocate(int fd, off_t offset, off_t size) {
    if (is("full") || write_ends_countdown(fd)) return ENOSPC;
    return ((int (*)(int, off_t, off_t))dlsym(RTLD_NEXT, "posix_fallocate"))(fd, offset, size);
}
