-- name: addParts :execrows
-- values: many
INSERT INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name);

-- name: addNewParts :execresult
-- values: many
INSERT OR IGNORE INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name);

-- name: addPartsOrRollBack :exec
-- values: many
INSERT OR ROLLBACK INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name);

-- name: addPartsOrFail :exec
-- values: many
-- accept: rows
INSERT OR FAIL INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name);

-- name: addPartsForLastID :lastid
-- values: many
INSERT INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name);

-- name: addOnePart :one
-- values: many
INSERT INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name) RETURNING id;

-- name: mergeParts :many
-- values: many
INSERT INTO part (code, name, note)
VALUES (:code, :name, :name || :name || :code || :name || :name || :name)
ON CONFLICT (code) DO UPDATE SET note = note || :suffix || :suffix WHERE code NOT IN (:kept) RETURNING id;

-- name: addChain :execrows
-- values: many
INSERT INTO chain (id, next) VALUES (:id, :next);
