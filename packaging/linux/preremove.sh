#!/bin/sh
# An upgrade leaves the node running. In an upgrade, dpkg passes "upgrade" and rpm passes 1.
set -e
case "$1" in
remove | 0) [ ! -d /run/systemd/system ] || systemctl --no-reload disable --now cmq-backup.timer cmq.service || true ;;
esac
