#!/usr/bin/env bash
# sandbox.sh COMMAND...: runs a command that starts container runtimes or a kubelet, so that they cannot change this machine.
#
# The command gets its own processes, mounts, cgroups and host name, and a network with no way out. /etc, /run and the folders
# of /var that runtimes use are private, and the kernel's global settings are read-only. $WORK is for its files.
# When the command ends, the kernel ends all its processes, and this script deletes its files and cgroups.
set -euo pipefail

# Prints the controllers and the current cgroup of each hierarchy of version 1.
hierarchies() { awk -F: '$2 != "" {print $2, $3}' /proc/self/cgroup; }
has_cgroup_v2() { [ -e /sys/fs/cgroup/cgroup.controllers ]; }

create_cgroups() {
  local name=${WORK##*/} controllers path parent
  if has_cgroup_v2; then # a cgroup with processes cannot pass its controllers on, so the new one is below the root
    mkdir "/sys/fs/cgroup/$name"
    cgroups+=("/sys/fs/cgroup/$name")
    return
  fi
  while read -r controllers path; do
    parent=/sys/fs/cgroup/${controllers#name=}$path
    mkdir "$parent/$name"
    cgroups+=("$parent/$name")
    # By default, all servers of the test together would get the processor time of one thread on a busy machine.
    [ ! -e "$parent/cpu.shares" ] || echo 8192 >"$parent/$name/cpu.shares"
    if [ "$controllers" = cpuset ]; then
      cat "$parent/cpuset.cpus" >"$parent/$name/cpuset.cpus"
      cat "$parent/cpuset.mems" >"$parent/$name/cpuset.mems"
    fi
  done < <(hierarchies)
}

clean_up() {
  rm -rf "$WORK"
  for cgroup in "${cgroups[@]}"; do find "$cgroup" -depth -type d -delete; done
}

mount_sys() {
  local controllers version=1
  if has_cgroup_v2; then version=2; fi
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  if [ $version = 2 ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir /sys/fs/cgroup/init
    echo 0 >/sys/fs/cgroup/init/cgroup.procs
    return
  fi
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while read -r controllers _; do
    mount --mkdir -t cgroup -o "${controllers/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
  done < <(hierarchies)
}

protect_kernel_settings() {
  mount --bind /proc/sys/net /proc/sys/net # these belong to the network namespace, and stay writable
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  # A kubelet writes these settings when it starts. It gets copies, because no namespace has its own.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
  done
}

mount_private_folders() {
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  for folder in /var/{lib,log,cache,tmp}; do
    mkdir -p "$WORK/private$folder"
    mount --bind "$WORK/private$folder" "$folder"
  done
  mkdir -p /run/etc/{upper,work}
  mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
}

# MACHINE is an address that both the command and its containers reach.
create_network() {
  export MACHINE=10.200.0.1
  hostname machine
  ip link set lo up
  ip link add uplink up type bridge # it has no ports
  ip address add $MACHINE/24 dev uplink
  ip route add default dev uplink
  rm -f /etc/resolv.conf /etc/hosts
  echo "nameserver $MACHINE" >/etc/resolv.conf
  printf '127.0.0.1 localhost\n%s machine\n' $MACHINE >/etc/hosts
}

if [ $$ = 1 ] && [ "$1" = --inside ]; then
  mount_private_folders
  mount_sys
  protect_kernel_settings
  create_network
  "${@:2}" # not with exec, because process 1 has to reap orphans
  exit
fi

WORK=$(mktemp -d /tmp/cmq-containers.XXXXXX)
cgroups=()
trap clean_up EXIT
create_cgroups
mkdir "$WORK/home"
# Only the child of unshare joins the cgroups. The environment is cleared, so that no credentials or proxies reach the command.
join='while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done; exec unshare --cgroup "$@"'
env -i PATH="$PATH:/usr/sbin" HOME="$WORK/home" WORK="$WORK" AWS_EC2_METADATA_DISABLED=true \
  unshare --mount --net --uts --ipc --pid --mount-proc --kill-child sh -ec "$join" sh "${cgroups[@]}" -- "$0" --inside "$@" &
sandbox=$!
trap 'kill -KILL $(ps -o pid= --ppid $sandbox); wait' INT TERM HUP
wait $sandbox
