#!/usr/bin/env bash
# run.sh TEST: builds what a test of this folder needs, which may download Go modules, and then runs it in sandbox.sh.
# CMQ_BIN and CMQ_OLD_BIN name static programs to use instead of compiling this checkout and the last release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
out=$PWD/.build/containers
export CGO_ENABLED=0

compile_current() {
  [ -n "${CMQ_BIN:-}" ] || go build -trimpath -buildvcs=false -o "${CMQ_BIN:=$out/cmq}" ./cmd/cmq
}

compile_last_release() {
  [ -z "${CMQ_OLD_BIN:-}" ] || return 0
  rm -rf "$out/old"
  tools/release-sources.sh "$out/old"
  # The release's own Go, because the standard library decides some results of a replica.
  GOTOOLCHAIN=go$(sed -n 's/^go //p' "$out/old/go.mod") \
    go -C "$out/old" build -trimpath -buildvcs=false '-gcflags=github.com/opencmq/cmq/...=-l -dwarf=false' \
    -o "${CMQ_OLD_BIN:=$out/cmq-old}" ./cmd/cmq
}

# need_python MODULE PACKAGE
need_python() {
  python3 -c "import $1" 2>/dev/null || { echo "python3 has no module $1; run: pip install $2" >&2 && exit 1; }
}

case ${1:-} in
compose)
  need_python yaml PyYAML
  go mod download
  mapfile -t args < <(go env GOROOT GOMODCACHE GOCACHE GOFLAGS)
  ;;
cluster)
  compile_current
  compile_last_release
  args=("$CMQ_BIN" "$CMQ_OLD_BIN")
  ;;
chart)
  need_python boto3 boto3
  compile_current
  compile_last_release
  args=("$CMQ_BIN" "$CMQ_OLD_BIN" "${@:2}")
  ;;
*) echo "usage: run.sh compose|cluster|chart [rendered|install|upgrade|restore]..." >&2 && exit 2 ;;
esac
exec test/containers/sandbox.sh bash "test/containers/$1_test.sh" "${args[@]}"
