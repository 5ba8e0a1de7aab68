#!/bin/sh
# Prepares the root that init.sh mounted, and starts systemd. With the argument `serve`, it runs the scripts that arrive
# on the second serial port: one per line in base64, each answered with its exit code and its output in base64.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8
if [ "$1" = serve ]; then
  exec 3<> /dev/ttyS1
  stty raw -echo <&3
  echo 'serving scripts' > /dev/console
  while read -r script <&3; do
    sh -ec "$(echo "$script" | base64 -d)" > /run/output 2>&1 < /dev/null 3>&-
    echo "$? $(base64 -w0 /run/output)" >&3
  done
  exit
fi

# What follows must never run on the real machine.
[ $$ = 1 ] && [ -n "$disk" ] || exit 1
if [ ! -e /etc/emulated ]; then
  # Hides the real machine's services, and any sign that it is a container.
  rm -rf /etc/systemd/system /etc/init.d /etc/rc?.d /etc/fstab /etc/resolv.conf /etc/modules-load.d /.dockerenv
  mkdir -p /etc/systemd/system/multi-user.target.wants /lib/modules
  cd /etc/systemd/system || exit 1
  # There is no udev, and cleaning /tmp could hide the checkout.
  for unit in getty.target timers.target ldconfig.service systemd-tmpfiles-setup.service; do ln -s /dev/null $unit; done
  printf '[Service]\nExecStart=/bin/sh "%s" serve\nKillMode=process\n' "$inside" > scripts.service
  ln -s ../scripts.service multi-user.target.wants
  echo emulated > /etc/hostname
  echo 'nameserver 10.0.2.3' > /etc/resolv.conf
  touch /etc/emulated
fi
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/shared
mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000 shared /run/shared
mount --bind "$modules" /lib/modules
modprobe virtio_net
ip address add 10.0.2.15/24 dev eth0
ip link set eth0 up
ip route add default via 10.0.2.2
exec /lib/systemd/systemd --unit=multi-user.target
