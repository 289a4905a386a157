#!/usr/bin/env bash
# Prints the packages that a tier of tests has to run. The test files decide that, so there is no list to maintain.
#
#   packages.sh full   packages with tests that make test leaves out or shortens. The library rapid runs fewer cases under -short, so its users count.
#   packages.sh race   packages without a file norace_test.go. Such a file says why the race detector would find nothing new in the package.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case ${1:-} in
  full) wanted() { grep -qE '^//go:build .*integration|testing\.Short\(|tier\.Size|rapid\.Check\(' "$1"/*_test.go; } ;;
  race) wanted() { [ ! -e "$1/norace_test.go" ]; } ;;
  *) echo "usage: $0 full|race" >&2; exit 2 ;;
esac
${GO:-go} list -tags integration -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' ./... | while read -r package dir; do
  if [ -n "$package" ] && wanted "$dir"; then echo "$package"; fi
done
