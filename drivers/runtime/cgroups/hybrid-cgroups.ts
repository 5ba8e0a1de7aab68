// Hides the cgroup v2 hierarchy of a cgroup v1 computer in containerd's mount namespace, because crun rejects that
// hybrid layout. Unmounting it is not enough: crun then writes to the empty mount point, which systemd has made
// read-only. So the namespace gets its own /sys/fs/cgroup, with only the v1 hierarchies and the links to them.

/** For a shell with `set -e`, in a mount namespace with its own /run/containerd. */
export const HIDE_UNIFIED_SCRIPT = `root=/sys/fs/cgroup copy=/run/containerd/cgroup
if [ -d $root/unified ] && [ ! -e $root/cgroup.controllers ]; then
  mount --make-rprivate $root
  if mountpoint -q $root/unified; then umount $root/unified; fi
  mkdir -p $copy
  mount -t tmpfs -o mode=0755,nosuid,nodev,noexec tmpfs $copy
  for tree in $root/*; do
    name=\${tree##*/}
    if [ -L "$tree" ]; then cp -P "$tree" $copy
    elif [ -d "$tree" ] && [ "$name" != unified ]; then mkdir "$copy/$name"; mount --bind "$tree" "$copy/$name"
    fi
  done
  mount --rbind $copy $root
  mount --make-rprivate $copy
  umount --lazy $copy
fi`;

/** The arguments of `unshare` that try the same in a temporary namespace. */
export const HIDE_UNIFIED_TRIAL = ['-m', 'sh', '-ec', `mount -t tmpfs tmpfs /run\n${HIDE_UNIFIED_SCRIPT}`];
