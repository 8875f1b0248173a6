// Preload this library into a program to break its disk. While the file $FAULTY_DISK.hung exists, syncs wait. While
// $FAULTY_DISK.full exists, files cannot be allocated. While $FAULTY_DISK.packed exists, writes cannot extend files.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is(const char *fault) {
    char path[4096];
    snprintf(path, sizeof path, "%s.%s", getenv("FAULTY_DISK"), fault);
    return access(path, F_OK) == 0;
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
    struct stat status;
    if (is("packed") && fstat(fd, &status) == 0 && offset + (off_t)count > status.st_size) {
        errno = ENOSPC;
        return -1;
    }
    return ((ssize_t(*)(int, const void *, size_t, off_t))dlsym(RTLD_NEXT, "pwrite"))(fd, bytes, count, offset);
}

int posix_fallocate(int fd, off_t offset, off_t size) {
    return is("full") ? ENOSPC : ((int (*)(int, off_t, off_t))dlsym(RTLD_NEXT, "posix_fallocate"))(fd, offset, size);
}
