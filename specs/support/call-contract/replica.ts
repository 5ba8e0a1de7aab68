// The process that runs the actors of the call contract. The spec controls it over IPC, and can
// make it lose what it writes to NATS, so that many requests stop at the same point.
import { connect } from '@nats-io/transport-node';
import { OverloadQueue } from '../../../actors/flow-control/overload-queue.ts';
import { type App, serve } from '../../../library/actors/index.ts';
import { kindsOf, REASON, SECRET } from './kinds.ts';
import { type Call, libraryCall } from './library-call.ts';

// As in the spec's own process.
OverloadQueue.prototype.enter = () => undefined;

export interface Losses {
  readonly commits?: boolean;
  /** A pattern for the IDs in the outcomes whose replies are lost. */
  readonly replies?: string;
}

const OUTCOME = new RegExp(`"paid":\\d+,"by"|${REASON}|${SECRET}`);
const { nats, url, replica, release } = JSON.parse(process.argv[2]!);
const checkpoint = (id: string) => fetch(`${url}/checkpoint/${id}`).catch(() => {});
const kinds = kindsOf({ replica, release, checkpoint });
let losses: Losses = {};
let app: App;

const isLost = (reply: string) =>
  losses.replies !== undefined && OUTCOME.test(reply) && new RegExp(losses.replies).test(reply);

const COMMANDS: Record<string, (input: any) => unknown> = {
  async start() {
    const connection = await connect({ servers: nats });
    const { protocol } = connection as any;
    const publish = protocol.publish.bind(protocol);
    protocol.publish = (subject: string, data: Uint8Array | string = '', options: object) => {
      if (losses.commits && /^\$KV\.troupe_dev\.(bills|wallets)/.test(subject)) return;
      if (subject.startsWith('_INBOX') && isLost(Buffer.from(data).toString())) return;
      publish(subject, data, options);
    };
    const logger = { debug() {}, info() {}, warn() {}, error() {} };
    app = await serve({ nats: connection, name: replica, kinds: Object.values(kinds), logger, drain: 0 });
    return true;
  },
  lose: (given: Losses) => (losses = given),
  async call(call: Call) {
    const seen = await libraryCall(app, kinds, call);
    return isLost(JSON.stringify(seen)) ? new Promise(() => {}) : seen;
  },
};

process.on('disconnect', () => process.exit());
process.on('message', async ([number, command, input]: any) =>
  process.send!([number, await COMMANDS[command]!(input)], () => {}),
);
