// The ways in which a client of the audit hands work to an actor. Each resolves to what it was told.
import { remoteActor } from '../../../browser/index.ts';
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import { type Answer, answerOf, type Piece, replyTo } from './journal.ts';
import { kindOf, type Work } from './plan.ts';
import { eventOf, subjectOf } from './program.ts';
import type { Service } from './service.ts';

type Caller = (service: Service, work: Work, piece: Piece) => Promise<Answer>;

/** The default timeout of the library's requests. */
const REQUEST_MS = 10_000;
/** Longer than an actor remembers an ID that Troupe has generated. */
const LATE_MS = 150_000;

const pluralOf = (id: string) => `${kindOf(id).toLowerCase()}s`;
/** The host names the user. Each run has its own, since the handles of one host share a stream. */
export const urlOf = ({ to, token }: Work) => `http://${token}.localhost/actors/${pluralOf(to)}/${to}`;

export function pageOf({ coverage, fetch }: Service, work: Work): any {
  return coverage.watch('page', remoteActor(urlOf(work), { fetch }));
}

function sent(work: Work, isHandled: boolean): Answer {
  if (!isHandled) return 'declined';
  return kindOf(work.to) === 'Job' ? replyTo(work) : 'accepted';
}

/** Waits for the end of the work: with a method of a Wallet, or for a state of a Job. */
async function untilDone(service: Service, work: Work, options = {}, from = service.web): Promise<Answer> {
  const event = eventOf(work);
  if (kindOf(work.to) === 'Job')
    await service.actor(work.to, from).ask(event, { until: ['done', 'idle'], ...options });
  else {
    const result = await service.kindFor(work.to, from).of(from.app, work.to)[event.type](work, options);
    if (result !== work.token) throw new TypeError(`${work.token} has got the result ${result}`);
  }
  return replyTo(work);
}

export function leaving({ site }: Service, { delayMs }: Work): AbortSignal {
  const controller = new AbortController();
  site.clock.after(delayMs, () => controller.abort());
  return controller.signal;
}

async function post({ fetch }: Service, work: Work, signal?: AbortSignal, key?: string): Promise<Answer> {
  const headers = { 'content-type': 'application/json', ...(key && { 'idempotency-key': key }) };
  const body = JSON.stringify(eventOf(work));
  const response = await fetch(`${urlOf(work)}/ask`, { method: 'POST', headers, body, signal });
  if (!response.ok) throw await response.json();
  return replyTo(work);
}

/** A caller that stays until the library gives up. */
const patient =
  (caller: Caller): Caller =>
  (service, work, piece) => {
    piece.patienceMs = REQUEST_MS;
    return caller(service, work, piece);
  };

const withId = (service: Service, work: Work) =>
  untilDone(service, work, { requestId: work.token, withinMs: 20_000 });

/** A caller that sends its work twice, with the same ID. */
function repeated(pauseMs: number, send: typeof withId): Caller {
  return async (service, work, piece) => {
    // A 429 or a 503 says nothing about the other attempt.
    function failed(error: any): Answer {
      if (/TOO_MANY|UNAVAILABLE|NO_HOST/.test(error.code)) return 'unknown';
      if (answerOf(error) === 'declined') piece.wasErrorSeen = true;
      return answerOf(error);
    }
    async function attempt() {
      const from = service.journal.now();
      const answer = await send(service, work).catch(failed);
      return { answer, from, to: service.journal.now() };
    }
    const attempts = await Promise.all([
      attempt(),
      service.site.clock.sleep(pauseMs + work.delayMs).then(attempt),
    ]);
    const told = (answer: Answer) => attempts.find((one) => one.answer === answer);
    const isRerun = !service.web.program.has('no reruns');
    const [accepted, declined] = [told('accepted'), told('declined')];
    if (isRerun && accepted && declined && kindOf(work.to) === 'Wallet') {
      // An error ends the work that was accepted before it, and a repeat after it starts that work again.
      if (accepted.to < declined.to) return 'declined';
      if (accepted.from > declined.to || !piece.wasErrorSeen) return 'accepted';
      // The attempt that was waiting may have lost the same error, or may have been accepted as a rerun.
      piece.excuse = 'overlapping repeats';
      return 'unknown';
    }
    const order: Answer[] = isRerun
      ? ['applied', 'unknown', 'accepted', 'declined']
      : ['declined', 'applied', 'accepted'];
    return order.find(told) ?? 'unknown';
  };
}

export const CALLERS: Record<string, Caller> = {
  ask: patient((service, work) =>
    service
      .actor(work.to)
      .ask(eventOf(work))
      .then(() => replyTo(work)),
  ),
  send: patient(async (service, work) => sent(work, await service.actor(work.to).send(eventOf(work)))),
  until: patient((service, work) => untilDone(service, work, { caller: 'ada' })),
  'from a replica': (service, work) => untilDone(service, work, {}, service.anyReplica()),
  'new client': patient(async (service, work) => {
    const client = await service.connect();
    return untilDone(service, work, {}, client).finally(() => client.app.close());
  }),
  async 'dying client'(service, work) {
    const client = await service.connect();
    const killed = service.site.clock.sleep(work.delayMs).then((): Answer => {
      client.process.kill();
      return 'unknown';
    });
    return Promise.race([killed, untilDone(service, work, {}, client)]);
  },
  'short wait': (service, work) => untilDone(service, work, { withinMs: work.delayMs }),
  'aborted wait': (service, work) => untilDone(service, work, { signal: leaving(service, work) }),
  'repeated request ID': repeated(0, withId),
  'late request ID': repeated(LATE_MS, withId),
  'late request ID over HTTP': repeated(LATE_MS, (service, work) =>
    post(service, work, undefined, work.token),
  ),
  async NATS({ site }, work) {
    const subject = `troupe.dev.api.ask.${pluralOf(work.to)}.default.${work.to}`;
    decodeReply(await site.tool.bus.request(subject, encode(eventOf(work)), { timeoutMs: 90_000 }));
    return replyTo(work);
  },
  HTTP: (service, work) => post(service, work),
  'closed HTTP request': (service, work) => post(service, work, leaving(service, work)),
  async 'page asks'(service, work) {
    const page = pageOf(service, work);
    await (kindOf(work.to) === 'Job' ? page.ask(eventOf(work)) : page.call[eventOf(work).type](work));
    return replyTo(work);
  },
  'page sends': async (service, work) => sent(work, await pageOf(service, work).send(eventOf(work))),
  stream: ({ web }, work) => web.app.streams.publish(subjectOf(work), eventOf(work)).then(() => 'accepted'),
};

/** Notes what the sender of a piece is told. */
export async function recordAnswer({ journal }: Service, piece: Piece, told: Promise<Answer>): Promise<void> {
  piece.answer = await told.catch((error) => {
    piece.error = operating(error);
    return answerOf(error);
  });
  piece.answeredAt = journal.now();
  journal.note(
    `${piece.work.token} is ${piece.answer}${piece.error ? `: ${piece.error.code} ${piece.error.message}` : ''}`,
  );
}

/** Returns an error that a correct program can get, and throws any other. */
export function operating(error: any): any {
  if (error.code === undefined || ['BAD_REQUEST', 'INTERNAL', 'UNSUPPORTED'].includes(error.code))
    throw error;
  return error;
}
