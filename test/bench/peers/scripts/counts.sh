#!/usr/bin/env bash
# counts.sh : prints what three nodes do for one message at 100 messages a second. It needs root and perf.
# NEW names a cmq program to use instead of building one, and OLD a second one. Both must have their symbol tables.
set -euo pipefail
. "$(dirname "$0")/env.sh"
. "$HERE/scripts/peers.sh"
probes=/sys/kernel/tracing/uprobe_events
[ -w $probes ] || die "cannot write $probes; run as root, with tracefs mounted"

# add_probe PROGRAM EVENT FUNCTION defines the perf event cmqbench:EVENT, which counts the calls of a function.
add_probe() {
  local address start offset
  address=$(nm --no-sort "$1" | awk -v name="$3" '$3 == name {print $1}')
  [ -n "$address" ] || die "$1 has no symbol $3; build it with go build, without -ldflags=-s"
  read -r start offset < <(objdump --section-headers "$1" | awk '$2 == ".text" {print $4, $6}')
  printf 'p:cmqbench/%s %s:0x%x\n' "$2" "$(realpath "$1")" $((0x$address - 0x$start + 0x$offset)) >>$probes
}

clean_up() {
  "$HERE/scripts/cmq.sh" wipe
  for event in $(grep -o '^p:cmqbench/[a-z]*' $probes); do echo "-${event#p}" >>$probes; done
}

"$HERE/scripts/build.sh" bench cmq
out=$RUN/counts.jsonl
: >"$out"
trap clean_up EXIT
for rep in $(seq "${REPS:-1}"); do
  for p in cmq ${OLD:+cmq-old}; do
    clean_up
    peer "$p"
    program=$("$SH" program)
    add_probe "$program" frame github.com/opencmq/cmq/internal/raft/transport.readFrame
    add_probe "$program" wake runtime.ready
    add_probe "$program" start runtime.newproc1
    "$SH" start
    "$BIN/bench" counts $ARGS -rep "$rep" -warm "${WARM:-1s}" -dur "${DUR:-5s}" -out "$out"
  done
done
"$BIN/bench" counts-table -in "$out"
