# Configures the root file system of debian-13-machine.mjs, from a chroot. Docker and AppArmor keep Debian's defaults.
set -e
[ "$0" = /opt/debian-13.sh ]
export PATH=/usr/sbin:/usr/bin

echo emulated > /etc/hostname
echo '127.0.0.1 localhost emulated' > /etc/hosts
echo 'nameserver 10.0.2.3' > /etc/resolv.conf
# Without an ID, systemd would treat the boot as the first, and enable every service.
systemd-id128 new > /etc/machine-id
printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.2.15/24\nGateway=10.0.2.2\n' > /etc/systemd/network/eth0.network
useradd --create-home --shell /bin/bash user

cat > /etc/systemd/system/scripts.service <<END
[Unit]
After=docker.service
[Service]
ExecStart=/bin/sh /opt/systemd.sh serve
[Install]
WantedBy=multi-user.target
END
systemctl enable scripts systemd-networkd
systemctl mask nats-server docker-registry getty.target timers.target ldconfig
