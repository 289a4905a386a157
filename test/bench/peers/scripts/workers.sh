#!/usr/bin/env bash
# workers.sh : measures few workers and single-message requests, and prints one table with the goals. In each of REPS (2) repetitions
# the systems take turns, each on a new cluster. ROWS and PEERS select rows and systems. NEW names a cmq program to use instead of
# building one. The system cmq-old is the server and the SDK of the commit OLD_COMMIT, or the program OLD with the current SDK.
set -euo pipefail
. "$(dirname "$0")/env.sh"
. "$HERE/scripts/peers.sh"
old_bench=$BIN/bench
if [ -n "${OLD_COMMIT:-}" ]; then
  [ -z "${OLD:-}" ] || { echo "set either OLD or OLD_COMMIT, not both" >&2; exit 1; }
  OLD=$BIN/cmq-old old_bench=$BIN/bench-old
fi
systems=${PEERS:-cmq ${OLD:+cmq-old} rabbit-quorum nats-always naive}
reversed=
for p in $systems; do
  peer "$p" # refuses an unknown system before anything is measured
  reversed="$p $reversed"
done
"$HERE/scripts/build.sh" $systems
out=$RUN/workers.jsonl
: >"$out"
table() { "$BIN/bench" workers-table -in "$out" -rows "${ROWS:-}" -systems "$systems" -chart "$RUN/latency.svg"; }
table >/dev/null # refuses an unknown row
"$BIN/bench" memory -most "${MEMORY:-8}"
trap '"$SH" wipe' EXIT
status=0
for rep in $(seq "${REPS:-2}"); do
  order=$systems
  ((rep % 2)) || order=$reversed
  for p in $order; do
    peer "$p"
    bench=$BIN/bench
    [ "$p" != cmq-old ] || bench=$old_bench
    "$SH" wipe
    "$SH" $START >&2 &&
      "$bench" workers $ARGS -rows "${ROWS:-}" -rep "$rep" -warm "${WARM:-1s}" -dur "${DUR:-4s}" -out "$out" >&2 ||
      { echo "$p failed in repetition $rep" >&2; status=1; }
    "$SH" wipe
  done
done
table
exit $status
