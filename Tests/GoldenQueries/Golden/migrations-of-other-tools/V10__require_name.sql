PRAGMA foreign_keys = OFF;
BEGIN;
CREATE TABLE new_tag (name TEXT NOT NULL);
INSERT INTO new_tag SELECT name FROM tag;
DROP TABLE tag;
ALTER TABLE new_tag RENAME TO tag;
COMMIT;
PRAGMA foreign_keys = ON;
