// The isolated computer of one turn: new network, mount, PID and UTS namespaces, with no way out of the network. Its
// processes, mounts and packet rules end with its first process, so only its directory and cgroup need to be removed.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import type { Figure } from '../figures.ts';
import { withNewerServer } from '../testbed.ts';

export const ADDRESS = '192.168.77.2';
/** Both are relative to the working directory of a turn. */
export const STATE_DIRECTORY = 'state';
export const FIGURES_FILE = 'figures.json';

const TURN_MS = 900_000;
const UNSHARE = 'unshare --net --uts --pid --mount-proc --propagation private --kill-child'.split(' ');
/** The shell stays as the first process, which reaps orphans. */
const BOOT = `mount --make-rshared /
echo 'nameserver 127.0.0.2' >resolv.conf
resolver=$(readlink -m /etc/resolv.conf)
for folder in /run /var/lib /var/log; do mount -t tmpfs -o mode=755 tmpfs $folder; done
case $resolver in
  /run/*) install -D resolv.conf "$resolver" ;;
  *) mount --bind resolv.conf "$resolver" ;;
esac
hostname one
ip link add eth0 type veth peer name nowhere
for link in lo eth0 nowhere; do ip link set $link up; done
ip address add ${ADDRESS}/24 dev eth0
ip route add default via 192.168.77.1
"$@" & wait $!`;
/** A cgroup stays busy until its killed processes have exited. */
const REMOVE_CGROUP = `for group in /sys/fs/cgroup$1 /sys/fs/cgroup/*$1; do
  for attempt in $(seq 30); do
    [ -d $group ] || break
    find $group -depth -type d -delete || sleep 1
  done
done`;

/** Runs turn.ts on a new computer, and returns its figures. */
export async function runIsolated(side: string, loads: readonly string[]): Promise<Figure[]> {
  if (process.getuid?.() !== 0) throw new Error('this benchmark runs real containers, and needs root');
  const home = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const inherited = Object.entries(withNewerServer()).filter(
    ([name]) => !/_proxy$|^NODE_EXTRA_CA|^TROUPE_|^NATS_URL/i.test(name) || name === 'KUBE_PROXY',
  );
  const turn = [process.execPath, join(import.meta.dirname, 'turn.js'), side, ...loads];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...UNSHARE, 'sh', '-ec', BOOT, 'init', ...turn], {
    cwd: home,
    env: { ...Object.fromEntries(inherited), HOME: home, XDG_STATE_HOME: home, TMPDIR: home },
    stdio: ['ignore', 'inherit', 'inherit'],
    timeout: TURN_MS,
    killSignal: 'SIGKILL',
  });
  // Synchronous, because it also runs when the benchmark is interrupted.
  const remove = (): void => {
    process.off('exit', remove);
    child.kill('SIGKILL');
    spawnSync('sh', ['-c', REMOVE_CGROUP, 'sh', nodeResourceNames(join(home, STATE_DIRECTORY)).cgroupRoot]);
    if (process.env.KEEP) console.log(`# kept ${home}`);
    else rmSync(home, { recursive: true, force: true, maxRetries: 10 });
  };
  process.once('exit', remove);
  try {
    const [code, signal] = await once(child, 'exit');
    if (code !== 0) throw new Error(`the turn of ${side} ended with ${code ?? signal}`);
    return JSON.parse(readFileSync(join(home, FIGURES_FILE), 'utf8')) as Figure[];
  } finally {
    remove();
  }
}
