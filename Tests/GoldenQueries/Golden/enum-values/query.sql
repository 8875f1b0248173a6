-- name: addTask :one
INSERT INTO task (priority, size) VALUES (:priority, :size) RETURNING priority, size;
