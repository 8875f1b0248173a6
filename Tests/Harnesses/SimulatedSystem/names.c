// The names of files. A new, changed, or removed name is durable only once its directory is synced. Until then, a power
// failure can take it back, also while later changes remain. A removed file waits for that in `DISK.unsynced`.
#include "system.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

// A file system stores its changes after some time even without a sync.
static const instant longest_delay = 30 * SECOND;

static struct place place_of(const char *path) {
    struct place place = {0};
    if (!path) return place;
    char folder[PATH_MAX];
    const char *name = strrchr(path, '/');
    snprintf(folder, sizeof folder, "%.*s", (int)(name - path), path);
    struct stat status;
    if (stat(folder, &status) == 0) place.directory = status.st_ino;
    snprintf(place.name, sizeof place.name, "%s", name + 1);
    return place;
}

static bool is_same(const struct place *one, const struct place *other) {
    return one->directory && one->directory == other->directory && strcmp(one->name, other->name) == 0;
}

static bool touches(const struct move *move, const struct place *place) {
    return is_same(&move->from, place) || is_same(&move->to, place);
}

static const char *removed_file(const struct machine *machine, uint64_t number, char path[PATH_MAX]) {
    snprintf(path, PATH_MAX, "%s.unsynced/removed-%ju", machine->disk, (uintmax_t)number);
    return path;
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *position) {
    (void)status, (void)kind, (void)position;
    REAL(remove)(path);
    return 0;
}

// Forgets the moves that are marked as durable, and the earlier ones on which they build.
static void settle(struct machine *machine) {
    struct move *moves = machine->moves, *end = moves + machine->move_count, *next = moves;
    for (struct move *move = end - 1; move >= moves; move--) {
        for (struct move *former = moves; move->is_durable && former < move; former++) {
            if (touches(former, &move->from) || touches(former, &move->to)) former->is_durable = true;
        }
    }
    char path[PATH_MAX];
    for (struct move *move = moves; move < end; move++) {
        if (!move->is_durable)
            *next++ = *move;
        else
            REAL(remove)(removed_file(machine, move->number, path));
    }
    machine->move_count = (int)(next - moves);
}

static void expire(struct machine *machine) {
    for (int index = 0; index < machine->move_count; index++) {
        struct move *move = &machine->moves[index];
        if (move->time + longest_delay < world->now || machine->move_count - index >= MOVES) move->is_durable = true;
    }
    settle(machine);
}

// Records that a file has moved. It is new if `from` is NULL, and removed if `to` is.
static void record_move(const char *from, const char *to) {
    struct machine *machine = own_machine();
    expire(machine);
    machine->moves[machine->move_count++] =
        (struct move){.number = machine->next_move++, .time = world->now, .from = place_of(from), .to = place_of(to)};
}

void sync_names(ino_t directory) {
    struct machine *machine = own_machine();
    for (struct move *move = machine->moves; move < machine->moves + machine->move_count; move++) {
        if (move->from.directory == directory || move->to.directory == directory) move->is_durable = true;
    }
    settle(machine);
}

// MARK: Power failures

static ino_t wanted;
static char *found;

static int find_directory(const char *path, const struct stat *status, int kind, struct FTW *position) {
    (void)kind, (void)position;
    return status->st_ino == wanted ? snprintf(found, PATH_MAX, "%s", path) : 0;
}

// Returns the path that a place has now, which is empty if its directory is gone.
static const char *path_to(const struct machine *machine, const struct place *place, char path[PATH_MAX]) {
    char removed[PATH_MAX];
    snprintf(removed, sizeof removed, "%s.unsynced", machine->disk);
    wanted = place->directory;
    found = path;
    *path = 0;
    if (nftw(machine->disk, find_directory, 16, FTW_PHYS) <= 0) nftw(removed, find_directory, 16, FTW_PHYS);
    if (*path) snprintf(path + strlen(path), PATH_MAX - strlen(path), "/%s", place->name);
    return path;
}

static void take_back(const struct machine *machine, const struct move *move) {
    char from[PATH_MAX], to[PATH_MAX], removed[PATH_MAX];
    path_to(machine, &move->from, from);
    path_to(machine, &move->to, to);
    if (*to && (!*from || REAL(rename)(to, from) != 0)) nftw(to, remove_entry, 16, FTW_PHYS | FTW_DEPTH);
    REAL(rename)(removed_file(machine, move->number, removed), move->to.directory ? to : from);
}

// Takes back each name that is not durable with a chance of `percent`, and returns their number. The others remain.
EXPORT int simulated_take_back_names(int number, int percent) {
    struct machine *machine = &world->machines[number];
    for (int index = 0; index < machine->move_count; index++) {
        machine->moves[index].is_durable = random_below(100) >= (uint64_t)percent;
    }
    expire(machine);
    int count = machine->move_count;
    while (machine->move_count > 0) take_back(machine, &machine->moves[--machine->move_count]);
    return count;
}

// Returns whether no power failure can take back the last part of a path.
EXPORT bool simulated_has_durable_name(int number, const char *path) {
    struct machine *machine = &world->machines[number];
    struct place place = place_of(path);
    expire(machine);
    for (int index = 0; index < machine->move_count; index++) {
        if (is_same(&machine->moves[index].to, &place)) return false;
    }
    return true;
}

// MARK: Changes

// Names change at the most delicate moments of a node.
static void reach_name(void) {
    struct machine *machine = own_machine();
    if (machine->names_until_pause > 0 && --machine->names_until_pause == 0) machine->is_paused = true;
    preempt(machine->is_paused ? 1 : 2);
}

// Pauses the process of a machine just before or after it changes a name, at the given number of such moments from now.
// Returns the number of moments that were left.
EXPORT int simulated_pause_at_name(int machine, int count) {
    int rest = world->machines[machine].names_until_pause;
    world->machines[machine].names_until_pause = count;
    return rest;
}

const char *disk_path(int directory, const char *name, char path[PATH_MAX]) {
    if (!is_simulated() || !*own_machine()->disk) return NULL;
    if (*name == '/' || directory == AT_FDCWD) return on_disk(name) ? name : NULL;
    size_t length = strlen(path_of(directory, path));
    snprintf(path + length, PATH_MAX - length, "/%s", name);
    return on_disk(path) ? path : NULL;
}

void record_creation(const char *path) {
    record_move(NULL, path);
}

EXPORT int mkdir(const char *path, mode_t mode) {
    int result = REAL(mkdir)(path, mode);
    if (result == 0 && on_disk(path)) record_creation(path);
    return result;
}

EXPORT int renameat(int from_directory, const char *from_name, int to_directory, const char *to_name) {
    char paths[3][PATH_MAX];
    const char *from = disk_path(from_directory, from_name, paths[0]), *to = disk_path(to_directory, to_name, paths[1]);
    if (!from || !to) return REAL(renameat)(from_directory, from_name, to_directory, to_name);
    reach_name();
    check_lock(to);
    const char *replaced = removed_file(own_machine(), own_machine()->next_move, paths[2]);
    // Only an empty directory can be replaced.
    if (link(to, replaced) != 0 && errno == EPERM) REAL(mkdir)(replaced, 0700);
    int result = REAL(rename)(from, to), code = errno;
    result == 0 ? record_move(from, to) : (void)REAL(remove)(replaced);
    reach_name();
    return result == 0 ? 0 : failure(code);
}

EXPORT int rename(const char *from, const char *to) {
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

static bool is_empty_directory(const char *path) {
    DIR *stream = opendir(path);
    int count = 0;
    while (stream && readdir(stream)) count++;
    if (stream) closedir(stream);
    return count == 2;
}

EXPORT int unlinkat(int directory, const char *name, int flags) {
    char paths[2][PATH_MAX];
    const char *path = disk_path(directory, name, paths[0]);
    if (!path) return REAL(unlinkat)(directory, name, flags);
    reach_name();
    const char *removed = removed_file(own_machine(), own_machine()->next_move, paths[1]);
    if (flags & AT_REMOVEDIR) {
        // The directory keeps its inode, so that the names in it can return too.
        if (!is_empty_directory(path) || REAL(rename)(path, removed) != 0) return REAL(rmdir)(path);
    } else if (link(path, removed) != 0) {
        return REAL(unlink)(path);
    } else {
        REAL(unlink)(path);
    }
    check_lock(path);
    record_move(path, NULL);
    return 0;
}

EXPORT int unlink(const char *path) {
    return unlinkat(AT_FDCWD, path, 0);
}

EXPORT int rmdir(const char *path) {
    return unlinkat(AT_FDCWD, path, AT_REMOVEDIR);
}
