// Every way to call an actor, and how each translates an outcome. A new way to call is added here.
import { randomUUID } from 'node:crypto';
import { headers as natsHeaders } from '@nats-io/transport-node';
import { ERRORS, type ErrorCode } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { run } from '../../../cli/run.ts';
import { processWorld } from '../../../cli/world.ts';
import { waitLimit } from '../load.ts';
import { until } from '../real-cluster.ts';
import { SECRET } from './kinds.ts';
import { type Call, libraryCall, type Seen, seenOf } from './library-call.ts';
import type { Cell } from './matrix.ts';
import type { Round } from './round.ts';

interface Caller {
  call(round: Round, call: Call): Promise<Seen>;
  /** What this caller sees of an outcome. Default: all of it. */
  translate?(outcome: Seen): Seen;
  /** It cannot repeat a request. */
  readonly isKeyless?: boolean;
  /** Its keys count as generated, so an actor remembers them for only two minutes. */
  readonly hasShortKeys?: boolean;
  /** Its key belongs to one event type, so another type is another request. */
  readonly hasKeysByType?: boolean;
}

const UNKNOWN = { code: 'TIMEOUT', text: 'no reply', applied: false };
const cliWorld = processWorld();
// With the CLI's listeners, a signal would not end the spec.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.off(signal, process.listeners(signal).at(-1)!);

const pluralOf = ({ kind }: Call) => `${kind.toLowerCase()}s`;
const urlOf = (round: Pick<Round, 'url'>, call: Call) => `${round.url}/actors/${pluralOf(call)}/${call.id}`;
const withoutApplied = ({ applied: _, ...outcome }: Seen) => outcome;
const seenIn = ({ message, details }: any): Seen => ({
  code: details.troupeCode,
  text: message,
  applied: details.applied === true,
});

/** These callers get a handler's result without `{ output }` around it. */
const UNWRAPPED = {
  isKeyless: true,
  translate: (outcome: Seen) =>
    outcome.code ? withoutApplied(outcome) : { result: outcome.result.output ?? outcome.result },
};

const OVER_HTTP = {
  hasKeysByType: true,
  translate(outcome: Seen) {
    const hidden = expect.not.stringContaining(SECRET);
    if (outcome.result?.error)
      return { result: { ...outcome.result, error: { name: 'Error', message: hidden } } };
    return outcome.code && !['CONFLICT', 'BAD_REQUEST'].includes(outcome.code)
      ? { ...outcome, text: hidden }
      : outcome;
  },
};

async function overNats({ nats }: Round, call: Call): Promise<Seen> {
  const request = (verb: string, body: object, fields: Record<string, string> = {}) => {
    const headers = natsHeaders();
    if (call.user) headers.set('Troupe-Caller', JSON.stringify(call.user));
    for (const [name, value] of Object.entries(fields)) headers.set(name, value);
    const subject = `troupe.dev.api.${verb}.${pluralOf(call)}.default.${call.id}`;
    const timeout = call.withinMs ?? 10_000;
    return until('a replica takes the request', async () => {
      const reply = await nats.request(subject, JSON.stringify(body), { headers, timeout }).catch(() => null);
      return /429|503/.test(reply?.headers?.get('Nats-Service-Error-Code') ?? '') ? undefined : reply;
    });
  };
  const options = call.until && { 'Troupe-Options': JSON.stringify({ until: call.until }) };
  let reply = await request('ask', call.event, { 'Troupe-Id': call.key, ...options });
  const ticket = call.until && reply?.json<any>().value;
  if (ticket) {
    do reply = await request('wait', { ticket, event: call.event });
    while (reply?.headers?.get('Troupe-Result') === 'pending');
  }
  if (!reply) return UNKNOWN;
  return reply.headers?.has('Nats-Service-Error-Code')
    ? seenIn(reply.json())
    : { result: reply.json<any>().value };
}

async function overHttp(round: Pick<Round, 'url'>, call: Call): Promise<Seen> {
  const query = call.until ? `?until=${call.until}&withinMs=${call.withinMs ?? 60_000}` : '';
  const response = await fetch(`${urlOf(round, call)}/ask${query}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': call.key },
    body: JSON.stringify(call.event),
  });
  const text = await response.text();
  const { reply, code, applied = false } = JSON.parse(text);
  expect(response.status).toBe(code ? ERRORS[code as ErrorCode].http : 200);
  return code ? { code, text, applied } : { result: reply };
}

/** Without `until` a page has no time limit to set, so its login expires after the first attempt instead. */
function fromPage(round: Round, call: Call, isMethod = false): Promise<Seen> {
  let attempts = 0;
  const page = remoteActor<any>(urlOf(round, call), {
    fetch(url, init) {
      const authorization = call.withinMs && !call.until && attempts++ > 0 ? 'expired' : 'valid';
      return fetch(url, {
        ...init,
        headers: { ...init.headers, authorization, 'idempotency-key': call.key },
      });
    },
  });
  const answer: Promise<unknown> = isMethod
    ? (page.call as any)[call.event.type](call.event.input).then((output: unknown) => ({ output }))
    : page.ask(call.event as never, call.until ? { until: call.until, withinMs: call.withinMs } : {});
  return answer.then(
    (result) => ({ result }),
    ({ code, message, applied }) => ({ code, text: message, applied }),
  );
}

async function fromCli({ natsUrl }: Round, call: Call): Promise<Seen> {
  const printed = { stdout: '', stderr: '' };
  const output = (name: keyof typeof printed) => ({
    ...cliWorld.io[name],
    write: (text: unknown) => (printed[name] += text),
  });
  const { signal } = new AbortController();
  const io = { ...cliWorld.io, stdout: output('stdout'), stderr: output('stderr'), signal };
  const args = ['actor', 'send', pluralOf(call), call.id, JSON.stringify(call.event), '-o', 'json'];
  args.push('--server', natsUrl, '--request-id', call.key);
  if (call.until) args.push('--until', call.until, '--timeout', `${call.withinMs ?? 60_000}ms`);
  if ((await run(args, { ...cliWorld, io })) === 0) return { result: JSON.parse(printed.stdout) };
  return { code: /^Error from server \((\w+)\)/.exec(printed.stderr)?.[1] ?? 'none', text: printed.stderr };
}

/** A one-way message changes its actor, or becomes a dead letter. */
async function effectOf(round: Round, { kind, id }: Call): Promise<Seen> {
  await round.disturbed.opened;
  const outcome = async () => {
    if (round.deadLetters.has(id)) return seenIn(round.deadLetters.get(id));
    const object = await round
      .actor(kind, id)
      .get()
      .catch(() => {});
    return object?.status.state.total ? { result: { paid: object.status.state.total, by: id } } : undefined;
  };
  return until('the message is applied or a dead letter', outcome, 60_000);
}

export const CALLERS: Record<Cell['caller'], Caller> = {
  library: { call: ({ client, kinds }, call) => libraryCall(client, kinds, call) },
  methods: {
    call: ({ client, kinds }, { kind, id, event, key: requestId, withinMs, user: caller }) =>
      seenOf(kinds[kind].of(client, id)[event.type](event.input, { requestId, withinMs, caller })),
    translate: (outcome) => (outcome.code ? outcome : { result: outcome.result.output }),
  },
  'own replica': { call: async ({ owner }, call) => (await owner.run('call', call)) ?? UNKNOWN },
  'another replica': { call: ({ peer, kinds }, call) => libraryCall(peer, kinds, call) },
  'web tier': { call: ({ web, kinds }, call) => libraryCall(web, kinds, call) },
  'HTTP of a web tier': { call: ({ webUrl }, call) => overHttp({ url: webUrl }, call), ...OVER_HTTP },
  askActor: {
    call: ({ peer, Asker }, { kind, id, event, withinMs: timeoutMs = null }) =>
      (peer.actor(Asker, randomUUID()) as any).ask(
        { type: kind, input: { id, event, timeoutMs } },
        { until: 'done', ...waitLimit(60_000) },
      ),
    translate: withoutApplied,
    isKeyless: true,
  },
  "handler's call": {
    call: ({ peer, Relay }, call) => Relay.of(peer, randomUUID()).call(call, waitLimit(60_000)),
    ...UNWRAPPED,
  },
  "handler's send": {
    async call(round, call) {
      const sent = await round.Relay.of(round.peer, randomUUID()).send(call);
      return sent.code ? sent : effectOf(round, call);
    },
    ...UNWRAPPED,
  },
  NATS: { call: overNats },
  HTTP: { call: overHttp, ...OVER_HTTP },
  remoteActor: { call: fromPage, hasShortKeys: true, ...OVER_HTTP },
  'methods of a page': {
    call: (round, call) => fromPage(round, call, true),
    hasShortKeys: true,
    ...OVER_HTTP,
  },
  CLI: {
    call: fromCli,
    translate: (outcome) =>
      outcome.code ? { ...withoutApplied(outcome), code: ERRORS[outcome.code as ErrorCode].reason } : outcome,
  },
  stream: {
    async call(round, call) {
      await round.nats.request(`payments.${call.kind}.${call.id}`, JSON.stringify(call.event), {
        timeout: 30_000,
      });
      return effectOf(round, call);
    },
    ...UNWRAPPED,
  },
};
