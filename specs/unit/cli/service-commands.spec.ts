// Commands that create or reach Services: expose, create service, and port-forward, logs and exec with svc/NAME. The
// expected messages and objects are those of kubectl 1.32 for the same commands.
import { parse } from 'yaml';
import { Rig } from './rig.ts';

const POD = (name: string, ports: object[], labels: object = { app: 'web' }) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name, labels },
  spec: { containers: [{ name: 'main', image: 'x', ports }] },
});
const TCP = { containerPort: 80 };
const UDP = { containerPort: 53, protocol: 'UDP' };

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
  const pods = [
    POD('one', [TCP]),
    POD('two', [TCP, UDP]),
    POD('both', [{ containerPort: 53 }, UDP]),
    POD('bare', []),
    POD('nolabel', [TCP], {}),
  ];
  for (const pod of pods) await rig.client.create(pod as any);
  await rig.client.pod('one').until(({ status }) => status?.phase === 'Running', { withinMs: 45_000 });
});
afterAll(() => rig.stop());

/** The main fields of the Service that the command would create. */
async function generatedService(line: string): Promise<any> {
  const { out, err } = await rig.run(`${line} --dry-run=client -o yaml`);
  if (err !== '') throw new Error(err);
  const { metadata, spec } = parse(out);
  const { selector, ports, type, clusterIP, externalName, externalIPs, sessionAffinity } = spec;
  const shown = (ports ?? []).map((one: any) =>
    [one.name, one.port, one.protocol, one.targetPort].join(' ').trim(),
  );
  return {
    name: metadata.name,
    labels: metadata.labels,
    selector,
    ports: shown,
    type,
    clusterIP,
    externalName,
    externalIPs,
    sessionAffinity,
  };
}

const web = { app: 'web' };

test.each<[string, object]>([
  ['expose pod one', { name: 'one', labels: web, selector: web, ports: ['80 TCP 80'], type: undefined }],
  ['expose pod two', { ports: ['port-1 80 TCP 80', 'port-2 53 UDP 53'] }],
  ['expose pod both', { ports: ['port-1-tcp 53 TCP 53', 'port-1-udp 53 UDP 53'] }],
  ['expose pod both --port=53 --protocol=TCP', { ports: ['53 TCP 53'] }],
  ['expose pod/two --port=53', { ports: ['53 UDP 53'] }],
  [
    'expose pod two --port=80,53 --name=x --target-port=http',
    { name: 'x', ports: ['port-1 80 TCP http', 'port-2 53 UDP http'] },
  ],
  ['expose pod bare --cluster-ip=None', { clusterIP: 'None', ports: [] }],
  ['expose pod nolabel --selector=a=b,c=d', { labels: undefined, selector: { a: 'b', c: 'd' } }],
  ['expose service kubernetes --selector=a=b --name=x', { ports: ['443 TCP 443'] }],
  [
    'expose pod one --port=443 --target-port=8443 --type=NodePort --external-ip=192.0.2.1 --session-affinity=ClientIP -l z=y',
    {
      labels: { z: 'y' },
      type: 'NodePort',
      externalIPs: ['192.0.2.1'],
      sessionAffinity: 'ClientIP',
      ports: ['443 TCP 8443'],
    },
  ],
  [
    'create service clusterip web --tcp=80:8080 --tcp=443',
    {
      name: 'web',
      labels: web,
      selector: web,
      ports: ['80-8080 80 TCP 8080', '443 443 TCP 443'],
      type: 'ClusterIP',
    },
  ],
  ['create svc clusterip web --clusterip=None', { clusterIP: 'None', ports: [] }],
  [
    'create service nodeport web --tcp=80:http --node-port=30080',
    { type: 'NodePort', ports: ['80-http 80 TCP http'] },
  ],
  [
    'create service loadbalancer web --tcp=80,81',
    { type: 'LoadBalancer', ports: ['80 80 TCP 80', '81 81 TCP 81'] },
  ],
  [
    'create service externalname web --external-name a.example',
    { type: 'ExternalName', externalName: 'a.example', ports: [] },
  ],
])('troupe %s generates the same Service as kubectl', async (line, expected) => {
  expect(await generatedService(line)).toMatchObject(expected);
});

test.each([
  ['expose pod bare', "error: couldn't find port via --port flag or introspection"],
  [
    'expose pod nolabel',
    "error: couldn't retrieve selectors via --selector flag or introspection: the pod has no labels and cannot be exposed",
  ],
  [
    'expose svc kubernetes --name=x',
    "error: couldn't retrieve selectors via --selector flag or introspection: the service has no pod selector set",
  ],
  ['expose pod one --selector=a', 'error: unexpected label spec: a'],
  ['expose pod one -l a==b', 'error: unexpected label spec: a==b'],
  ['expose node n1 --port=80', 'error: cannot expose a Node'],
  ['expose pod one --session-affinity=Foo', 'error: unknown session affinity: Foo'],
  ['expose pod one --port=x', 'error: --port: Invalid value: "x": must be a number'],
  ['expose pod', 'error: resource(s) were provided, but no name was specified'],
  ['expose', 'error: You must provide one or more resources by argument or filename'],
  ['expose pod gone --port=80', 'Error from server (NotFound): pods "gone" not found'],
  ['create service clusterip web', 'error: at least one tcp port specifier must be provided'],
  [
    'create service clusterip web --tcp=x',
    'error: --tcp: Invalid value: "x": must be between 1 and 65535, inclusive',
  ],
  [
    'create service clusterip web --tcp=80:70000',
    'error: --tcp: Invalid value: "70000": must be between 1 and 65535, inclusive',
  ],
  ['create service clusterip web --tcp=80 --node-port=1', 'error: unknown flag: --node-port'],
  ['create service externalname web', 'error: required flag(s) "external-name" not set'],
  ['create service externalname web --external-name A_B', 'error: invalid service external name A_B'],
  ['create service foo web', 'error: unknown command "foo"'],
  ['create service clusterip --tcp=80', 'error: exactly one NAME is required, got 0'],
  [
    'port-forward svc/kubernetes :443',
    "error: cannot forward ports of a service: invalid service 'kubernetes': Service is defined without a selector",
  ],
  [
    'port-forward node/n1 80',
    'error: cannot forward ports of nodes: only pods and resources that select pods are supported: ' +
      'services, deployments, replicasets, replicationcontrollers, daemonsets, statefulsets, jobs',
  ],
  ['port-forward svc/gone 80', 'Error from server (NotFound): services "gone" not found'],
  ['logs node/n1', 'error: cannot get the logs from nodes: only pods have logs'],
  [
    'exec svc/kubernetes -- ls',
    "error: cannot exec into a service: invalid service 'kubernetes': Service is defined without a selector",
  ],
])('rejects troupe %s', async (line, expected) => {
  const { code, out, err } = await rig.run(line);
  expect([code, out, err.split('\n')[0]]).toEqual([1, '', expected]);
});

test('prints the result of creating a Service, and exposes an object from a file', async () => {
  expect(await rig.run('expose pod one --name=stored')).toEqual({
    code: 0,
    out: 'service/stored exposed\n',
    err: '',
  });
  expect(await rig.run('expose pod one --name=other --dry-run=server')).toMatchObject({
    out: 'service/other exposed (server dry run)\n',
  });
  const files = { 'pod.yaml': JSON.stringify(POD('filed', [TCP])) };
  expect(await rig.run('expose -f pod.yaml', { files })).toMatchObject({ out: 'service/filed exposed\n' });
  expect(await rig.run('create service clusterip made --tcp=80')).toMatchObject({
    out: 'service/made created\n',
  });
  expect(await rig.run('create service nodeport made --tcp=80 --node-port=80')).toMatchObject({ code: 1 });
});

describe("svc/NAME resolves to one of the Service's pods", () => {
  const ports = [{ name: 'http', containerPort: 8080 }];
  beforeAll(async () => {
    await rig.client.create(POD('front', ports, { app: 'front' }) as any);
    await rig.client.pod('front').until(({ status }) => status?.phase === 'Running', { withinMs: 45_000 });
    const spec = {
      selector: { app: 'front' },
      ports: [
        { name: 'web', port: 80, targetPort: 'http' },
        { name: 'dns', port: 53, protocol: 'UDP' },
        { name: 'lost', port: 81, targetPort: 'nope' },
      ],
    };
    await rig.client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'front' }, spec } as any);
  });

  test.each([
    ['svc/front :80', /^Forwarding from 127.0.0.1:\d+ -> 8080$/m],
    ['service/front :web', /^Forwarding from 127.0.0.1:\d+ -> 8080$/m],
  ])('port-forward %s forwards to the target port', async (args, expected) => {
    const forward = rig.spawn(`port-forward --address=127.0.0.1 ${args}`);
    expect(await forward.printed(/-> /)).toMatch(expected);
    forward.stop();
    expect((await forward.outcome).code).toBe(130);
  });

  test.each([
    ['svc/front 9:82', 'Service front does not have a service port 82'],
    ['svc/front 9:https', "Service 'front' does not have a named port 'https'"],
    ['svc/front 9:53', 'UDP protocol is not supported for 53'],
    ['svc/front 9:lost', "Pod 'front' does not have a named port 'nope'"],
    ['svc/front 1:2:3', "invalid port format '1:2:3'"],
  ])('rejects port-forward %s', async (args, expected) => {
    expect(await rig.run(`port-forward ${args}`)).toEqual({ code: 1, out: '', err: `error: ${expected}\n` });
  });

  test('logs and exec use a pod of the Service', async () => {
    rig.logs = () => ['hello\n'];
    expect(await rig.run('logs svc/front')).toEqual({ code: 0, out: 'hello\n', err: '' });
    expect(await rig.run('logs svc/stored')).toMatchObject({
      err: expect.stringMatching(/^Found \d pods, using pod\//),
    });
    rig.streams = async (_verb, request, stream) => {
      await stream.write('stdout', Buffer.from(`in ${request.container}`));
      return { exitCode: 0 };
    };
    expect(await rig.run('exec svc/front -- ls')).toMatchObject({ code: 0, out: 'in main' });
  });

  test('waits for a pod until --pod-running-timeout', async () => {
    const spec = { selector: { app: 'late' }, ports: [{ port: 80 }] };
    await rig.client.create({ apiVersion: 'v1', kind: 'Service', metadata: { name: 'late' }, spec } as any);
    expect(await rig.run('logs svc/late --pod-running-timeout=50ms')).toEqual({
      code: 1,
      out: '',
      err: 'error: timed out waiting for the condition\n',
    });
    const logs = rig.run('logs svc/late');
    await rig.client.create(POD('late', [TCP], { app: 'late' }) as any);
    expect(await logs).toMatchObject({ code: 0, out: 'hello\n' });
  });
});
