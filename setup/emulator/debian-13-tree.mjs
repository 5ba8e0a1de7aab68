// `node setup/emulator/debian-13-tree.mjs` prints the path of a Debian 13 root file system with a kernel, systemd,
// AppArmor, Docker, Podman and a node's packages. It is installed on first use, beside the trees of docker-trees.mjs.
import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { addAptRepository, cached, enginesTree, run } from '../docker-trees.mjs';

const INSTALLED = `apparmor dbus-user-session kmod libatomic1 systemd-sysv rootlesskit slirp4netns uidmap udev
  busybox-static conntrack containernetworking-plugins crun e2fsprogs nats-server`.split(/\s+/);
/** The demo builds its image of nginx from these packages and their libraries. */
const OFFERED = ['nginx', 'media-types', 'base-files', 'netbase'];
/** It has NVMe and ext4 built in, so it boots without an initramfs. */
const KERNEL = 'linux-image-cloud-amd64';

function install(draft, engines) {
  addAptRepository(draft, engines, INSTALLED);
  const script = `mount -t proc proc /proc; rm -f /etc/apt/sources.list.d/*; apt-get update
    printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ${INSTALLED.join(' ')}
    rm -r /usr/sbin/policy-rc.d /srv/apt`;
  run('unshare', ['--mount', '--net', '--pid', '--fork', 'chroot', draft.tree, 'sh', '-ec', script]);
}

/** With an empty package database, apt also downloads the libraries that the tree already has. */
function offer(draft) {
  mkdirSync(join(draft.work, 'var/lib/dpkg'), { recursive: true });
  writeFileSync(join(draft.work, 'var/lib/dpkg/status'), '');
  addAptRepository(draft, draft.work, OFFERED);
  run('chroot', [draft.tree, 'apt-get', 'update']);
}

function unpackKernel({ tree, work, aptOptions }) {
  const [name] = /linux-image-\d\S+/.exec(
    run('apt-cache', ['depends', '--important', ...aptOptions, KERNEL]),
  );
  run('apt-get', ['download', ...aptOptions, name], work);
  run('sh', ['-c', 'dpkg-deb -x linux-image-*.deb tree'], work);
  const [version] = readdirSync(join(tree, 'usr/lib/modules'));
  run('chroot', [tree, '/usr/sbin/depmod', version]);
  renameSync(join(tree, `boot/vmlinuz-${version}`), join(tree, 'vmlinuz'));
}

const engines = enginesTree();
process.stdout.write(
  cached('machine', [basename(engines), INSTALLED, OFFERED, KERNEL], (draft) => {
    run('cp', ['-a', engines, draft.tree]);
    install(draft, engines);
    offer(draft);
    unpackKernel(draft);
  }),
);
