CREATE TABLE author (name);
VACUUM;
