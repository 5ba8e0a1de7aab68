// The `call` and `send` of handlers on a real nats-server: replicas that join and are killed, and service credentials.
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { transformSync } from 'esbuild';
import { type Client, hostKinds, startCluster } from 'troupe';
import { serve } from 'troupe/actors';
import { startRealCluster, until } from '../support/real-cluster.ts';
import { PAYERS, transferKinds } from '../support/transfer-kinds.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

jest.setTimeout(180_000);

const { Payer, Bank } = transferKinds();
type Caller = Pick<Client, 'actor'>;

const transfer = (app: Caller) => Promise.all(PAYERS.map((id) => Payer.of(app, id).transfer()));

async function expectBalanced(app: Caller) {
  const counts = () => Bank.of(app, 'main').counts();
  await until('the delayed sends', async () => (await counts()).reminders >= 20 || undefined, 90_000);
  expect(await Promise.all(PAYERS.map((id) => Payer.of(app, id).debits()))).toEqual(PAYERS.map(() => 1));
  expect(await counts()).toEqual({ credits: 20, notices: 20, reminders: 20 });
}

/** A process on the built package, in which each transfer stops after its credit, and moves although it runs. */
function stallingReplica(url: string, starts: readonly string[]) {
  const program = `${readFileSync(join(import.meta.dirname, '../support/transfer-kinds.ts'), 'utf8')}
    import { serve } from 'troupe/actors';
    const { Payer, Bank } = transferKinds((id) => new Promise(() => console.log(id)));
    const app = await serve({ nats: ${JSON.stringify(url)}, kinds: [Payer, Bank], limits: { rebalanceMs: 1000 } });
    for (const id of ${JSON.stringify(starts)}) await app.actor(Payer, id).send({ type: 'transfer' });`;
  const args = ['--input-type=module', '--eval', transformSync(program, { loader: 'ts' }).code];
  const child = spawn(process.execPath, args, {
    cwd: join(import.meta.dirname, '../..'),
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let output = '';
  child.stdout.on('data', (text) => (output += text));
  const kill = () => void child.kill('SIGKILL');
  const ran = (count: number) =>
    until(`${count} runs`, () => output.split('\n').length > count || undefined, 90_000);
  return { ran, kill, [Symbol.dispose]: kill };
}

test('20 debits make 20 credits while replicas join and are killed', async () => {
  await using server = await userNats(JETSTREAM);
  using first = stallingReplica(server.url, PAYERS);
  await first.ran(20);
  using second = stallingReplica(server.url, []);
  await second.ran(1);
  first.kill();
  second.kill();
  await using app = await serve({ nats: server.url, kinds: [Payer, Bank] });
  await expectBalanced(app);
});

test('services with credentials call and send to each other, find a cycle, and need the grant', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-handlers-'));
  const cluster = await startRealCluster({ runtime: 'simulated' });
  const services: Client[] = [];
  const host = async (name: string, definition: typeof Payer | typeof Bank, grant: string) => {
    const flags = grant.split(' ').map((word) => (word.startsWith('-') ? word : `${word}.actors.troupe.dev`));
    const { stdout } = await cluster.troupe(
      'credential',
      'create',
      name,
      ...flags,
      '--nats',
      join(directory, name),
    );
    services.push(await hostKinds({ definitions: [definition], contextFile: stdout.trim(), name }));
  };
  try {
    await host('bank', Bank, '--kind banks --sends payers');
    await host('limited', Payer, '--kind payers');
    await expect(Payer.of(cluster.client, 'p0').transfer()).rejects.toThrow('--sends banks');
    await services.pop()!.close();
    await host('payer', Payer, '--kind payers --sends banks');
    await transfer(cluster.client);
    await expectBalanced(cluster.client);
    await expect(Payer.of(cluster.client, 'p0').circle()).rejects.toThrow('banks "main" -> payers "p0"');
  } finally {
    await Promise.all(services.map((one) => one.close()));
    await cluster.remove();
    rmSync(directory, { recursive: true, force: true });
  }
});

test('the kinds of startCluster call and send', async () => {
  await using cluster = await startCluster({ definitions: [Payer, Bank] });
  await transfer(cluster);
  await expectBalanced(cluster);
});
