// The compiler says what to write instead of the names that cannot work anymore.

#include "CDqliteProtocol.h"

void messages(const uint8_t *bytes) {
    // error: Only nodes of C dqlite send this message. Use Dqlite__SnapshotBegin.
    Dqlite__InstallSnapshot *snapshot;
    // error: Only nodes of C dqlite send this message. Use Dqlite__SnapshotBegin.
    dqlite__snapshot_header__unpack(NULL, 0, bytes);
    // error: Only nodes of C dqlite send this message. Use Dqlite__SnapshotFile.
    Dqlite__SnapshotFile file = DQLITE__SNAPSHOT_DATABASE__INIT;
}
