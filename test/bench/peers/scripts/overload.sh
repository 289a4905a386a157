#!/usr/bin/env bash
# overload.sh [PEER] : offers three times the peak rate for a minute (LONG), and measures the confirmed rate, the memory and the
# recovery time. About 80 s.
set -euo pipefail
. "$(dirname "$0")/env.sh"
. "$HERE/scripts/peers.sh"
peer "${1:-cmq}"
"$HERE/scripts/build.sh" bench "$SYSTEM"
"$BIN/bench" memory -most "${MEMORY:-8}"
"$SH" wipe
"$SH" start
trap '"$SH" wipe' EXIT
"$BIN/bench" overload $ARGS -warm 1s -dur "${DUR:-5s}" -long "${LONG:-1m}" -window "${WINDOW:-4096}"
