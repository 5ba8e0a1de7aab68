#!/bin/sh
# Runs one program in the emulated machine, on the root that init.sh mounted, and powers it off. $shared is a
# directory of the real machine: the program's arguments are read from it, its exit code is written to it.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t securityfs securityfs /sys/kernel/security
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mkdir -p /dev/pts /dev/shm /lib/modules "$shared"
mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs tmpfs /run
mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000 shared "$shared"
mount --bind "$modules" /lib/modules
ip link set lo up
hostname emulated
stty -F /dev/ttyS1 raw
{
  xargs -0 -a "$shared/command" env
  echo $? > "$shared/code"
} 2>&1 < /dev/null | cat > /dev/ttyS1
echo o > /proc/sysrq-trigger
sleep 60
