-- A later migration can create the parent table.
CREATE TABLE river (id INTEGER PRIMARY KEY);
CREATE TABLE country (id INTEGER PRIMARY KEY);
