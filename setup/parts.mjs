// Divides `npm run test:system` into parts, each of which should take at most 25 minutes on two cores. Each is a nightly job of
// .github/workflows/ci.yml. Pure.

const named = (folder, words) => new RegExp(`^specs/${folder}/(${words.split(' ').join('|')})[.-]`);

/** A file is in the first part that matches its path, so a new file of a known folder is always in one. */
const PARTS = {
  simulation: /^specs\/sim\//,
  ports: /^specs\/(conformance|kernel)\//,
  faults: named('exclusive', 'slow-motion fault-scenarios request-outcomes replica-outcomes'),
  exclusive: /^specs\/exclusive\//,
  chaos: named('system', 'chaos power-cuts'),
  'lab-network': named('system', 'lab-network lab-edge lab-wireguard lab-members'),
  'lab-faults': named('system', 'lab-api lab-disks? lab-faults lab-image lab-run'),
  lab: named('system', 'lab'),
  'lab-programs': named('system', 'explore-types operator-faults sim'),
  docker: named('system', 'docker'),
  members: named('system', 'members? hosts bad-week'),
  data: named(
    'system',
    'advice data-lifecycle backup scheduled-backup store stored aged-store cleaner key-rotation retention',
  ),
  'node-faults': named('system', 'node-bad-day faults'),
  nodes: named('system', 'node agent machines join emulator'),
  clusters: named(
    'system',
    'up lifecycle run-a-service large-scale restore-nodes restore-namespace restore-undo',
  ),
  pods: named(
    'system',
    'pod csi images? nginx registry registries runtime volume loop storage hidden nested dns eviction workloads',
  ),
  api: named(
    'system',
    'kubectl charts helm differential embedded sandbox access audit api gateway certificates custom extensions flow policy',
  ),
  nats: named(
    'system',
    'nats jetstream subscription local-store doctor sync full-store atomic batch renewable',
  ),
  package: named(
    'system',
    'install global package released readme tutorial actor-guides operating-guides serve-package completion frameworks',
  ),
  actors: /^specs\/system\//,
  // specs/machine is not part of the suite.
  unit: /^specs\/(?!machine\/)[^/]+\//,
};

/** This part repeats the specs that depend most on NATS, on another version of nats-server. */
export const VERSIONS_PART = 'nats-version';
const NATS_FACING = [
  'conformance/bus',
  'conformance/jetstream',
  'conformance/store',
  'conformance/store-watch',
  'system/serve',
  'exclusive/serve-elections',
].map((name) => `specs/${name}.spec.ts`);

export const PART_NAMES = [...Object.keys(PARTS), VERSIONS_PART];

export function filesOfPart(name, files) {
  if (name === VERSIONS_PART) return files.filter((path) => NATS_FACING.includes(path));
  return files.filter((path) => Object.keys(PARTS).find((one) => PARTS[one].test(path)) === name);
}
