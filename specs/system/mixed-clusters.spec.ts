// A cluster's host and a service are upgraded from the last release and rolled back, one process at a time.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { assign, createMachine } from 'xstate';
import { connect, defineKind, hostKinds, startCluster } from '../../index.ts';
import { until } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';
import { deployment, template } from '../support/workloads.ts';

/** Its source text also runs in the last release. */
const TALLY = ({ assign, createMachine, defineKind }: any) =>
  defineKind({
    kind: 'Tally',
    machine: createMachine({
      context: { count: 0 },
      on: { add: { actions: assign({ count: ({ context }: any) => context.count + 1 }) } },
    }),
    status: ({ context }: any) => ({ count: context.count }),
  });
const Tally = TALLY({ assign, createMachine, defineKind });

/** Runs `startCluster` or `hostKinds` of the last release until its standard input ends. */
async function ofLastRelease(start: string, options: object) {
  const script = join(import.meta.dirname, '../../setup/last-release.mjs');
  const cwd = execFileSync(process.execPath, [script], { encoding: 'utf8' }).trim();
  const program = `
    import { defineKind, ${start} } from 'troupe';
    import { assign, createMachine } from 'xstate';
    const definitions = ${start === 'hostKinds'} ? [(${TALLY})({ assign, createMachine, defineKind })] : [];
    const started = await ${start}({ ...${JSON.stringify(options)}, definitions });
    process.stdin.on('end', () => started[Symbol.asyncDispose]().then(() => process.exit())).resume();
    console.log('started');`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    cwd,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close');
  const [output] = await Promise.race([once(child.stdout, 'data'), closed]);
  expect(String(output)).toContain('started');
  const stop = async () => {
    child.stdin.end();
    await closed;
  };
  return { stop, [Symbol.asyncDispose]: stop };
}

test('actors and workloads continue at each step of a rolling update and of its rollback', async () => {
  await using server = await userNats(JETSTREAM);
  const nats = { servers: server.url };
  await using oldHost = await ofLastRelease('startCluster', { nats, nodes: 0 });
  await using oldService = await ofLastRelease('hostKinds', { ...nats, name: 'old' });
  await using api = await connect(nats);
  let round = 0;
  const work = async () => {
    round += 1;
    for (const id of 'abcdefgh') {
      await api.actor(Tally, id).send({ type: 'add' });
      expect((await api.actor(Tally, id).get()).status).toMatchObject({ count: round });
    }
    await api.create({ ...deployment(1), metadata: { name: `d${round}` } });
    for (let each = 1; each <= round; each += 1) await api.scale('deploy', `d${each}`, round);
    await until(
      `round ${round} has its pods`,
      async () => (await api.list('pods')).items.length === round ** 2 || undefined,
    );
  };
  await work();
  await using host = await startCluster({ nats, nodes: 0 });
  await work();
  await using service = await hostKinds({ ...nats, name: 'new', definitions: [Tally] });
  await work();
  await oldHost.stop().then(work);
  await oldService.stop().then(work);

  await using _host = await ofLastRelease('startCluster', { nats, nodes: 0 });
  await using _service = await ofLastRelease('hostKinds', { ...nats, name: 'back' });
  await work();
  await host[Symbol.asyncDispose]().then(work);
  await service[Symbol.asyncDispose]().then(work);
}, 600_000);

test('a host of the last release takes over a rejected release and one on trial, and holds both', async () => {
  await using server = await userNats(JETSTREAM);
  const nats = { servers: server.url };
  const images = { crashing: { run: { exitAfterMs: 200, exitCode: 1 } } };
  await using host = await startCluster({ nats, nodes: 1, images });
  await using api = await connect(nats);
  const releases = { rejected: 'crashing', tried: 'nginx:2' };
  const ref = (name: string) => api.resource('deployments').ref(name);
  const trialOf = ({ status }: any) =>
    status.conditions?.find(({ type }: any) => type === 'TrialPassed')?.status;
  for (const [name, image] of Object.entries(releases)) {
    await api.create({ ...deployment(2), metadata: { name, annotations: { 'troupe.dev/trial': '1h' } } });
    await ref(name).rollout.untilComplete();
    await api.patch('deploy', name, { spec: { template: template(image) } });
  }
  await ref('rejected').until((one) => trialOf(one) === 'False');
  await ref('tried').until((one) => trialOf(one) === 'Unknown');

  await host[Symbol.asyncDispose]();
  await using _old = await ofLastRelease('startCluster', { nats, nodes: 1 });
  for (const [name, passed] of Object.entries({ rejected: 'False', tried: 'Unknown' })) {
    const { metadata } = await api.scale('deploy', name, 3).then(() => ref(name).get());
    const scaled = await ref(name).until(
      ({ status }) => status?.observedGeneration === metadata.generation && status!.readyReplicas! >= 3,
      { withinMs: 90_000 },
    );
    expect([trialOf(scaled), scaled.status!.updatedReplicas ?? 0]).toEqual([
      passed,
      name === 'tried' ? 1 : 0,
    ]);
  }
}, 240_000);
