#!/usr/bin/env bash
# cmq.sh start [NODES] | wipe
# Three cmq servers, or up to nine, on 127.0.0.1: HTTP from port 7711, TCP from 7721, admin from 7741.
set -euo pipefail
. "$(dirname "$0")/env.sh"
D=$RUN/cmq ports=77
[ -z "${PROGRAM:-}" ] || D=$RUN/cmq-old ports=78 # an older program can run beside the current one
ids=$(seq "${2:-3}")
members=$(for i in $ids; do echo "$i=127.0.0.1:${ports}3$i"; done | paste -sd,)

node() {
  "${PROGRAM:-${NEW:-$BIN/cmq}}" server --node-id "$1" --data-dir "$D/n$1" --cluster-nodes "$members" \
    --http-addr 127.0.0.1:${ports}1$1 --tcp-addr 127.0.0.1:${ports}2$1 \
    --peer-addr 127.0.0.1:${ports}3$1 --admin-addr 127.0.0.1:${ports}4$1 \
    --auth-secret-id AKIDbench --auth-secret-key bench-secret-key --limits-queues-per-owner 10000 --log-level warn ${CMQ_FLAGS:-} >>"$D/n$1.out" 2>&1 </dev/null &
  echo $! >"$D/pids/n$1.pid"
}

# A node is ready when it also leads the set of its own number, so that no leader moves during a measurement.
ready() {
  curl -sf "http://127.0.0.1:${ports}4$1/readyz" >/dev/null &&
    curl -sf "http://127.0.0.1:${ports}4$1/metrics" | grep -xF "cmq_set_leader{set=\"$1\"} $1" >/dev/null
}

case $1 in
start)
  mkdir -p "$D/pids"
  for i in $ids; do node "$i"; done
  for i in $ids; do await "$D/pids/n$i.pid" "$D/n$i.out" ready "$i"; done
  ;;
wipe) stop_pids "$D/pids" KILL; rm -rf "$D" ;;
esac
