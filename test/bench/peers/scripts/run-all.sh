#!/usr/bin/env bash
# Runs the whole comparison: every peer, in REPS repetitions that are spread over time, and then prints the table. Three repetitions
# take about half an hour. PEERS, REPS, OUTS, WARM and DUR set its size; OLD adds an older cmq program.
# Results go to $RUN/results.jsonl.
set -uo pipefail
cd "$(dirname "$0")"
. ./env.sh
./build.sh ${PEERS:-} || exit
rm -f "$RUN/results.jsonl"
for rep in $(seq "${REPS:-3}"); do
  ./suite.sh "$rep" "${OUTS:-1,64,1000}" ${PEERS:-naive cmq ${OLD:+cmq-old} cmq-batch cmq-http nats-always rabbit-quorum}
done 2>&1 | tee -a "$RUN/run.log"
"$BIN/bench" table -in "$RUN/results.jsonl"
