// What the cells with one disturbance share: a nats-server, the process that owns their actors, and a second replica
// in this process, which also serves HTTP. The owner is disturbed once, when all cells are in the middle of a call.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect as connectNats, type NatsConnection } from '@nats-io/transport-node';
import { type Client, connect } from 'troupe';
import { type App, connectApp, serve, toNodeListener } from 'troupe/actors';
import { shardOf } from '../../../messaging/identity.ts';
import { JETSTREAM, userNats } from '../user-nats.ts';
import { askerOf, kindsOf, relayOf } from './kinds.ts';
import type { Call } from './library-call.ts';
import { USER } from './library-call.ts';
import type { Cell } from './matrix.ts';

export class Latch {
  open!: () => void;
  readonly opened = new Promise<void>((resolve) => (this.open = resolve));
}

class Owner {
  readonly #child: ChildProcess;
  readonly #exited: Promise<undefined>;
  readonly #replies: ((value: unknown) => void)[] = [];

  constructor(options: object) {
    const args = [join(import.meta.dirname, 'replica.ts'), JSON.stringify(options)];
    this.#child = fork(join(import.meta.dirname, '../typescript-hook.cjs'), args, { execArgv: [] });
    this.#child.on('message', ([number, value]: any) => this.#replies[number]!(value));
    this.#exited = once(this.#child, 'exit').then(() => undefined);
  }

  /** Resolves to undefined if the process ends first. */
  run(command: string, input?: unknown): Promise<any> {
    const reply = new Promise((resolve) =>
      this.#child.send([this.#replies.push(resolve) - 1, command, input], () => {}),
    );
    return Promise.race([reply, this.#exited]);
  }

  stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<undefined> {
    this.#child.kill(signal);
    return this.#exited;
  }
}

export class Round {
  readonly kinds = kindsOf({ replica: 'peer', release: 1, checkpoint: (id) => this.#checkpoint(id) });
  readonly Asker = askerOf(this.kinds);
  readonly Relay = relayOf(this.kinds);
  /** By ID of the receiver, the reason of a dead letter. */
  readonly deadLetters = new Map<string, any>();
  readonly disturbance: Cell['disturbance'];
  readonly disturbed = new Latch();
  natsUrl!: string;
  url!: string;
  nats!: NatsConnection;
  client!: Client;
  /** Its requests do not wait behind those of a caller. */
  observer!: Client;
  peer!: App;
  web!: App;
  webUrl!: string;
  owner!: Owner;
  #successor: Owner | undefined;
  readonly #gates = new Map<string, { reached: Latch; work: Latch }>();
  readonly #closers: (() => unknown)[] = [];
  readonly #peerShards = new Set<string>();
  #ids = 0;

  constructor(disturbance: Cell['disturbance']) {
    this.disturbance = disturbance;
  }

  async start(): Promise<void> {
    const server = this.#keep(await userNats(JETSTREAM), (one) => one[Symbol.asyncDispose]());
    const nats = server.url;
    const close = (one: { close(): unknown }) => one.close();
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    const kinds = [...Object.values(this.kinds), this.Asker, this.Relay];
    const streams = { PAYMENTS: ['payments.>'] };
    this.natsUrl = nats;
    this.peer = this.#keep(await serve({ nats, name: 'peer', kinds, streams, logger, drain: 0 }), close);
    this.url = await this.#listen(this.peer);
    this.web = this.#keep(await connectApp({ nats, kinds, logger }), close);
    this.webUrl = await this.#listen(this.web);
    const spawn = (replica: string, release: number) =>
      this.#keep(new Owner({ nats, url: this.url, replica, release }), (one) => one.stop());
    this.owner = spawn('owner', 1);
    if (this.disturbance === 'deploy') this.#successor = spawn('newer', 2);
    else if (this.disturbance !== 'undisturbed') this.#successor = spawn('owner', 1);
    expect(await this.owner.run('start')).toBe(true);
    this.client = this.#keep(await connect({ servers: nats }), close);
    this.observer = this.#keep(await connect({ servers: nats }), close);
    this.nats = this.#keep(await connectNats({ servers: nats }), close);
    this.nats.subscribe('troupe.dev.dead.>', {
      callback: (_, letter) =>
        void this.deadLetters.set(letter.subject.split('.').at(-1)!, letter.json<any>().reason),
    });
  }

  /** Creates actors until one is in the owner's share. */
  async ownedId(kind: Call['kind'], prefix: string): Promise<string> {
    for (let tries = 0; tries < 100; tries += 1) {
      const id = `${prefix}-${this.#ids++}`;
      const shard = `${kind} ${shardOf({ plural: this.kinds[kind].kind.plural, namespace: 'default', name: id }, 64)}`;
      if (this.#peerShards.has(shard)) continue;
      const replica = await (this.kinds[kind].of?.(this.observer, id).open() ??
        this.actor(kind, id).ask({ type: 'open' }));
      if (replica === 'owner') return id;
      this.#peerShards.add(shard);
    }
    throw new Error('the owner has no actors');
  }

  actor(kind: Call['kind'], id: string): any {
    return this.observer.actor(this.kinds[kind], id);
  }

  gate(id: string) {
    if (!this.#gates.has(id)) this.#gates.set(id, { reached: new Latch(), work: new Latch() });
    return this.#gates.get(id)!;
  }

  async disturb(): Promise<void> {
    if (!this.#successor) return;
    if (this.disturbance !== 'deploy') await this.owner.stop();
    expect(await this.#successor.run('start')).toBe(true);
    await this.owner.stop('SIGTERM');
    this.owner = this.#successor;
  }

  async close(): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) await close();
  }

  #checkpoint(id: string): Promise<void> {
    this.gate(id).reached.open();
    return this.gate(id).work.opened;
  }

  async #listen(app: App): Promise<string> {
    const authorize = ({ headers }: Request) =>
      headers.get('authorization') !== 'expired' ? { caller: USER } : new Response(null, { status: 401 });
    const actors = toNodeListener(app.handler({ authorize }));
    const server = createServer((request, response) => {
      const [, route, id] = request.url!.split('/');
      if (route === 'checkpoint') void this.#checkpoint(id!).then(() => response.end());
      else actors(request, response);
    });
    server.keepAliveTimeout = 0;
    this.#keep(server, () => server.close().closeAllConnections());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  #keep<T>(resource: T, close: (resource: T) => unknown): T {
    this.#closers.push(() => close(resource));
    return resource;
  }
}
