CREATE TABLE article (
    id INTEGER PRIMARY KEY,
    title TEXT NOT NULL COLLATE caseless UNIQUE
);

CREATE VIRTUAL TABLE embedding USING vec0 (vector float[8], +note text);
