#!/bin/sh
# The first process in the namespaces of one job. It gives the job what a freshly booted computer has, and runs the
# command. When it exits, the kernel kills every process of the job and removes its mounts, interfaces and rules.
#
# $1 is a directory whose `tmp` becomes /tmp, whose file `kept` lists the entries of the real /tmp that stay visible, and
# whose file `cgroups` has a line `HIERARCHY DIRECTORY` for each cgroup. The command follows.
set -e
scratch=$1
shift

# The queue connects the network once the namespace exists, and then closes the standard input.
echo >&3
read -r _ || true
exec </dev/null

for folder in /run /dev/shm /var/lib/cni; do
  mkdir -p $folder
  mount -t tmpfs -o mode=755 tmpfs $folder
done
mkdir /run/lock /run/cgroup
chmod 1777 /run/lock /dev/shm

# A resolver on the computer's loopback is reached through the gateway.
if ! grep -qs '^nameserver' /etc/resolv.conf || grep -qE '^nameserver\s+(127\.|::1)' /etc/resolv.conf; then
  resolver=$(readlink -m /etc/resolv.conf)
  mkdir -p "${resolver%/*}"
  [ -e "$resolver" ] || touch "$resolver"
  echo "nameserver 198.18.0.3" >/run/resolv.conf
  mount --bind /run/resolv.conf "$resolver"
fi

# /sys shows the job's own interfaces, and its cgroups as the roots.
[ -e /sys/fs/cgroup/cgroup.controllers ] || mount -t tmpfs -o mode=755 tmpfs /run/cgroup
for link in /sys/fs/cgroup/*; do
  if [ -L "$link" ]; then cp -P "$link" /run/cgroup; fi
done
while read -r hierarchy directory; do
  mkdir -p "/run/cgroup/$hierarchy"
  mount --bind "$directory" "/run/cgroup/$hierarchy"
done <"$scratch/cgroups"
umount --lazy /sys
mount -t sysfs sysfs /sys
mount --move /run/cgroup /sys/fs/cgroup
rmdir /run/cgroup

while read -r entry; do
  if [ -d "$entry" ]; then mkdir "$scratch$entry"; else touch "$scratch$entry"; fi
  mount --rbind "$entry" "$scratch$entry"
done <"$scratch/kept"
mount --rbind "$scratch/tmp" /tmp
cd "$(pwd -P)"

# On cgroup v2, only a group without processes can give controllers to its children.
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  mkdir /sys/fs/cgroup/init
  echo 0 >/sys/fs/cgroup/init/cgroup.procs
  sed 's/[a-z_]\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
fi

# Jobs share Jest's cache, whose temporary files are named after the process ID. It would be the same in every job.
if [ -w /proc/sys/kernel/ns_last_pid ]; then shuf -i 100-20000 -n 1 >/proc/sys/kernel/ns_last_pid; fi

# This shell stays to reap orphans, and reports the exit code.
set +e
"$@" 3>&-
echo $? >&3
