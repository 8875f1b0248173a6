CREATE TABLE event (id INTEGER PRIMARY KEY AUTOINCREMENT, inbox TEXT NOT NULL, text TEXT NOT NULL);
CREATE INDEX event_inbox ON event (inbox);

CREATE TRIGGER event_expiry AFTER INSERT ON event BEGIN
    DELETE FROM event WHERE id <= new.id - 10000;
END;
CREATE TRIGGER bookmark_insert AFTER INSERT ON bookmark BEGIN
    INSERT INTO event (inbox, text) VALUES ('bookmarks', new.url);
END;
CREATE TRIGGER bookmark_update AFTER UPDATE ON bookmark BEGIN
    INSERT INTO event (inbox, text) VALUES ('bookmarks', new.url);
END;
CREATE TRIGGER bookmark_delete AFTER DELETE ON bookmark BEGIN
    INSERT INTO event (inbox, text) VALUES ('bookmarks', old.url);
END;
