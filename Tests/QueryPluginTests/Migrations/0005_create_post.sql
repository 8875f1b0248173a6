CREATE TABLE post (
    id INTEGER PRIMARY KEY, author INTEGER NOT NULL, shelf INTEGER, created DATETIME NOT NULL, score REAL,
    price MONEY_TEXT
);
CREATE INDEX post_created ON post (created);
CREATE INDEX post_author ON post (author, created);
