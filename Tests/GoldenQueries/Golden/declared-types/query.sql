-- name: declaredTypes :optional
SELECT price, sold, size, tax FROM item WHERE id = :id;
