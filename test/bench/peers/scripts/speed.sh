#!/usr/bin/env bash
# speed.sh : prints the figures of docs/speed.md from three alternating runs, and draws its chart.
# It takes the variables of workers.sh.
set -euo pipefail
. "$(dirname "$0")/env.sh"
everyday="steady-1-200 steady-1-1000 steady-50-200 steady-50-500 steady-50-1000 steady-50-2000"
export ROWS=${ROWS:-$everyday sqs-both sqs batch-both batch fifo-both fifo tcp-both worker worker-both tcp-send tcp-one sns-raw sns}
export PEERS=${PEERS:-cmq ${OLD:+cmq-old} ${OLD_COMMIT:+cmq-old} rabbit-quorum}
export REPS=${REPS:-3} WARM=${WARM:-700ms} DUR=${DUR:-2s} MEMORY=${MEMORY:-0}
exec "$HERE/scripts/workers.sh"
