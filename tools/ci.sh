#!/usr/bin/env bash
# The steps of make ci, each a target of the Makefile. All steps run, even after a failure, and a summary follows.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit

# These steps only compute. They run beside the others at the lowest priority, so they use idle processor time.
background=(lint sim)
# After make test, two of these steps run at a time. Then a background step that has not started yet takes a free place.
foreground=(programs race aws browser storage)
logs=.build/ci

# cmq is compiled with the flags of a release, so the tests and the release build of test/packaging share the cache.
export CGO_ENABLED=0
GOFLAGS="-trimpath -gcflags=all=-dwarf=false $(${GO:-go} env GOFLAGS)"
# go test would repeat a part of what make lint checks.
GOFLAGS+=" -vet=off"
# This makes compilers and linkers collect garbage less often. It changes neither their output nor the tests.
GOFLAGS+=" '-toolexec=env GOGC=off GOMEMLIMIT=768MiB'"
# These large clients are no part of cmq, and compile in half the time without inlining.
for clients in github.com/aws/{aws-lambda-go,aws-sdk-go-v2/service/{sns,sqs}}/... github.com/chromedp/...; do
  GOFLAGS+=" '-gcflags=$clients=-l -dwarf=false'"
done
export GOFLAGS

# run_step prints the output of a step when it ends, and saves the step's line of the summary.
run_step() {
  local step=$1 began=$SECONDS result=passed niceness=0 slowest
  [[ " ${background[*]} " != *" $step "* ]] || niceness=19
  echo "ci: make $step started; its output goes to $logs/$step/log"
  nice -n $niceness make --no-print-directory "$step" >"$logs/$step/log" 2>&1 || result=FAILED
  cat "$logs/$step/log"
  slowest=$(awk '/^(ok|FAIL)/ && $3 ~ /^[0-9.]+s$/ { print $3, $2 }' "$logs/$step/log" | sort -n | tail -n 1)
  printf '%-12s %-7s %6ds  %s\n' "$step" $result $((SECONDS - began)) "$slowest" >"$logs/$step/result"
}

# run_steps runs each of the given steps that has not started yet. Only one caller can create a step's directory.
run_steps() {
  for step; do
    if mkdir "$logs/$step" 2>/dev/null; then run_step "$step"; fi
  done
}

rm -rf $logs && mkdir -p $logs || exit
# The two sides of a pipeline run at once, and unlike background jobs, both stop at Ctrl-C.
{
  run_steps "${background[@]}" >&3 | {
    run_steps test
    run_steps "${foreground[@]}" "${background[@]}" >&3 | run_steps "${foreground[@]}" "${background[@]}"
  }
} 3>&1

total=passed
printf '\n%-12s %-7s %7s  %s\n' step result time 'slowest package'
for step in test "${foreground[@]}" "${background[@]}"; do
  cat "$logs/$step/result"
  if ! grep -q ' passed ' "$logs/$step/result"; then
    total=FAILED
    grep -E '^(--- FAIL|FAIL.)' "$logs/$step/log" | sed 's/^/    /'
  fi
done
printf '%-12s %-7s %6ds\n' total $total $SECONDS
[ $total = passed ]
