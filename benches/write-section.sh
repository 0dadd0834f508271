#!/usr/bin/env bash
# Runs a benchmark that prints Markdown tables. With KLAMM_UPDATE_DOCS=1 it also updates the rows that a document has
# between `<!-- NAME: made by … -->` and `<!-- end of NAME -->`, with rounded figures. Rows are matched by their first
# cell, so to show another row, add its first cell to the document. A row that the run didn't print is reported and kept.
#
#   benches/write-section.sh DOCUMENT NAME COMMAND…
set -euo pipefail

document=$1 begin="<!-- $2: made by " end="<!-- end of $2 -->"
shift 2
[ "${KLAMM_UPDATE_DOCS:-0}" = 1 ] || exec "$@"

if ! grep -qF "$begin" "$document" || ! grep -qxF "$end" "$document"; then
    echo "$document has no section that ends with $end" >&2
    exit 1
fi
output=$("$@")
printf '%s\n' "$output"
updated=$(LC_ALL=C awk -F'|' -v begin="$begin" -v end="$end" '
    # Two significant digits, but three from 100 on.
    function rounded(number,    text) {
        text = sprintf(number < 100 ? "%.2g" : "%.3g", number) + 0
        if (text >= 100) text = sprintf("%.0f", text)
        while (match(text, /^[0-9][0-9][0-9][0-9]+/))
            text = substr(text, 1, RLENGTH - 3) "," substr(text, RLENGTH - 2)
        return text
    }
    function all_rounded(rest,    done, number) {
        while (match(rest, /[0-9]+(\.[0-9]+)?/)) {
            done = done substr(rest, 1, RSTART - 1)
            number = substr(rest, RSTART, RLENGTH) + 0
            rest = substr(rest, RSTART + RLENGTH)
            done = done rounded(number)
        }
        return done rest
    }
    NR == FNR { figures[$2] = substr($0, length($2) + 2); next }
    index($0, begin) == 1 { is_inside = 1 }
    $0 == end { is_inside = 0 }
    is_inside && /^\| [^|]/ {
        if ($2 in figures) $0 = "|" $2 all_rounded(figures[$2])
        else print "not measured, and left as it was:" $2 >"/dev/stderr"
    }
    { print }
' - "$document" <<<"$output")
printf '%s\n' "$updated" >"$document"
