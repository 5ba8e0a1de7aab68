// The rules that a host keeps for its nodes: they equal a plain computation after any changes, and cost what changes.
import { View } from '../../../actors/runtime/store/view/view.ts';
import { ViewEntry } from '../../../actors/runtime/store/view/view-entry.ts';
import { PolicyModel } from '../../../actors/service/network-policy/model.ts';
import { encodePolicies, resolvePolicies } from '../../../actors/service/network-policy/resolve.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { sameJson } from '../../../schemas/json.ts';
import { MemoryWorld } from '../../support/memory-world.ts';
import { expandedRules, plainRules } from '../../support/plain-policies.ts';

const range = (count: number) => [...Array(count).keys()];

async function fixture() {
  const { clock, network, trace } = new MemoryWorld();
  const bucket = await network.store('host').bucket('b', { history: 1 });
  const view = new View({ bucket, clock, trace, backlog: 100 });
  await clock.until(view.start());
  /** Without `fields`, it deletes the object. */
  const write = async (plural: string, namespace: string, name: string, fields?: any) => {
    const key = keyOf({ plural, namespace, name });
    const object = { ...fields, metadata: { namespace, name, uid: name, ...fields?.metadata } };
    const stored = await bucket.get(key);
    if (fields) await bucket.put(key, encode({ object, actor: {} }));
    else if (stored) await bucket.delete(key, stored.revision);
  };
  const settle = async () => clock.until(view.reach(await bucket.lastRevision()));
  return { view, write, settle };
}

test.each(range(12))(
  'seed %i: the rules are right after each change, and their nodes are notified',
  async (seed) => {
    const random = seededRandom(seed);
    const pick = <T>(...choices: T[]) => choices[random.below(choices.length)]!;
    const some = <T>(most: number, make: () => T) => range(random.below(most + 1)).map(make);
    const nodes = ['n0', 'n1', 'n2'];
    const namespace = () => pick('a', 'a', 'b', 'kube-system');
    const label = () => pick(['app', 'x'], ['app', 'y'], ['tier', 'x'], ['k8s-app', 'kube-dns']);
    const labels = (most: number) => Object.fromEntries(some(most, label));
    const selector = () => ({
      matchLabels: labels(pick(1, 1, 2)),
      matchExpressions: some(pick(0, 1), () =>
        pick<object>(
          { key: 'app', operator: pick('In', 'NotIn'), values: pick(['x'], ['x', 'y']) },
          { key: 'tier', operator: pick('Exists', 'DoesNotExist') },
        ),
      ),
    });
    const peer = () =>
      pick<object>(
        { podSelector: selector() },
        { namespaceSelector: selector() },
        { namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': namespace() } } },
        { namespaceSelector: selector(), podSelector: selector() },
        { ipBlock: { cidr: `10.0.${random.below(3)}.0/24`, except: some(1, () => '10.0.0.4/30') } },
      );
    const protocol = () => pick('TCP', 'TCP', 'UDP');
    const port = () => ({
      protocol: protocol(),
      ...pick<object>({}, { port: 80 }, { port: 50, endPort: 60 }, { port: 'http' }, { port: 'dns' }),
    });
    const policy = () => ({
      spec: {
        podSelector: selector(),
        policyTypes: pick(['Ingress'], ['Egress'], ['Ingress', 'Egress']),
        ingress: some(2, () => ({ from: some(2, peer), ports: some(2, port) })),
        egress: some(2, () => ({ to: some(2, peer), ports: some(2, port) })),
      },
    });
    const pod = () => {
      const node = random.below(3);
      const ports = some(2, () => ({
        name: pick('http', 'dns'),
        containerPort: pick(80, 81),
        protocol: protocol(),
      }));
      return {
        metadata: { uid: random.token(6), labels: labels(2) },
        spec: {
          nodeName: random.below(9) ? nodes[node] : undefined,
          hostNetwork: !random.below(9),
          containers: [{ ports }],
        },
        status: status(node),
      };
    };
    const status = (node: number) => ({
      phase: random.below(9) ? 'Running' : 'Failed',
      podIP: random.below(6) ? `10.0.${node}.${2 + random.below(12)}` : undefined,
    });
    const { view, write, settle } = await fixture();
    const orNone = (fields: object) => (random.below(4) ? fields : undefined);
    const editPod = () => {
      const { metadata, ...rest } = pick(...view.all('pods'))?.record.object ?? {};
      const edit = pick<object>(
        { status: status(random.below(3)) },
        { metadata: { ...metadata, labels: labels(2) } },
      );
      return metadata && write('pods', metadata.namespace!, metadata.name, { metadata, ...rest, ...edit });
    };
    const writePod = () => write('pods', namespace(), `p${random.below(5)}`, orNone(pod()));
    const change = () =>
      pick<() => unknown>(
        writePod,
        writePod,
        editPod,
        editPod,
        () => write('networkpolicies', namespace(), `r${random.below(2)}`, orNone(policy())),
        () => write('namespaces', '', namespace(), orNone({ metadata: { labels: labels(2) } })),
      )();
    for (const [at, name] of nodes.entries())
      await write('nodes', '', name, { spec: { podCIDR: `10.0.${at}.0/24` } });
    for (const _ of range(seed * 4)) await change();
    await settle();
    const model = new PolicyModel(view, () => {});
    const known = new Map(nodes.map((node) => [node, plainRules(view, node)]));
    for (const _ of range(150)) {
      for (const _ of range(1 + random.below(2))) await change();
      await settle();
      const notified = model.takeChangedNodes();
      for (const node of nodes) {
        const expected = plainRules(view, node);
        if (!sameJson(expected, known.get(node))) expect(notified).toContain(node);
        known.set(node, expected);
        // Some sets stay uncomputed, as when other hosts respond.
        if (random.below(3) === 0) continue;
        const sent = decode(encodePolicies(resolvePolicies(model, node))) as any;
        expect(expandedRules(sent)).toEqual(expected);
      }
    }
  },
);

/** Each service has a policy, and five pods on its own node. It accepts connections from the next service. */
async function services(count: number) {
  const { view, write, settle } = await fixture();
  const selecting = (service: number) => ({ matchLabels: { instance: 'shop', name: `s${service % count}` } });
  const writePod = (service: number, replica: number, podIP = `10.0.${service}.${2 + replica}`) =>
    write('pods', 'default', `s${service}-${replica}`, {
      metadata: { labels: selecting(service).matchLabels },
      spec: {
        nodeName: `n${service}`,
        containers: [{ ports: [{ name: 'http', containerPort: 80, protocol: 'TCP' }] }],
      },
      status: { podIP },
    });
  for (const service of range(count)) {
    for (const replica of range(5)) await writePod(service, replica);
    const peers = [{ podSelector: selecting(service + 1) }];
    const egress = [{ to: peers, ports: [{ port: 'http', protocol: 'TCP' }] }];
    const spec = {
      podSelector: selecting(service),
      policyTypes: ['Ingress', 'Egress'],
      ingress: [{ from: peers }],
      egress,
    };
    await write('networkpolicies', 'default', `s${service}`, { spec });
  }
  await settle();
  const model = new PolicyModel(view, () => {});
  const move = async (podIP: string) => {
    await writePod(3, 0, podIP);
    await settle();
    const nodes = [...model.takeChangedNodes()];
    for (const node of nodes) resolvePolicies(model, node);
    return nodes;
  };
  await move('10.1.0.1');
  for (const service of range(count)) resolvePolicies(model, `n${service}`);
  const reads = jest.spyOn(ViewEntry.prototype, 'summary');
  resolvePolicies(model, 'n0');
  const atRest = reads.mock.calls.length;
  await move('10.1.0.2');
  reads.mockClear();
  const notified = await move('10.1.0.3');
  const forChange = reads.mock.calls.length;
  reads.mockRestore();
  return { atRest, forChange, notified };
}

test('a request and a change read as many objects among 100 services as among 10', async () => {
  const few = await services(10);
  expect(few.notified).toEqual(['n2']);
  expect(await services(100)).toEqual(few);
});
