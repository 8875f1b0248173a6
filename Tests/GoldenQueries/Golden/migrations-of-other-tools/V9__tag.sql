-- +goose Up
CREATE TABLE tag (name TEXT);

-- +goose Down
DROP TABLE tag;
