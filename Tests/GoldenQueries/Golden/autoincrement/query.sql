-- name: addNote :one
INSERT INTO note (title, due) VALUES (:title, :due) RETURNING *;

-- name: addNoteByPosition :lastid
INSERT INTO note (title, due) VALUES (? || '!', ?);

-- name: addNotes :execrows
-- values: many
INSERT OR IGNORE INTO note (title, due) VALUES (:title, :due);

-- name: postponeNote :optional
UPDATE note SET due = :due WHERE id = :id RETURNING title, due;
