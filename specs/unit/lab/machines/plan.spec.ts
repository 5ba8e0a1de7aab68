import { formatFaults, labTable } from '../../../../cli/lab/print.ts';
import { cutsAfterHealing, cutTable, mergeCuts, partitionCuts } from '../../../../lab/machines/partitions.ts';
import {
  isNamespaceOf,
  labPlan,
  macOf,
  namespaceOf,
  registryUrl,
  uplinkAddress,
  uplinkName,
} from '../../../../lab/machines/plan.ts';

const OPTIONS = {
  name: 'lab',
  cluster: 'lab',
  directory: '/var/lib/troupe/lab',
  nodes: 3,
  hosts: 2,
  nats: 1,
  segments: 1,
  isShared: false,
  isRouted: () => false,
  systemCapacity: { cpuMillis: 8_000, memoryBytes: 10 * 2 ** 30 + 5 },
};

test('gives each part its own machine and address', () => {
  const plan = labPlan(OPTIONS);
  expect(plan.machines.map(({ name, roles, address }) => [name, roles, address])).toEqual([
    ['n1', ['node'], '192.168.77.11'],
    ['n2', ['node'], '192.168.77.12'],
    ['n3', ['node'], '192.168.77.13'],
    ['h1', ['host'], '192.168.77.61'],
    ['h2', ['host'], '192.168.77.62'],
    ['s1', ['nats'], '192.168.77.81'],
  ]);
  expect([uplinkAddress(plan), registryUrl(plan)]).toEqual(['192.168.77.2', 'http://192.168.77.1:5000']);
});

test('with shared machines, places hosts and nats-servers on nodes while there are enough', () => {
  const plan = labPlan({ ...OPTIONS, nodes: 2, hosts: 3, isShared: true });
  expect(plan.machines.map(({ name, roles }) => [name, roles])).toEqual([
    ['n1', ['nats', 'host', 'node']],
    ['n2', ['host', 'node']],
    ['h3', ['host']],
  ]);
});

test('spreads nodes over the segments, and skips CIDRs that the computer already routes', () => {
  const plan = labPlan({ ...OPTIONS, segments: 2, isRouted: (cidr) => cidr === '192.168.78.0/24' });
  expect(plan.segments).toEqual(['192.168.77.0/24', '192.168.79.0/24']);
  const nodes = plan.machines.map(({ name, segment, address }) => [name, segment, address]);
  expect(nodes.slice(0, 4)).toEqual([
    ['n1', 0, '192.168.77.11'],
    ['n2', 1, '192.168.79.12'],
    ['n3', 0, '192.168.77.13'],
    ['h1', 0, '192.168.77.61'],
  ]);
  expect(() => labPlan({ ...OPTIONS, isRouted: () => true })).toThrow('has routes for all of');
});

test("gives each node an equal share of the computer's resources, rounded down, unless overridden", () => {
  expect(labPlan(OPTIONS).capacity).toEqual({ cpuMillis: 2_666, memoryBytes: 3_413 * 2 ** 20 });
  const capacityOverride = { cpuMillis: 500 };
  expect(labPlan({ ...OPTIONS, capacityOverride }).capacity).toEqual({
    cpuMillis: 500,
    memoryBytes: 3_413 * 2 ** 20,
  });
});

test('link and namespace names are short and unique to the lab', () => {
  expect(uplinkName('a')).toMatch(/^tlab[0-9a-f]{9}$/);
  expect(uplinkName('b')).not.toBe(uplinkName('a'));
  expect(isNamespaceOf('a', namespaceOf('a', 'n12'))).toBe(true);
  expect(isNamespaceOf('a', namespaceOf('a', 'sw'))).toBe(true);
  expect(isNamespaceOf('a', namespaceOf('a-b', 'n1'))).toBe(false);
  expect(isNamespaceOf('a-b', namespaceOf('a', 'n1'))).toBe(false);
});

describe('network partitions', () => {
  test('cuts a machine off from all others, from some, or in one direction', () => {
    expect(partitionCuts({ machines: ['n1'], others: [] })).toEqual([
      { from: 'n1', to: '*' },
      { from: '*', to: 'n1' },
    ]);
    expect(partitionCuts({ machines: ['n1'], others: ['n2', 'n1'], oneWay: 'in' })).toEqual([
      { from: 'n2', to: 'n1' },
    ]);
    expect(partitionCuts({ machines: ['n1', 'n2'], others: ['s1'], oneWay: 'out' })).toEqual([
      { from: 'n1', to: 's1' },
      { from: 'n2', to: 's1' },
    ]);
  });

  test('stores each cut once, and heals it by either end or all at once', () => {
    const cuts = mergeCuts(partitionCuts({ machines: ['n1'], others: ['n2'] }), [
      { from: 'n2', to: 'n1' },
      { from: 'n3', to: '*' },
    ]);
    expect(cuts).toHaveLength(3);
    expect(cutsAfterHealing(cuts, ['n2'])).toEqual([{ from: 'n3', to: '*' }]);
    expect(cutsAfterHealing(cuts, [])).toEqual([]);
  });

  test('generates nftables rules for the connected switch ports', () => {
    const plan = labPlan(OPTIONS);
    const cuts = mergeCuts(partitionCuts({ machines: ['n1'], others: [] }), [
      { from: 'n3', to: 'n2' },
      { from: 'h1', to: 'h2' },
    ]);
    const lines = cutTable(plan, cuts, ['n1', 'n2', 'n3', 'h1']).split('\n');
    expect(lines.slice(0, 3)).toEqual([
      'add table netdev cuts',
      'delete table netdev cuts',
      'table netdev cuts {',
    ]);
    expect(lines.slice(3).map((line) => line.trim())).toEqual([
      'chain ingress_n1 {',
      'type filter hook ingress device "n1" priority 0; policy accept;',
      'ether type arp accept;',
      'drop;',
      '}',
      'chain egress_n1 {',
      'type filter hook egress device "n1" priority 0; policy accept;',
      'ether type arp accept;',
      'drop;',
      '}',
      'chain egress_n2 {',
      'type filter hook egress device "n2" priority 0; policy accept;',
      'ether type arp accept;',
      `ether saddr ${macOf('192.168.77.13')} drop;`,
      'ip saddr 192.168.77.13 drop;',
      '}',
      '}',
      '',
    ]);
    expect(cutTable(plan, [], ['n1'])).toBe(
      'add table netdev cuts\ndelete table netdev cuts\ntable netdev cuts {\n\n}\n',
    );
  });

  test("describes a machine's faults as text", () => {
    const describeAs = (more: Partial<Parameters<typeof formatFaults>[0]>) =>
      formatFaults({ name: 'n1', cuts: [], ...more });
    expect(describeAs({})).toBe('<none>');
    expect(describeAs({ cuts: partitionCuts({ machines: ['n1'], others: [] }) })).toBe('cut from all');
    const cuts = [
      { from: 'n2', to: 'n1' },
      { from: 'n1', to: 's1' },
    ];
    expect(describeAs({ cuts })).toBe('cannot receive from n2, cannot send to s1');
    expect(describeAs({ slow: { delayMs: 50, lossPercent: 0 } })).toBe('delay 50 ms');
    expect(describeAs({ cuts: [{ from: '*', to: 'n1' }], slow: { delayMs: 0, lossPercent: 2.5 } })).toBe(
      'cannot receive from all, loss 2.5 %',
    );
    expect(describeAs({ paused: ['agent', 'nats'], clockOffsetMs: -600_000, isDiskFull: true })).toBe(
      'agent is paused, nats is paused, clock -10m, disk is full',
    );
  });
});

test('prints a lab as a table', () => {
  const [machine] = labPlan(OPTIONS).machines;
  expect(labTable([{ ...machine!, parts: machine!.roles, power: 'paused', cuts: [] }]).split('\n')).toEqual([
    'MACHINE   RUNS   ADDRESS         POWER    FAULTS',
    'n1        node   192.168.77.11   paused   <none>',
  ]);
});
