#!/usr/bin/env bash
# workers.sh : measures few workers and single-message requests, and prints one table with the goals. The systems take turns
# REPS (2) times in each row. ROWS and PEERS select rows and systems. NEW names a cmq program to use instead of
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
rows=$("$BIN/bench" workers-rows "${ROWS:-}")
"$BIN/bench" memory -most "${MEMORY:-8}"

wipe_all() { for p in $systems; do peer "$p" && "$SH" wipe; done; }

# await_quiet waits up to 5 s until the machine is nearly idle, so that a run does not pay for the previous one's clean-up.
await_quiet() {
  local before
  for _ in $(seq 25); do
    before=$(busy_ticks)
    sleep 0.2
    (($(busy_ticks) - before > 5)) || break
  done
}
busy_ticks() { awk '$1 == "cpu" {printf "%.0f", $2 + $3 + $4 + $6 + $7 + $8}' /proc/stat; }

trap wipe_all EXIT
status=0 queues=
for row in $rows; do
  # Rows with another number of queues get new clusters.
  wanted=peak
  [[ $row != steady-* ]] || wanted=${row%-*}
  if [ "$wanted" != "$queues" ]; then
    queues=$wanted
    for p in $systems; do peer "$p"; "$SH" wipe; "$SH" $START >&2; done
  fi
  for rep in $(seq "${REPS:-2}"); do
    order=$systems
    ((rep % 2)) || order=$reversed
    for p in $order; do
      peer "$p"
      bench=$BIN/bench
      [ "$p" != cmq-old ] || bench=$old_bench
      await_quiet
      "$bench" workers $ARGS -rows "$row" -rep "$rep" -warm "${WARM:-1s}" -dur "${DUR:-4s}" -out "$out" >&2 ||
        { echo "$p failed in row $row, repetition $rep" >&2; status=1; }
    done
  done
done
table
exit $status
