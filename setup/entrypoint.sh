# The entry point of the image: runs its arguments in a cgroup namespace whose root is the container's cgroup.
# Docker creates that namespace by default only on cgroup v2. Without it, a pod reads the container's limits as its
# own on v1, and runs outside the container's cgroup on v2.
set -e

# A container's /dev is a copy, which lacks the loop devices that the kernel adds for volumes later. Without partitions,
# a loop device's minor number is its index.
if [ -c /dev/loop-control ] && ! grep -qsvx 0 /sys/module/loop/parameters/max_part; then
  for index in $(seq 0 127); do
    [ -e "/dev/loop$index" ] || mknod -m 660 "/dev/loop$index" b 7 "$index" 2>/dev/null || break
  done
fi

# An unprivileged container cannot create the namespace, and runs no pods.
if ! grep -qv ':/$' /proc/self/cgroup || ! unshare --cgroup true 2>/dev/null; then
  exec "$@"
elif [ -e /sys/fs/cgroup/cgroup.controllers ]; then
  exec unshare --cgroup sh -ec 'umount /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec "$@"' sh "$@"
else
  exec unshare --cgroup -- "$@"
fi
