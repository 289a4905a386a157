#!/usr/bin/env bash
# make release: writes archives, Linux packages, software bills of materials and checksums of this commit to .build/release. The build
# is reproducible on any machine: the toolchain is pinned, times are those of the commit, and the output has no paths of the build machine.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The newest patch release of Go has the latest fixes to the standard library. `go list -m go@1.27` prints its version.
export GOTOOLCHAIN=${RELEASE_GO:-go1.27.5}
export CGO_ENABLED=0 SOURCE_DATE_EPOCH VERSION ARCH
systems=${SYSTEMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64}

VERSION=$(<cmd/cmq/VERSION)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
commit=$(git rev-parse HEAD)
[ -z "$(git status --porcelain)" ] || commit+=" with changes"
out=.build/release
rm -rf "$out"
mkdir -p "$out"

# The scripts are the same for all systems. packaging/linux/nfpm.yaml reads them from here.
mkdir "$out/completion"
for shell in bash zsh fish; do
  GOFLAGS=-trimpath go run ./cmd/cmq completion "$shell" >"$out/completion/$shell"
done

# nfpm.yaml reads the manual from here too, and copies its modes and times, so they must not depend on the umask or
# the checkout.
git ls-files -z | GOFLAGS=-trimpath go run ./packaging/manual "$out/manual"
chmod -R u=rwX,go=rX "$out/manual"
find "$out/manual" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

for system in $systems; do
  echo "building $system"
  dir=$out/cmq-$VERSION-${system/\//-}
  mkdir "$dir"
  cp -R "$out"/manual/* packaging/README.txt "$dir"
  GOOS=${system%/*} GOARCH=${system#*/} packaging/compile.sh "$dir/" "$commit"
  # The tool reads the modules that were linked into this program. A serial number and a timestamp would differ in each run.
  GOFLAGS=-trimpath go tool -modfile=tools/go.mod cyclonedx-gomod bin -json -std -noserial -notimestamp -version "v$VERSION" \
    -output "$dir.cdx.json" "$dir"/cmq*
  go run ./packaging/pack "$dir"
  if [ "${system%/*}" = linux ]; then
    ARCH=${system#*/}
    ln -sfn "${dir##*/}" "$out/package" # packaging/linux/nfpm.yaml reads the program from here
    for format in deb rpm; do
      go tool -modfile=tools/go.mod nfpm package --config packaging/linux/nfpm.yaml --packager "$format" --target "$out/"
    done
    rm "$out/package"
  fi
  rm -r "$dir"
done
rm -r "$out/completion" "$out/manual"
(cd "$out" && sha256sum -- * >SHA256SUMS)
ls -l "$out"
