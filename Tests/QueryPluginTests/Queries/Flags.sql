-- record: flag

-- name: addRules :exec
-- param: rules [RuleRecord]
-- values: many
INSERT INTO rule (id, flag, weight, salt) VALUES (:id, :flag, :weight, :salt);

-- name: handOver :execrows
-- param: flag FlagRecord
UPDATE flag SET owner = :newOwner WHERE id = :id AND owner = :owner;

-- name: flagsWithRules :many
-- children: rule AS rules
SELECT sqlc.embed(flag), sqlc.embed(rule) FROM flag LEFT JOIN rule ON rule.flag = flag.id
WHERE flag.id IN (SELECT id FROM flag WHERE key > :after ORDER BY key LIMIT :limit)
ORDER BY flag.key, rule.weight;

-- record: label, "case", ticket, quote
-- record: sample
-- record: member
-- accept: null

-- name: wholeFlags :many
-- children: rule AS rules, labels
-- scan: ok
SELECT sqlc.embed(labels), sqlc.embed(flag), upper(flag.key) AS title, sqlc.embed(rule)
FROM flag LEFT JOIN rule ON rule.flag = flag.id LEFT JOIN label AS labels ON labels.flag = flag.id
ORDER BY rule.weight DESC, labels.name DESC;

-- name: flagWithWeight :optional
-- children: rule
-- scan: ok
SELECT sqlc.embed(flag), rule.weight AS weight, sqlc.embed(rule) FROM flag LEFT JOIN rule ON rule.flag = flag.id
WHERE flag.owner = :owner;

-- name: labelledFlags :many
-- children: rule AS rules
-- scan: ok
SELECT sqlc.embed(flag), sqlc.embed(rule) FROM flag JOIN label ON label.flag = flag.id
LEFT JOIN rule ON rule.flag = flag.id ORDER BY flag.id, rule.id;
