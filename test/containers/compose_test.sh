# compose_test.sh GOROOT GOMODCACHE GOCACHE GOFLAGS: builds the image from source, and runs the service of compose.yaml in Podman.
set -euo pipefail
. "$(dirname "$0")/lib.sh"
set_up_podman

# service FILTER: reads the array words from the service's definition.
service() {
  mapfile -t words < <(python3 -c 'import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)' <compose.yaml |
    jq -r "def flags(f): to_entries[] | f + .key + \"=\" + .value; .services.cmq | $1")
}

# The stand-in for the Go image is almost empty: the build mounts the programs and Go caches of this machine.
mkdir -p "$WORK/golang/tmp"
echo "GOFLAGS=$4" >"$WORK/golang/go.env" # other flags would not match the cache
ln -s usr/bin usr/lib usr/lib64 "$WORK/golang"
tar -C "$WORK/golang" -c . | podman import --quiet --change 'ENV PATH=/goroot/bin:/usr/bin' --change 'ENV GOPROXY=off' \
  --change 'ENV GOMODCACHE=/modules' --change 'ENV GOCACHE=/cache' --change 'ENV GOENV=/go.env' - \
  "$(grep -o 'docker.io/library/golang:[0-9.]*' packaging/Containerfile)" >/dev/null
service '.build | (.args | flags("--build-arg=")), "--file=" + .dockerfile, .context'
podman build --quiet --format docker --tag compose \
  -v /usr:/usr:ro -v "$1:/goroot:ro" -v "$2:/modules" -v "$3:/cache" "${words[@]}"
step "built the image from source"

up() {
  service '"--hostname=" + .hostname, (.environment | flags("--env=")), "--publish=" + .ports[], "--volume=" + .volumes[],
    "compose", .command[]'
  podman run --detach --name dev "${words[@]}" >/dev/null
  eventually podman healthcheck run dev
}

up
podman exec dev /cmq queue create hello
podman exec dev /cmq send hello kept
curl --fail --silent --show-error --location --output /dev/null http://127.0.0.1:7670/console/
podman rm --force --time 60 dev >/dev/null
up
prints '^kept$' podman exec dev /cmq receive hello --body --wait 30s
step "Compose's command is healthy, serves at its published port, and keeps a message in its volume"
