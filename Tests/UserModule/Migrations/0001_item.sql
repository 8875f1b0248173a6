CREATE TABLE item (
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    state TEXT NOT NULL DEFAULT 'new' CHECK (state IN ('new', 'sold')),
    color TEXT,
    created DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP
);
INSERT INTO item (id, name, color) VALUES (1, 'lamp', 'red');
