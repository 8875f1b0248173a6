-- The first two tables are halfway through the rename of a column.
CREATE TABLE member (id INTEGER PRIMARY KEY, user_name TEXT NOT NULL, username TEXT NOT NULL);
CREATE TABLE visit (createdAt INTEGER NOT NULL, member INTEGER NOT NULL, created_at INTEGER NOT NULL);
CREATE TABLE pair (a_b INTEGER NOT NULL, ab INTEGER NOT NULL);
CREATE VIEW reversed_line AS SELECT quantity, price, invoice FROM line;
