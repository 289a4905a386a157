#!/usr/bin/env bash
# The checks of make lint. The tools are pinned in tools/go.mod.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
GO=${GO:-go}
tags=integration,faults,kubernetes,mutants,prometheus,soak,vault # tests of all tiers are checked

fail() { echo "lint: $*" >&2; exit 1; }
step() { echo "lint: $1 (after $SECONDS s)"; }

build_tool() { $GO -C tools build -ldflags='-s -w' -o ../.build/ "$1"; }

step gofmt
unformatted=$(git ls-files -z -co --exclude-standard '*.go' | xargs -0 gofmt -l)
[ -z "$unformatted" ] || fail "these files are not formatted; run make fmt: $unformatted"

# go mod tidy may need modules that no build needs. Their absence must not stop a contributor who works without a network.
step "go mod tidy"
for dir in . test/aws test/browser test/bench/peers examples/opentelemetry examples/database; do
  if ! diff=$($GO -C $dir mod tidy -diff); then
    [ -z "$diff" ] || fail "$diff"$'\n'"$dir/go.mod is not tidy; run: go -C $dir mod tidy"
    echo "lint: $dir/go.mod was not checked, because modules that the check needs are missing"
  fi
done

# The analyzers of go vet, run on the sources. go vet itself would first compile everything for each of the three systems.
step "go vet"
build_tool ./vet
GOFLAGS="${GOFLAGS:-} -tags=$tags" .build/vet ./...
(cd test/aws && GOFLAGS="${GOFLAGS:-} -tags=$tags" ../../.build/vet ./...)
(cd test/browser && GOFLAGS="${GOFLAGS:-} -tags=soak" ../../.build/vet ./...)
(cd examples/database && ../../.build/vet ./...)
step "go vet for macOS"
GOFLAGS="${GOFLAGS:-} -tags=$tags" GOOS=darwin GOARCH=arm64 .build/vet ./...
step "go vet for Windows, where the commands, the SDK and the agent run"
GOOS=windows GOARCH=amd64 .build/vet ./cmd/... ./internal/cli/... ./client/... ./examples/... ./internal/delivery/agent/...

step staticcheck
build_tool honnef.co/go/tools/cmd/staticcheck
staticcheck=$PWD/.build/staticcheck
"$staticcheck" -tags $tags ./...
(cd test/aws && "$staticcheck" -tags $tags ./...)
(cd test/browser && "$staticcheck" -tags soak ./...)

# A function that only tests call counts as called. go test never calls an Example function without an Output comment, so the check ignores examples.
step deadcode
build_tool golang.org/x/tools/cmd/deadcode
dead=$(.build/deadcode -test -tags $tags ./...)
if grep -v -e 'func: Example' -e '^$' <<< "$dead"; then fail "nothing calls these functions"; fi
step passed
