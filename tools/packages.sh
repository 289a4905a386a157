#!/usr/bin/env bash
# Prints the packages that a tier of tests has to run. The test files decide that, so there is no list to maintain.
#
#   packages.sh full        packages with tests that make test leaves out or shortens. The library rapid also shortens tests.
#   packages.sh race        packages without a file norace_test.go. That file says why the race detector would find nothing new.
#   packages.sh some-race   packages with that file that also have tests named TestRace..., which the race detector runs all the same.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
tags=
case ${1:-} in
  full) tags=integration; wanted() { grep -qE '^//go:build .*integration|testing\.Short\(|tier\.Size|rapid\.Check\(' "$1"/*_test.go; } ;;
  race) wanted() { [ ! -e "$1/norace_test.go" ]; } ;;
  some-race) wanted() { [ -e "$1/norace_test.go" ] && grep -q '^func TestRace' "$1"/*_test.go; } ;;
  *) echo "usage: $0 full|race|some-race" >&2; exit 2 ;;
esac
${GO:-go} list -tags "$tags" -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' ./... | while read -r package dir; do
  if [ -n "$package" ] && wanted "$dir"; then echo "$package"; fi
done
