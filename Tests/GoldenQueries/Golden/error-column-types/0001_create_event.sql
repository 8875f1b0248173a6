CREATE TABLE event (
    id INTEGER PRIMARY KEY,
    seconds TIMESTAMP DEFAULT (unixepoch()),
    day DATE DEFAULT CURRENT_DATE,
    precise DATETIME DEFAULT (strftime('%Y-%m-%d %H:%M:%f', 'now')),
    iso DATETIME DEFAULT (strftime('%Y-%m-%dT%H:%M:%SZ', 'now')),
    julian DATETIME DEFAULT (julianday('now')),
    empty DATETIME DEFAULT '',
    token UUID DEFAULT (randomblob(16)),
    done BOOLEAN DEFAULT 'false',
    created INTEGER DEFAULT CURRENT_TIMESTAMP,
    price DECIMAL(30, 2),
    as_text TEXT,
    other_unit INTEGER DEFAULT (unixepoch()),
    right_date DATETIME DEFAULT CURRENT_TIMESTAMP,
    right_seconds INTEGER DEFAULT (strftime('%s', 'now')),
    right_price DECIMAL_TEXT DEFAULT 0,
    accepted DATE DEFAULT CURRENT_DATE
);
CREATE VIRTUAL TABLE event_text USING fts5 (body, event UNINDEXED, typed UNINDEXED);
