# Functions for the tests in this folder, which run in sandbox.sh.
: "${MACHINE:?run this test with make soak}"
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
version=$(<"$repository/cmd/cmq/VERSION")

step() { printf '%4d s  %s\n' $SECONDS "$*"; }
fail() { echo "FAILED: $*" >&2 && exit 1; }

# eventually COMMAND...: repeats a command until it succeeds.
eventually() {
  local deadline=$((SECONDS + 300))
  until "$@" >"$WORK/attempt.log" 2>&1; do
    ((SECONDS < deadline)) || fail "$*: $(<"$WORK/attempt.log")"
    sleep 2
  done
}

# prints PATTERN COMMAND...: succeeds if the output of the command matches, whatever its exit code.
prints() {
  local output
  output=$("${@:2}" 2>&1) || true
  grep -E -- "$1" <<<"$output" || { echo "no match for $1 in: $output" >&2 && return 1; }
}

# start PROGRAM ARGUMENT...: runs a server until the sandbox ends.
start() { "$@" >"/var/log/$1.log" 2>&1 & }

# Puts a podman on the PATH that has its own storage, and imports a stand-in for the base image with the CA certificates.
set_up_podman() {
  mkdir -p "$WORK/bin" /etc/containers
  cat >"$WORK/bin/podman" <<END
#!/bin/sh
if [ "\$1" = build ]; then shift; set -- build --pull=never "\$@"; fi
exec $(command -v podman) --root $WORK/podman --runroot /run/podman-root --storage-driver overlay --cgroup-manager cgroupfs \\
  --runtime runc --events-backend file "\$@"
END
  chmod +x "$WORK/bin/podman"
  PATH=$WORK/bin:$PATH
  export DISABLE_HC_SYSTEMD=true # the tests run the health checks themselves
  # Podman's default limits may be above those that this process is allowed to set.
  printf '[containers]\ndefault_ulimits = ["nofile=%s", "nproc=4096"]\n[engine]\npull_policy = "never"\n' "$(ulimit -Hn)" \
    >/etc/containers/containers.conf
  tar -C / -c etc/ssl/certs/ca-certificates.crt | podman import --quiet - docker.io/library/alpine:3 >/dev/null
}

# build_image PROGRAM TAG: packs a program as make release does, and builds localhost/cmq:TAG from the archive.
build_image() {
  local name
  name=cmq-$version-linux-$(podman info --format '{{.Host.Arch}}')
  install -D "$1" "$WORK/release/$name/cmq"
  tar -C "$WORK/release" --remove-files -c "$name" | gzip -1 >"$WORK/release/$name.tar.gz"
  make -C "$repository" image CONTAINER=podman BUILD="$WORK" >/var/log/build.log 2>&1 || fail "$(</var/log/build.log)"
  podman tag "cmq:$version" "cmq:$2"
}
