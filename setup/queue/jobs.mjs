// Turns spec files into the jobs of the queue, and selects among them. A job is one run of Jest on one file. Pure.
//
// A job is `{id, path, sort, side, length, containerd, server}`. Its `sort` decides what may run beside it:
// - `memory` uses all the CPU time that it gets, and does not depend on the real time.
// - `emulated` does the same, in a machine whose clock counts instructions.
// - `real` runs servers or containers, and mostly waits.
// - `alone` depends on real latency, so no other real job runs beside it.

const named = (words) => new RegExp(`^specs/(system|exclusive)/(${words.split(' ').join('|')})[.-]`);

/** A file is in the first area that matches its path. */
const AREAS = {
  simulation: /^specs\/sim\//,
  ports: /^specs\/(conformance|kernel)\//,
  faults: named('slow-motion fault-scenarios request-outcomes replica-outcomes'),
  chaos: named('chaos power-cuts'),
  lab: named('lab explore-types operator-faults sim'),
  docker: named('docker'),
  members: named('members? hosts bad-week'),
  data: named(
    'advice data-lifecycle backup scheduled-backup file-backup restore store stored aged-store cleaner key-rotation retention',
  ),
  nodes: named('node faults agent machines join emulator reboot up lifecycle demo run-a-service large-scale'),
  pods: named(
    'pod csi images? nginx registry registries runtime volume loop storage hidden hung nested dns eviction workloads',
  ),
  api: named(
    'kubectl client charts helm differential embedded sandbox access audit api gateway certificates custom ' +
      'extensions flow policy',
  ),
  nats: named(
    'nats jetstream subscription local-store doctor sync server-release full-store atomic batch renewable',
  ),
  dashboard: named('dashboard'),
  package: named(
    'install global package readme tutorial actor-guides operating-guides serve-package completion frameworks site',
  ),
  actors: /^specs\/(system|exclusive)\//,
  unit: /^specs\//,
};

/** The area of the jobs that repeat the files below on another nats-server. */
export const VERSIONS_AREA = 'nats-version';
const NATS_FACING = [
  'conformance/bus',
  'conformance/jetstream',
  'conformance/store',
  'conformance/store-watch',
  'system/serve',
  'exclusive/serve-elections',
];

export const AREA_NAMES = [...Object.keys(AREAS), VERSIONS_AREA];

/** These run once more on Debian 12's containerd: the runtime port, and the files with specs of crun. */
const ON_BOTH_CONTAINERDS = [
  'conformance/runtime',
  'conformance/runtime-streams',
  'system/csi-in-pod',
  'system/image-nodes',
  'system/nested-mounts',
  'system/pod-hybrid-cgroups',
  'system/pod-volumes',
  'system/runtime-containerd',
];
/** These start on Debian 12's containerd. All but the demo also choose containerd 2 themselves. */
const ON_DEBIANS_CONTAINERD = [
  'system/demo',
  'system/machines',
  'system/node-bad-day',
  'system/node-settings',
  'system/registries',
];

/** Returns the jobs of the spec files in `paths`. `longPaths` are those of them that have long specs. */
export function jobsOf(paths, longPaths) {
  return paths.flatMap((path) => {
    const name = path.slice('specs/'.length, -'.spec.ts'.length);
    const [folder] = name.split('/');
    const area = Object.keys(AREAS).find((one) => AREAS[one].test(path));
    const memory = { id: name, path, area, sort: 'memory', side: 'memory', length: 'long' };
    const isLong = longPaths.includes(path);
    if (folder === 'machine') return [];
    if (folder === 'kernel') return [{ id: name, path, area, sort: 'emulated', side: 'real' }];
    if (!['conformance', 'system', 'exclusive'].includes(folder)) return isLong ? [memory] : [];
    const sort = folder === 'exclusive' ? 'alone' : 'real';
    const containerd = ON_DEBIANS_CONTAINERD.includes(name) ? 1 : 2;
    const job = { id: name, path, area, sort, side: 'real', containerd };
    return [
      job,
      folder === 'conformance' && isLong && { ...memory, id: `${name}@memory` },
      ON_BOTH_CONTAINERDS.includes(name) && { ...job, id: `${name}@containerd-1`, containerd: 1 },
      NATS_FACING.includes(name) && { ...job, id: `${name}@${VERSIONS_AREA}`, area: VERSIONS_AREA },
    ].filter(Boolean);
  });
}

/** Keeps the jobs that are in one of `areas` and match one of `filters`. An empty list keeps all. */
export function selectJobs(jobs, { areas, filters }) {
  const patterns = filters.map((filter) => new RegExp(filter, 'i'));
  return jobs.filter(
    ({ id, path, area }) =>
      (areas.length === 0 || areas.includes(area)) &&
      (patterns.length === 0 || patterns.some((pattern) => pattern.test(path) || pattern.test(id))),
  );
}
