#!/usr/bin/env bash
# latency.sh [PEER] : prints how long a send takes at 10 % to 90 % of the peak rate, with random arrivals.
# About 75 s (DUR, 5s, for each of ten steps).
set -euo pipefail
. "$(dirname "$0")/env.sh"
. "$HERE/scripts/peers.sh"
peer "${1:-cmq}"
"$HERE/scripts/build.sh" bench "$SYSTEM"
"$BIN/bench" memory -most "${MEMORY:-8}"
"$SH" wipe
"$SH" start
trap '"$SH" wipe' EXIT
"$BIN/bench" latency $ARGS -warm 1s -dur "${DUR:-5s}"
