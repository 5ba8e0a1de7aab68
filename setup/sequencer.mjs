// Orders the spec files. Without timing data, as in a fresh clone, jest starts with the largest files, which would leave
// short but slow ones to one core at the end.
import { createRequire } from 'node:module';
import { relative, sep } from 'node:path';

const { default: Sequencer } = createRequire(import.meta.url)('@jest/test-sequencer');

/**
 * The slow files of specs/system. Labs alternate with other files, so that they do not all start at once. The files
 * that install the package are far apart, so that the first one has saved its installation for the others.
 */
const FIRST = [
  'data-lifecycle',
  'power-cuts',
  'call-contract',
  'bad-week',
  'node-bad-day',
  'docker-image',
  'advice',
  'lab-volumes',
  'run-a-service',
  'docker-compose',
  'package',
  // It checks the machine's hostPort rules, so it must end before pod-network starts.
  'runtime-containerd',
  'install',
  'members',
  'member-damage',
  'member-streams',
  'volume-snapshots',
  'restore-undo',
  'hosts',
  'sim-command',
  'frameworks',
  'lab-network',
  'local-store-commands',
  'up',
  'lab-network-policy',
  'charts',
  'helm-releases',
  // It must end before sim-nats-verdicts starts. Each runs up to 40 programs, whose timeouts are in real time.
  'sim-nats',
  'lab-machines',
  'local-store',
  'store-recovery',
  'lifecycle',
  'lab-run-temporary',
  'machines',
  'sandbox-guide',
  'embedded-containers',
  'embedded-api',
  'embedded-parity',
  'lab-start',
  'differential',
  'member-failed-join',
  'operating-guides',
  'operator-faults',
  'charts-simulated',
  'lab-edge',
  'large-scale',
  'backup-streams',
  'member-repair',
  'faults-control',
  'faults-runtime',
  'faults-disk',
  'key-rotation',
];
/** These mount loop devices on the machine. A lab that starts meanwhile copies the mounts, and keeps the devices in use. */
const LAST = ['storage-crash-recovery', 'csi', 'loop-volume-reservation', 'batch-durability'];

function rankOf({ path, context }) {
  const [, folder, file = ''] = relative(context.config.rootDir, path).split(sep);
  if (folder === 'sim') return -1;
  const name = folder === 'system' ? file.replace('.spec.ts', '') : undefined;
  if (FIRST.includes(name)) return FIRST.indexOf(name);
  return FIRST.length + (LAST.includes(name) ? 1 : 0);
}

export default class LongestFirst extends Sequencer {
  async sort(tests) {
    return (await super.sort(tests)).sort((a, b) => rankOf(a) - rankOf(b));
  }
}
