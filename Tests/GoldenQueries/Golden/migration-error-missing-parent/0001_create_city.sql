CREATE TABLE city (
    id INTEGER PRIMARY KEY,
    country INTEGER REFERENCES contry,
    river INTEGER REFERENCES river
);
