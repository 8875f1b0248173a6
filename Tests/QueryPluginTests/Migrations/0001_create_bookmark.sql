-- Migrations/0001_create_bookmark.sql
CREATE TABLE bookmark (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    url TEXT NOT NULL UNIQUE,
    state TEXT NOT NULL DEFAULT 'unread' CHECK (state IN ('unread', 'read')),
    tags JSON NOT NULL DEFAULT '[]',
    created DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP
);
CREATE INDEX bookmark_created ON bookmark (created);
CREATE TABLE payment (bookmark INTEGER NOT NULL REFERENCES bookmark, day DATE NOT NULL, amount MONEY_TEXT NOT NULL);
CREATE INDEX payment_bookmark ON payment (bookmark);
