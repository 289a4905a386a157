#!/bin/sh
# Removing the package never deletes the messages or the cluster secret, even if its configuration is purged.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
case "$1" in
purge | 0)
  if [ -n "$(ls -A /var/lib/cmq 2>/dev/null)" ]; then
    echo "The messages in /var/lib/cmq are still there. If nobody needs them any more: rm -r /var/lib/cmq"
  fi
  [ ! -e /etc/cmq/cluster.secret ] || echo "/etc/cmq/cluster.secret is still there. The access keys in that data and in backups need it."
  ;;
esac
