CREATE TABLE sample (
    id BLOB PRIMARY KEY NOT NULL, upper TEXT, grdb DATETIME, go DATETIME, iso TEXT, script TEXT, day DATE,
    seconds INTEGER, milliseconds INTEGER, real REAL, julian DATETIME
);
CREATE TABLE note (sample BLOB NOT NULL REFERENCES sample (id), details TEXT, draft TEXT, color TEXT, secret TEXT);
CREATE TABLE receipt (bookmark INTEGER PRIMARY KEY REFERENCES bookmark);
CREATE TABLE refund (receipt INTEGER NOT NULL REFERENCES receipt);
CREATE TABLE budget (spent INTEGER NOT NULL, cents INTEGER NOT NULL);
CREATE TABLE account (id UUID PRIMARY KEY NOT NULL);
