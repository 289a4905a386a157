#!/usr/bin/env bash
# scaling.sh [topics] : prints the rates of clusters of NODES (3 6 9) nodes, each of which has SHARE (15) per cent of a
# processor and CLIENTS (100) clients. It needs root, for cgroups. NEW names a program to use instead of building one.
# With "topics", it compares topics on NODES (6) nodes with the last release, or with the program OLD.
set -euo pipefail
. "$(dirname "$0")/env.sh"
work=${1:-queues} share=${SHARE:-15}
case $work in
queues) sizes=${NODES:-3 6 9} ;;
topics) sizes=${NODES:-6} && [[ $sizes != *\ * ]] || die "NODES is \"$sizes\"; give one number for topics" ;;
*) die "the argument is \"$work\"; give topics, or nothing" ;;
esac
export SYSTEM=cmq
[[ $sizes =~ ^[3-9](\ [3-9])*$ ]] || die "NODES is \"$sizes\"; give numbers from 3 to 9, separated by spaces"
[[ $share =~ ^([5-9]|[1-9][0-9]|100)$ ]] || die "SHARE is \"$share\"; give a percentage from 5 to 100"
# A node that has used its share pauses for the rest of the period, which must be far below the timeouts between nodes.
# This is the default of container runtimes. With 20 ms, leaders took the pauses for a slow disk, and stepped down.
period_us=100000
quota_us=$((period_us * share / 100))

has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }
parent=/sys/fs/cgroup # in version 2, a cgroup with processes cannot pass its controllers on
has_cgroup_v2 || parent=$parent/cpu$(awk -F: '$2 ~ /(^|,)cpu(,|$)/ {print $3}' /proc/self/cgroup)
[ -w "$parent" ] || die "cannot create cgroups in $parent; run as root"
cgroups=()

# limit NODE also gives the node a high weight, so that other programs take little of its share.
limit() {
  local cgroup=$parent/cmqbench-$$-$1
  mkdir "$cgroup"
  cgroups+=("$cgroup")
  if has_cgroup_v2; then
    echo "$quota_us $period_us" >"$cgroup/cpu.max"
    echo 2000 >"$cgroup/cpu.weight"
  else
    echo $period_us >"$cgroup/cpu.cfs_period_us"
    echo $quota_us >"$cgroup/cpu.cfs_quota_us"
    echo 20480 >"$cgroup/cpu.shares"
  fi
  cat "$CLUSTERS/$SYSTEM/pids/n$1.pid" >"$cgroup/cgroup.procs"
}

remove_limits() {
  for cgroup in "${cgroups[@]}"; do rmdir "$cgroup"; done
  cgroups=()
}

clean_up() {
  for system in cmq cmq-old; do SYSTEM=$system "$HERE/scripts/cmq.sh" wipe; done
  remove_limits
}

# terms NODES prints the Raft terms of the data sets. Set 0 may still move to its preferred leader, and handles no message.
terms() { curl -sf "http://127.0.0.1:774[1-$1]/metrics" | grep '^cmq_set_term' | grep -vF 'set="0"' | sort -u; }

# measure NODES REPETITION
measure() {
  local before args=(-name cmq -piddir "$CLUSTERS/cmq/pids")
  "$HERE/scripts/cmq.sh" start "$1"
  "$BIN/bench" scaling-queues "${args[@]}"
  "${NEW:-$BIN/cmq}" queue split mq --shards "$1" --pin --admin http://127.0.0.1:7741 >/dev/null
  before=$(terms "$1")
  for i in $(seq "$1"); do limit "$i"; done
  "$BIN/bench" scaling "${args[@]}" -share "$share" -clients "${CLIENTS:-100}" -rep "$2" \
    -warm "${WARM:-5s}" -dur "${DUR:-20s}" -out "$out" >&2
  [ "$(terms "$1")" = "$before" ] || notes+=("With $1 nodes, a leader changed in repetition $2, which may have lowered the rates.")
}

scale_queues() {
  for rep in $(seq "${REPS:-3}"); do
    for nodes in $sizes; do
      clean_up
      measure "$nodes" "$rep"
    done
  done
  "$BIN/bench" scaling-table -in "$out"
}

# measure_topics REPETITION continues with the cluster of SYSTEM, so that placement has to settle only once.
measure_topics() {
  local before args=(-name "$SYSTEM" -piddir "$CLUSTERS/$SYSTEM/pids")
  "$HERE/scripts/cmq.sh" start "$sizes"
  [ "$1" != 1 ] || "$BIN/bench" scaling-settle "${args[@]}"
  before=$(terms "$sizes")
  for i in $(seq "$sizes"); do limit "$i"; done
  "$BIN/bench" scaling-topics "${args[@]}" -share "$share" -rep "$1" \
    -warm "${WARM:-3s}" -dur "${DUR:-10s}" -out "$out" >&2
  [ "$(terms "$sizes")" = "$before" ] ||
    notes+=("With $SYSTEM, a leader changed in repetition $1, which may have lowered the rates.")
  "$HERE/scripts/cmq.sh" stop
  remove_limits
}

scale_topics() {
  "$HERE/scripts/build.sh" cmq-old
  clean_up
  for rep in $(seq "${REPS:-3}"); do
    for SYSTEM in cmq cmq-old; do measure_topics "$rep"; done
  done
  "$BIN/bench" topics-table -in "$out"
}

"$HERE/scripts/build.sh" bench cmq
out=$RUN/scaling.jsonl notes=()
: >"$out"
trap clean_up EXIT
"scale_$work"
printf '\n%s\n' "${notes[@]:-No leader changed.}"
