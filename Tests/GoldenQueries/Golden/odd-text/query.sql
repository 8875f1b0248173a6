-- name: oddText :one
-- Text with a  line tab,   a separator, ‮ a direction, and */ /* \(text).
SELECT '""""' AS four, '"""""""' AS seven,
    '\(1) \u{41} """́  	  

"' AS other;

-- name: oddLine :one
SELECT '	"́' AS "a""́b";

-- name: oddParameters :one
SELECT :call_options + :call_file + :call_line + :result + :stored AS sum;
