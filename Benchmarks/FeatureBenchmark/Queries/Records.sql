-- record: note

-- name: addNote :one
-- param: note NoteRecord
INSERT INTO note (id, title, views) VALUES (:id, :title, :views) RETURNING *;

-- name: findNote :optional
SELECT * FROM note WHERE id = :id;

-- name: setViews :one
UPDATE note SET views = :views WHERE id = :id RETURNING *;

-- name: saveNote :exec
-- param: note NoteRecord
INSERT INTO note (id, title, views) VALUES (:id, :title, :views)
ON CONFLICT (id) DO UPDATE SET title = excluded.title, views = excluded.views;

-- name: removeNote :execrows
DELETE FROM note WHERE id = :id;

-- record: sheet

-- name: addSheet :one
-- param: sheet SheetRecord
INSERT INTO sheet VALUES (
    :id, :i0, :i1, :i2, :i3, :i4, :i5, :i6, :i7, :i8, :i9,
    :r0, :r1, :r2, :r3, :r4, :r5, :r6, :r7, :r8, :r9,
    :t0, :t1, :t2, :t3, :t4, :t5, :t6, :t7, :t8, :t9
) RETURNING *;

-- name: findSheet :optional
SELECT * FROM sheet WHERE id = :id;

-- name: setI1 :one
UPDATE sheet SET i1 = :i1 WHERE id = :id RETURNING *;

-- name: saveSheet :exec
-- param: sheet SheetRecord
INSERT INTO sheet VALUES (
    :id, :i0, :i1, :i2, :i3, :i4, :i5, :i6, :i7, :i8, :i9,
    :r0, :r1, :r2, :r3, :r4, :r5, :r6, :r7, :r8, :r9,
    :t0, :t1, :t2, :t3, :t4, :t5, :t6, :t7, :t8, :t9
) ON CONFLICT (id) DO UPDATE SET
    i0 = excluded.i0, i1 = excluded.i1, i2 = excluded.i2, i3 = excluded.i3, i4 = excluded.i4,
    i5 = excluded.i5, i6 = excluded.i6, i7 = excluded.i7, i8 = excluded.i8, i9 = excluded.i9,
    r0 = excluded.r0, r1 = excluded.r1, r2 = excluded.r2, r3 = excluded.r3, r4 = excluded.r4,
    r5 = excluded.r5, r6 = excluded.r6, r7 = excluded.r7, r8 = excluded.r8, r9 = excluded.r9,
    t0 = excluded.t0, t1 = excluded.t1, t2 = excluded.t2, t3 = excluded.t3, t4 = excluded.t4,
    t5 = excluded.t5, t6 = excluded.t6, t7 = excluded.t7, t8 = excluded.t8, t9 = excluded.t9;

-- name: removeSheet :execrows
DELETE FROM sheet WHERE id = :id;

-- name: invoicesWithLines :many
-- scan: ok
-- children: line AS lines
SELECT sqlc.embed(invoice), sqlc.embed(line) FROM invoice LEFT JOIN line ON line.invoice = invoice.id
ORDER BY invoice.id;

-- name: invoicesWithSheets :many
-- scan: ok
-- children: sheet AS sheets
SELECT sqlc.embed(invoice), sqlc.embed(sheet) FROM invoice LEFT JOIN sheet ON sheet.i0 = invoice.id
ORDER BY invoice.id;

-- name: invoicesWithLinesAndTags :many
-- scan: ok
-- children: line AS lines, tag AS tags
SELECT sqlc.embed(invoice), sqlc.embed(line), sqlc.embed(tag)
FROM invoice LEFT JOIN line ON line.invoice = invoice.id LEFT JOIN tag ON tag.invoice = invoice.id
ORDER BY invoice.id;

-- name: invoicesWithSheetsAndTags :many
-- scan: ok
-- children: sheet AS sheets, tag AS tags
SELECT sqlc.embed(invoice), sqlc.embed(sheet), sqlc.embed(tag)
FROM invoice LEFT JOIN sheet ON sheet.i0 = invoice.id LEFT JOIN tag ON tag.invoice = invoice.id
ORDER BY invoice.id;

-- name: sheetsAsJSON :many
-- scan: ok
-- accept: children
-- column: sheets DqliteChildren<SheetRecord>
SELECT id, name, (
    SELECT json_group_array(json_object(
        'id', sheet.id,
        'i0', i0, 'i1', i1, 'i2', i2, 'i3', i3, 'i4', i4, 'i5', i5, 'i6', i6, 'i7', i7, 'i8', i8, 'i9', i9,
        'r0', r0, 'r1', r1, 'r2', r2, 'r3', r3, 'r4', r4, 'r5', r5, 'r6', r6, 'r7', r7, 'r8', r8, 'r9', r9,
        't0', t0, 't1', t1, 't2', t2, 't3', t3, 't4', t4, 't5', t5, 't6', t6, 't7', t7, 't8', t8, 't9', t9))
    FROM sheet WHERE sheet.i0 = invoice.id) AS sheets
FROM invoice;

-- name: linesAndTagsAsJSON :many
-- scan: ok
-- column: lines DqliteChildren<LineRecord>
-- column: tags DqliteChildren<TagRecord>
SELECT id, name, (
    SELECT json_group_array(json_object('id', line.id, 'invoice', line.invoice, 'item', item, 'price', price))
    FROM line WHERE line.invoice = invoice.id) AS lines, (
    SELECT json_group_array(json_object('id', tag.id, 'invoice', tag.invoice, 'name', tag.name))
    FROM tag WHERE tag.invoice = invoice.id) AS tags
FROM invoice;

-- name: sheetsAndTagsAsJSON :many
-- scan: ok
-- accept: children
-- column: sheets DqliteChildren<SheetRecord>
-- column: tags DqliteChildren<TagRecord>
SELECT id, name, (
    SELECT json_group_array(json_object(
        'id', sheet.id,
        'i0', i0, 'i1', i1, 'i2', i2, 'i3', i3, 'i4', i4, 'i5', i5, 'i6', i6, 'i7', i7, 'i8', i8, 'i9', i9,
        'r0', r0, 'r1', r1, 'r2', r2, 'r3', r3, 'r4', r4, 'r5', r5, 'r6', r6, 'r7', r7, 'r8', r8, 'r9', r9,
        't0', t0, 't1', t1, 't2', t2, 't3', t3, 't4', t4, 't5', t5, 't6', t6, 't7', t7, 't8', t8, 't9', t9))
    FROM sheet WHERE sheet.i0 = invoice.id) AS sheets, (
    SELECT json_group_array(json_object('id', tag.id, 'invoice', tag.invoice, 'name', tag.name))
    FROM tag WHERE tag.invoice = invoice.id) AS tags
FROM invoice;
