#!/usr/bin/env bash
# speed.sh : measures what is still missing for docs/speed.md, and writes its tables and chart.
# ../README.md explains PEERS, ROWS, DUR, REPS, NEW and OLD.
set -euo pipefail
. "$(dirname "$0")/env.sh"
exec 9>"$RUN/speed.lock"
flock -n 9 || die "another benchmark is using $RUN"
# The pid files in this folder are valid only in the namespace, so no other script and no later run may read them.
export RUN CLUSTERS=$RUN/isolated
rm -rf "$CLUSTERS"
trap 'rm -rf "$CLUSTERS"' EXIT

args=(-systems "${PEERS:-}" -rows "${ROWS:-}" -dur "${DUR:-20s}" -reps "${REPS:-3}")
"$HERE/scripts/build.sh" bench
systems=$("$BIN/bench" speed -list "${args[@]}")
"$HERE/scripts/build.sh" $systems

# In these namespaces, the servers have only loopback, and they all end when the benchmark ends.
isolate=(setpriv --pdeathsig KILL unshare --net --uts --pid --mount-proc --kill-child)
[ "$EUID" = 0 ] || isolate+=(--map-root-user)
"${isolate[@]}" bash -ec 'ip link set lo up; hostname localhost; "$@"; exit' - "$BIN/bench" speed "${args[@]}" \
  -scripts "$HERE/scripts" -clusters "$CLUSTERS" -results "$RUN/results" -docs "$HERE/../../../docs"
