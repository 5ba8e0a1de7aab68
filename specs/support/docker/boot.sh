# The first process of a machine of machine.ts, in new network, mount, PID, UTS and cgroup namespaces.
# It works in $DISK, and shares the directories in its arguments with this computer.
set -e
cd "$DISK"
for group in $CGROUPS; do echo 0 >"$group/init/cgroup.procs"; done

mkdir -p upper work root docker containers
mount -t overlay -o "lowerdir=$ENGINES,upperdir=upper,workdir=work" overlay root
share() { mkdir -p "root$2" && mount --bind "$1" "root$2"; }
for directory; do share "$directory" "$directory"; done
share docker /var/lib/docker
share containers /var/lib/containers
mount --rbind /dev root/dev
mount -t tmpfs tmpfs root/dev/shm
mount -t proc proc root/proc
mount -t sysfs sysfs root/sys
mount -t tmpfs -o mode=755 tmpfs root/run
mount -t tmpfs -o mode=755 tmpfs root/sys/fs/cgroup
for group in $CGROUPS; do share "$group" "${group%/*}"; done
cd root
pivot_root . mnt
cd /
umount --lazy /mnt
mount --make-rshared /

# The default route ends in a bridge without ports, so no packet leaves the machine.
ip link set lo up
ip link add uplink type bridge
ip address add "$ADDRESS/24" dev uplink
ip link set uplink up
ip route add default dev uplink
echo laptop >/proc/sys/kernel/hostname
echo '127.0.0.1 localhost laptop' >/etc/hosts
echo "nameserver $ADDRESS" >/etc/resolv.conf
dnsmasq --no-resolv --no-hosts --local=/#/ --bind-interfaces --listen-address="$ADDRESS" --host-record="$NAME,$ADDRESS"
useradd --create-home --groups docker user

cd "$DIRECTORY"
REGISTRY_HTTP_ADDR=$ADDRESS:5000 docker-registry serve registry/registry.yml >registry.log 2>&1 &
if [ "$ENGINE" = docker ]; then
  rm /usr/bin/podman
  # As under systemd, dockerd starts again after it exits.
  while :; do dockerd >>dockerd.log 2>&1 || sleep 1; done &
else
  rm /usr/bin/docker
  cat >/etc/containers/containers.conf <<END
[containers]
# Podman's defaults can exceed the limits of this process.
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=32768:32768"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
END
fi
touch booted
wait
