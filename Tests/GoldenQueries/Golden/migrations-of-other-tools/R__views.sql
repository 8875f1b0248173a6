DROP VIEW IF EXISTS tag_name;
CREATE VIEW tag_name AS SELECT name FROM tag;
