#!/usr/bin/env bash
# make soak NAME=try-package: installs the .deb here, runs its service's command as systemd would, and upgrades, removes and purges it. A
# message sent at the start must survive all steps. Needs root, Debian, and a machine where cmq is not installed and its ports are free.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() { echo "FAILED: $*" >&2; exit 1; }
[ "$(id -u)" = 0 ] || fail "only root can install packages"
for path in /etc/cmq /var/lib/cmq /usr/bin/cmq; do
  [ ! -e "$path" ] || fail "$path is there: this is no machine to try a package on"
done
package=$(ls .build/release/*_"$(dpkg --print-architecture)".deb) || fail "run make release first"
work=$(mktemp -d)
node=
clean() {
  [ -z "$node" ] || kill -9 "$node" 2>/dev/null || true
  dpkg --purge cmq >/dev/null 2>&1 || true
  userdel cmq 2>/dev/null || true
  rm -rf "$work" /etc/cmq /var/lib/cmq
}
trap clean EXIT

# start runs the command of the unit as its user.
start() {
  local command
  command=$(sed -n 's/^ExecStart=//p' /usr/lib/systemd/system/cmq.service)
  (cd / && umask 0077 && exec env -i setpriv --reuid cmq --regid cmq --init-groups --no-new-privs --bounding-set=-all $command) >"$work/log" 2>&1 &
  node=$!
}
ready() {
  for _ in $(seq 600); do
    cmq ready >/dev/null 2>&1 && return
    kill -0 "$node" || break
    sleep 0.1
  done
  cat "$work/log" >&2
  fail "the node is not ready"
}
stop() {
  kill "$node"
  wait "$node" || fail "the node ended with $?"
  node=
}

dpkg --install "$package"
for script in bash-completion/completions/cmq zsh/vendor-completions/_cmq fish/vendor_completions.d/cmq.fish; do
  grep -q __complete "/usr/share/$script" || fail "the package has not installed /usr/share/$script"
done
# Some systems tell dpkg to skip documentation, so this looks at the package's list.
dpkg --listfiles cmq | grep -x /usr/share/doc/cmq/docs/runbooks/README.md >/dev/null || fail "the package has no runbooks"
[ "$(stat -c %U:%a /etc/cmq/cluster.secret)" = cmq:600 ] || fail "the package has not created a private cluster secret"
start
! wait "$node" || fail "a node without an access key ran"
node=
grep -q 'auth.secret_id is missing' "$work/log" || fail "it is not said what is missing: $(cat "$work/log")"

export CMQ_ENDPOINT=http://127.0.0.1:7670 CMQ_SECRET_ID=AKIDtry CMQ_SECRET_KEY=0123456789abcdef
sed -i "s/secret_id: \"\"/secret_id: $CMQ_SECRET_ID/; s/secret_key: \"\"/secret_key: $CMQ_SECRET_KEY/" /etc/cmq/cmq.yaml
start
ready
cmq queue create orders
cmq send orders 'Hello'

# The same package with a higher version.
dpkg-deb --raw-extract "$package" "$work/next"
sed -i 's/^Version: .*/Version: 999/' "$work/next/DEBIAN/control"
echo '# a new example' >>"$work/next/etc/cmq/cmq.yaml"
dpkg-deb --build "$work/next" "$work/next.deb" >/dev/null
dpkg --install --force-confold "$work/next.deb"
kill -0 "$node" || fail "the upgrade stopped the node"
grep -q "$CMQ_SECRET_ID" /etc/cmq/cmq.yaml || fail "the upgrade replaced the configuration"
stop
start
ready
[ "$(cmq receive orders --delete -o json | grep -c Hello)" = 1 ] || fail "the message is not there after the upgrade"
stop

dpkg --remove cmq
[ ! -e /usr/bin/cmq ] && [ -e /etc/cmq/cmq.yaml ] || fail "a removed package leaves its configuration, and nothing else"
dpkg --purge cmq
[ "$(ls /etc/cmq)" = cluster.secret ] || fail "a purged package leaves the cluster secret, and no configuration"
[ -n "$(ls /var/lib/cmq)" ] || fail "messages were removed with the package"
echo "installed, started, upgraded, removed and purged"
