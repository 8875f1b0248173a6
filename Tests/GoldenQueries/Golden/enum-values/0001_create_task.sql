CREATE TABLE task (
    id INTEGER PRIMARY KEY,
    priority INTEGER NOT NULL CHECK (priority IN (-1, 0, +1, 0x10)),
    size TEXT CHECK (size IN ("small", 'a "big" one', NULL))
);
