#!/bin/sh
# This script does not start or restart the service. A first installation has no configuration yet. In an upgrade, the operator
# must restart the nodes of a cluster one at a time, each when the previous node is ready.
set -e
root=${DPKG_ROOT:-}
config=/etc/cmq/cmq.yaml
secret=/etc/cmq/cluster.secret

# Data from an earlier installation may need a secret that is elsewhere, so it gets no new one.
create_secret() {
  [ ! -e "$root$secret" ] && ! ls -A "$root/var/lib/cmq" | grep -qvx 'lost+found' || return 0
  "$root/usr/bin/cmq" cluster secret "$root$secret" >/dev/null
  chown cmq:cmq "$root$secret"
  echo "Created the cluster secret $secret, which encrypts the access keys in the data and in backups."
  echo "Keep a copy of it apart from the backups. All nodes of a cluster need the same one: copy it over theirs before they start."
}

# The packaged file does not name the secret, because an upgrade may install that file on a node that has none.
use_secret() {
  [ -e "$root$secret" ] || return 0
  if ! grep -Eq '^cluster[:.]' "$root$config" && grep -qx '# cluster:' "$root$config"; then
    sed -i -e 's/^# cluster:$/cluster:/' -e "s|^#   secret_file: $secret\$|  secret_file: $secret|" \
      -e 's/; make cluster.secret once with: .*/. Copy cluster.secret from the first node to the others./' "$root$config"
  fi
  grep -Eq '^[^#]*secret_file: *"?'"$secret" "$root$config" || echo "Add this line to $config: cluster.secret_file: $secret"
}

check_config() {
  "$root/usr/bin/cmq" server --config "$root$config" --check-config ||
    echo "Correct this before you restart cmq. The check does not see variables that systemd gives the service."
}

running=
if [ -d "$root/run/systemd/system" ]; then
  systemctl daemon-reload || true
  ! systemctl --quiet is-active cmq.service || running=1
fi
# dpkg passes the previously configured version; rpm passes the number of installed versions.
if { [ "$1" = configure ] && [ -z "${2:-}" ]; } || [ "$1" = 1 ]; then
  create_secret
  use_secret
  echo "cmq is installed. To try it: cmq dev. To run a node: edit $config, then: systemctl enable --now cmq"
elif [ -n "$running" ] || [ -n "$(ls -A "$root/var/lib/cmq")" ]; then
  check_config
fi
if [ -n "$running" ]; then
  echo "cmq is installed; the node that runs is still the one before. When the other nodes of its cluster are ready: systemctl restart cmq"
fi
