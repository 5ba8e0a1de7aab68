// The programs as pods on the first machine of a real cluster.
import { mkdtempSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect, credsAuthenticator, type NatsConnection } from '@nats-io/transport-node';
import { accountOf, deploymentOf, type Program } from '../../../bench/patterns/pods.ts';
import { Records } from '../../../bench/patterns/records.ts';
import type { Client } from '../../../client/index.ts';
import { loadContext } from '../../../daemon/context.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { connect as connectTroupe } from '../../../library/connect.ts';
import { type RealCluster, until } from '../real-cluster.ts';
import type { Side } from './verdict.ts';

const ROLLOUT_MS = 120_000;

export class PodSide implements Side {
  readonly records: Records;
  readonly cluster: RealCluster;
  readonly #running = new Set<Program>();
  #admin: NatsConnection | undefined;

  constructor(parent: string, cluster: RealCluster) {
    this.records = new Records(mkdtempSync(join(parent, 'pods-')));
    this.cluster = cluster;
  }

  /** Connects anew if the connection was lost, since the server can have another address. */
  async manager() {
    if (!this.#admin || this.#admin.isClosed()) {
      const { server, creds, ca } = (await loadContext(statePaths(this.cluster.directory).context))!;
      const authenticator = credsAuthenticator(readFileSync(creds!));
      // nats.js does not verify a certificate for an IP address.
      const tls = ca ? { ca, checkServerIdentity: () => undefined } : undefined;
      this.#admin = await connect({ servers: server.split(','), authenticator, tls, reconnect: false });
    }
    return jetstreamManager(this.#admin, { domain: 'troupe-apps', checkAPI: false });
  }

  async declare(program: Program): Promise<void> {
    await using client = await this.#connect();
    await client.apply(accountOf(program));
  }

  async start(program: Program): Promise<void> {
    this.#running.add(program);
    await this.declare(program);
    await this.#deploy(program);
  }

  rollOut(program: Program): Promise<void> {
    return this.#deploy(program);
  }

  async stop(program: Program): Promise<void> {
    this.#running.delete(program);
    await using client = await this.#connect();
    await client.delete('deployments', program.name);
    await untilPods(client, program, 0);
  }

  async remove(): Promise<void> {
    await Promise.all([...this.#running].map((program) => this.stop(program)));
    await this.#admin?.close();
  }

  /** Each call gives the pods another template. */
  async #deploy(program: Program): Promise<void> {
    await using client = await this.#connect();
    const deployment = deploymentOf(program, this.records.directory, { nodeName: 'n1' });
    deployment.spec.template.spec.containers[0]!.env.push({ name: 'RELEASE', value: `${Date.now()}` });
    await client.apply(deployment);
    await client.resource('deployments').ref(program.name).rollout.untilComplete({ withinMs: ROLLOUT_MS });
    await untilPods(client, program, program.replicas);
  }

  /** The cluster's own client keeps the address that the server had at first. */
  #connect(): Promise<Client> {
    return connectTroupe({ contextFile: statePaths(this.cluster.directory).context });
  }
}

async function untilPods(client: Client, { name }: Program, count: number): Promise<void> {
  const pods = () => client.list('pods', { labelSelector: `app=${name}` });
  await until(
    `${name} has ${count} pods`,
    async () => (await pods()).items.length === count || undefined,
    ROLLOUT_MS,
  );
}
