// Names of earlier releases. Only nodes of C dqlite send these messages, so their names only tell what to use instead.
#ifndef CDQLITE_PROTOCOL_DEPRECATED_H
#define CDQLITE_PROTOCOL_DEPRECATED_H

#include <protobuf-c/protobuf-c.h>

// GCC supports `unavailable` from version 12 on.
#if __has_attribute(unavailable)
#define DQLITE_USE(Other) __attribute__((unavailable("Only nodes of C dqlite send this message. Use " #Other ".")))
#else
#define DQLITE_USE(Other) __attribute__((deprecated("Only nodes of C dqlite send this message. Use " #Other ".")))
#endif

#define DQLITE_REMOVED(Type, prefix, Other)                                                                            \
    typedef struct Type Type DQLITE_USE(Other);                                                                        \
    typedef void (*Type##_Closure)(const void *, void *) DQLITE_USE(Other);                                            \
    extern const ProtobufCMessageDescriptor prefix##__descriptor DQLITE_USE(Other);                                    \
    void prefix##__init(void *) DQLITE_USE(Other);                                                                     \
    size_t prefix##__get_packed_size(const void *) DQLITE_USE(Other);                                                  \
    size_t prefix##__pack(const void *, uint8_t *) DQLITE_USE(Other);                                                  \
    size_t prefix##__pack_to_buffer(const void *, ProtobufCBuffer *) DQLITE_USE(Other);                                \
    void *prefix##__unpack(ProtobufCAllocator *, size_t, const uint8_t *) DQLITE_USE(Other);                           \
    void prefix##__free_unpacked(void *, ProtobufCAllocator *) DQLITE_USE(Other)

DQLITE_REMOVED(Dqlite__InstallSnapshot, dqlite__install_snapshot, Dqlite__SnapshotBegin);
DQLITE_REMOVED(Dqlite__SnapshotHeader, dqlite__snapshot_header, Dqlite__SnapshotBegin);
DQLITE_REMOVED(Dqlite__SnapshotDatabase, dqlite__snapshot_database, Dqlite__SnapshotFile);

#define DQLITE__INSTALL_SNAPSHOT__INIT                                                                                 \
    { PROTOBUF_C_MESSAGE_INIT(&dqlite__install_snapshot__descriptor) }
#define DQLITE__SNAPSHOT_HEADER__INIT                                                                                  \
    { PROTOBUF_C_MESSAGE_INIT(&dqlite__snapshot_header__descriptor) }
#define DQLITE__SNAPSHOT_DATABASE__INIT                                                                                \
    { PROTOBUF_C_MESSAGE_INIT(&dqlite__snapshot_database__descriptor) }

#undef DQLITE_REMOVED
#undef DQLITE_USE

#endif
