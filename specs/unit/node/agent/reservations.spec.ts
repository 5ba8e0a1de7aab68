import { Reservations } from '../../../../actors/node/agent/resources/reservations.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { seededRandom } from '../../../../messaging/memory/seeded-random.ts';
import { type PodRequests, RESERVATION_MS } from '../../../../schemas/protocols/node.ts';

const requesting = (cpuMillis: number, memoryBytes = 0, ...ports: number[]) => ({
  cpuMillis,
  memoryBytes,
  hostPorts: ports.map((port) => ({ port, protocol: 'TCP', hostIP: '' })),
});

function setup(capacity = { cpuMillis: 1_000, memoryBytes: 1_000, pods: 3 }) {
  const clock = new ManualClock();
  const reservations = new Reservations(capacity, clock);
  // Most specs need only the first reason.
  const node = {
    offer: (uid: string, requests: PodRequests) => reservations.offer(uid, requests)[0],
    commit: (uid: string, requests: PodRequests) => reservations.commit(uid, requests)[0],
    release: (uid: string) => reservations.release(uid),
    get used() {
      const { cpuMillis, memoryBytes, pods } = reservations.used;
      return { cpuMillis, memoryBytes, pods };
    },
  };
  return { clock, node, reservations };
}

test("reserves resources once, and refuses with Kubernetes' messages", () => {
  const { node } = setup();
  expect(node.offer('a', requesting(600))).toBeUndefined();
  expect(node.offer('b', requesting(600))).toBe('Insufficient cpu');
  expect(node.offer('c', requesting(400, 1_001))).toBe('Insufficient memory');
  expect(node.offer('d', requesting(0, 0, 80))).toBeUndefined();
  expect(node.offer('e', requesting(0, 0, 80))).toBe(
    "node(s) didn't have free ports for the requested pod ports",
  );
  expect(node.offer('f', requesting(400, 1_000))).toBeUndefined();
  expect(node.offer('g', requesting(0))).toBe('Too many pods');
});

test('a repeated offer for the same pod is idempotent', () => {
  const { node } = setup();
  for (let time = 0; time < 5; time += 1)
    expect(node.offer('a', requesting(1_000, 1_000, 80))).toBeUndefined();
  expect(node.used).toEqual({ cpuMillis: 1_000, memoryBytes: 1_000, pods: 1 });
});

test('a reservation expires, but a committed one does not', async () => {
  const { clock, node } = setup();
  node.offer('a', requesting(1_000));
  await clock.advance(RESERVATION_MS - 1);
  expect(node.offer('b', requesting(1_000))).toBe('Insufficient cpu');
  await clock.advance(1);
  expect(node.offer('b', requesting(1_000))).toBeUndefined();
  expect(node.commit('b', requesting(1_000))).toBeUndefined();
  await clock.advance(10 * RESERVATION_MS);
  expect(node.offer('c', requesting(1))).toBe('Insufficient cpu');
  expect(node.offer('b', requesting(1_000))).toBeUndefined();
  node.release('b');
  expect(node.offer('c', requesting(1))).toBeUndefined();
});

test('a refusal lists every insufficient resource', () => {
  const { reservations } = setup({ cpuMillis: 1_000, memoryBytes: 1_000, pods: 1 });
  reservations.commit('a', requesting(600, 600, 80));
  const gpu = { ...requesting(600, 600, 80), extended: { 'example.com/gpu': 1 } };
  expect(reservations.offer('b', gpu)).toEqual([
    'Too many pods',
    'Insufficient cpu',
    'Insufficient memory',
    'Insufficient example.com/gpu',
    "node(s) didn't have free ports for the requested pod ports",
  ]);
});

test('reserves ephemeral storage and extended resources if the node has them', () => {
  const clock = new ManualClock();
  const allocatable = {
    cpuMillis: 1_000,
    memoryBytes: 1_000,
    pods: 9,
    storageBytes: 10,
    extended: { gpu: 2 },
  };
  const node = new Reservations(allocatable, clock);
  const more = (storageBytes: number, gpu: number) => ({ ...requesting(0), storageBytes, extended: { gpu } });
  expect(node.offer('a', more(6, 1))).toEqual([]);
  expect(node.offer('b', more(6, 2))).toEqual(['Insufficient ephemeral-storage', 'Insufficient gpu']);
  node.release('a');
  expect(node.offer('b', more(6, 2))).toEqual([]);
  expect(setup().reservations.offer('a', { ...requesting(0), storageBytes: 1e15 })).toEqual([]);
});

test("refuses a pod that conflicts with a reserved pod's anti-affinity, in either order", async () => {
  const repelled = [
    { namespaces: ['default'], requirements: [{ key: 'app', operator: 'in', values: ['web'] }] },
  ];
  const pod = (app: string, repels = [] as typeof repelled, namespace = 'default') => ({
    namespace,
    labels: { app },
    repels,
  });
  const reason = "node(s) didn't match pod anti-affinity rules";
  const { reservations, clock } = setup({ cpuMillis: 1_000, memoryBytes: 1_000, pods: 20 });
  expect(reservations.offer('a', requesting(0), pod('web'))).toEqual([]);
  expect(reservations.offer('b', requesting(0), pod('db', repelled))).toEqual([reason]);
  reservations.release('a');
  expect(reservations.offer('b', requesting(0), pod('db', repelled))).toEqual([]);
  expect(reservations.offer('a', requesting(0), pod('web'))).toEqual([reason]);
  expect(reservations.offer('c', requesting(0), pod('web', [], 'other'))).toEqual([]);
  // The commit keeps the offer's anti-affinity terms, which the run request does not carry.
  expect(reservations.commit('b', requesting(0), pod('db'))).toEqual([]);
  expect(reservations.commit('a', requesting(0), pod('web'))).toEqual([reason]);
  await clock.advance(10 * RESERVATION_MS);
  expect(reservations.offer('a', requesting(0), pod('web'))).toEqual([reason]);
  reservations.release('b');
  expect(reservations.commit('a', requesting(0), pod('web'))).toEqual([]);
});

test('a commit without a reservation must still fit', () => {
  const { node } = setup();
  node.commit('a', requesting(900));
  expect(node.commit('b', requesting(200))).toBe('Insufficient cpu');
  expect(node.commit('b', requesting(100))).toBeUndefined();
});

test.each([
  ['', '10.0.0.1', true],
  ['0.0.0.0', '10.0.0.1', true],
  ['10.0.0.1', '10.0.0.1', true],
  ['10.0.0.1', '10.0.0.2', false],
])('a host port on %j and on %j conflict: %s', (a, b, conflict) => {
  const { node } = setup();
  const port = (hostIP: string) => ({ ...requesting(0), hostPorts: [{ port: 80, protocol: 'TCP', hostIP }] });
  node.commit('a', port(a));
  expect(node.offer('b', port(b)) !== undefined).toBe(conflict);
  const udp = { ...requesting(0), hostPorts: [{ port: 80, protocol: 'UDP', hostIP: '' }] };
  expect(node.offer('c', udp)).toBeUndefined();
});

test('never reserves more than the capacity, for any sequence of requests [long]', async () => {
  for (let seed = 0; seed < 50; seed += 1) {
    const random = seededRandom(seed);
    const capacity = { cpuMillis: 1_000, memoryBytes: 500, pods: 6 };
    const { clock, node } = setup(capacity);
    for (let step = 0; step < 200; step += 1) {
      const uid = `u${random.below(12)}`;
      const request = requesting(
        random.below(500),
        random.below(300),
        ...(random.below(3) === 0 ? [80] : []),
      );
      const act = random.below(10);
      if (act < 5) node.offer(uid, request);
      else if (act < 8) node.commit(uid, request);
      else if (act < 9) node.release(uid);
      else await clock.advance(random.below(RESERVATION_MS));
      expect(node.used.cpuMillis).toBeLessThanOrEqual(capacity.cpuMillis);
      expect(node.used.memoryBytes).toBeLessThanOrEqual(capacity.memoryBytes);
      expect(node.used.pods).toBeLessThanOrEqual(capacity.pods);
      expect(node.used.cpuMillis).toBeGreaterThanOrEqual(0);
    }
  }
});
