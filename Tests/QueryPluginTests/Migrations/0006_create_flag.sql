CREATE TABLE flag (
    id INTEGER PRIMARY KEY, key TEXT NOT NULL UNIQUE, owner TEXT NOT NULL,
    is_enabled BOOLEAN NOT NULL DEFAULT FALSE, note TEXT DEFAULT 'new'
);
CREATE TABLE rule (id INTEGER PRIMARY KEY, flag INTEGER NOT NULL REFERENCES flag, weight REAL NOT NULL, salt BLOB);
CREATE INDEX rule_flag ON rule (flag);

CREATE TABLE label (
    flag INTEGER NOT NULL REFERENCES flag, name TEXT NOT NULL, size INTEGER AS (length(name)), PRIMARY KEY (flag, name)
) WITHOUT ROWID;
CREATE TABLE "case" (
    email TEXT NOT NULL, "table" TEXT NOT NULL UNIQUE ON CONFLICT REPLACE, "values", edits INTEGER NOT NULL DEFAULT 0,
    due DATETIME DEFAULT CURRENT_TIMESTAMP, code TEXT PRIMARY KEY DEFAULT (lower(hex(randomblob(4))))
);
CREATE UNIQUE INDEX case_email ON "case" (email COLLATE NOCASE);
CREATE TRIGGER case_inserted AFTER INSERT ON "case" BEGIN
    INSERT INTO ticket VALUES (NULL);
    UPDATE "case" SET email = lower(email) WHERE code = new.code;
END;
CREATE TRIGGER case_updated AFTER UPDATE OF "table" ON "case" BEGIN
    UPDATE "case" SET edits = edits + 1 WHERE code = new.code;
END;
CREATE TABLE ticket (id INTEGER PRIMARY KEY);
CREATE TABLE quote (price REAL NOT NULL, day INTEGER PRIMARY KEY, volume INTEGER NOT NULL);
