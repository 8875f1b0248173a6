// Lists each directory in the order of its names. The real order depends on the file system, and would change a run.
#include "system.h"

#include <dirent.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

// The entries of the open directories, by their descriptors.
static struct listing {
    struct dirent *entries;
    size_t count, next;
} listings[DESCRIPTORS];

static int compare_names(const void *one, const void *other) {
    return strcmp(((const struct dirent *)one)->d_name, ((const struct dirent *)other)->d_name);
}

static void forget(DIR *stream) {
    int number = dirfd(stream);
    if (number >= DESCRIPTORS) return;
    free(listings[number].entries);
    listings[number] = (struct listing){0};
}

// Returns `false` after an error, which `errno` then has.
static bool read_all(DIR *stream, struct listing *listing) {
    int former = errno;
    size_t capacity = 0;
    for (struct dirent *entry; errno = 0, (entry = REAL(readdir)(stream));) {
        if (listing->count == capacity) {
            capacity = 2 * capacity + 16;
            listing->entries = realloc(listing->entries, capacity * sizeof *entry);
            if (!listing->entries) stop("cannot list a directory: out of memory");
        }
        // An entry ends with its name.
        size_t size = offsetof(struct dirent, d_name) + strlen(entry->d_name) + 1;
        memcpy(&listing->entries[listing->count++], entry, size);
    }
    if (errno != 0) return false;
    if (listing->entries) qsort(listing->entries, listing->count, sizeof *listing->entries, compare_names);
    errno = former;
    return true;
}

EXPORT struct dirent *readdir(DIR *stream) {
    if (!is_simulated() || dirfd(stream) >= DESCRIPTORS) return REAL(readdir)(stream);
    struct listing *listing = &listings[dirfd(stream)];
    if (!listing->entries && !read_all(stream, listing)) return NULL;
    return listing->next < listing->count ? &listing->entries[listing->next++] : NULL;
}

EXPORT struct dirent64 *readdir64(DIR *stream) {
    return (struct dirent64 *)readdir(stream);
}

EXPORT void rewinddir(DIR *stream) {
    forget(stream);
    REAL(rewinddir)(stream);
}

EXPORT int closedir(DIR *stream) {
    forget(stream);
    return REAL(closedir)(stream);
}
