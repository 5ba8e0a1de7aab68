// What the audit's operator does while clients act, and at the end.

import { resultOf } from '../bulk-result.ts';
import { followAdvice } from './advice.ts';
import { leaving, operating, recordAnswer } from './callers.ts';
import { type Answer, answerOf, type Operation, tokenOf } from './journal.ts';
import { kindOf, type Step, type Work } from './plan.ts';
import { eventOf } from './program.ts';
import type { Service } from './service.ts';

type Act = (service: Service, step: Step) => Promise<unknown>;

const SELECTORS: Record<string, object> = {
  all: { all: true },
  'by field': { fieldSelector: 'status.state.isOpen=true' },
  'by state': { fieldSelector: 'state=idle' },
  'by label': { labelSelector: 'audit=yes' },
};

const peersOf = ({ journal }: Service, id: string) =>
  journal.plan.actors.filter((one) => kindOf(one) === kindOf(id));
const resourceOf = ({ coverage, web }: Service, kind: unknown) =>
  coverage.watch('resource', web.app.resource(kind));
export const lettersOf = async (service: Service): Promise<any[]> =>
  (await resourceOf(service, 'deadletters').list()).items;

/** An edit is work that only stores its token. */
const asEdit = (work: Work): Work => ({
  ...work,
  conduct: 'succeed',
  extra: undefined,
  next: undefined,
  body: undefined,
});

function editOf({ token, to }: Work) {
  const state = { applied: { [token]: 1 } };
  return { context: kindOf(to) === 'Wallet' ? { state } : state };
}

function edit(service: Service, work: Work, revision?: number): Promise<void> {
  const edited = service.actor(work.to).edit({ ...editOf(work), revision });
  return recordAnswer(
    service,
    service.journal.add(asEdit(work)),
    edited.then((): Answer => 'applied'),
  );
}

async function operate({ journal }: Service, given: Omit<Operation, 'startedAt'>, act: () => Promise<any>) {
  const operation: Operation = { ...given, startedAt: journal.now() };
  journal.operations.push(operation);
  try {
    const result = await act();
    operation.counts = result?.phase ? result : undefined;
    // A bulk operation counts a request without an answer as failed.
    operation.answer = result?.failed > 0 ? 'unknown' : 'applied';
    // An erasure also removes what tells a repeated request that it was applied.
    const isErased = journal.operations.some(
      (one) => one !== operation && one.verb === 'erase' && (one.endedAt ?? Infinity) >= operation.startedAt,
    );
    const hasSkippedAll = !isErased && result?.phase === 'Succeeded' && result.actors === result.skipped;
    if (hasSkippedAll || (given.verb === 'cancel' && result.work === 0)) operation.answer = 'declined';
    journal.note(`${given.verb} ${given.token} has ended ${result?.metadata ? '' : JSON.stringify(result)}`);
  } catch (error: any) {
    // The error can be that of following a bulk operation, or of a later stage of an erasure.
    const hasStages = journal.plan.steps.some(
      ({ name, work }) => work.token === given.token && /bulk|erase/.test(name),
    );
    operation.answer = hasStages ? 'unknown' : answerOf(error);
    throw error;
  } finally {
    operation.endedAt = journal.now();
  }
}

const onOne =
  (verb: string): Act =>
  (service, { work: { token, to } }) =>
    operate(service, { verb, token, actors: [to], selector: 'all' }, () => service.actor(to)[verb]());

function setOf(service: Service, id: string, selector: object) {
  const { coverage, web } = service;
  return coverage.watch('actors', web.app.actors(service.kindFor(id), coverage.given('selector', selector)));
}

function onMany(service: Service, { work, selector }: Step, verb: string, ...body: object[]) {
  const { token, to, ms } = work;
  const actors = peersOf(service, to);
  for (const id of actors) service.coverage.met(id, [selector]);
  const options = service.coverage.given('bulk', {
    name: `${verb.toLowerCase()}-${token}`,
    rate: ms > 50 ? 1 : undefined,
    signal: ms === 300 && verb !== 'resume' ? leaving(service, work) : undefined,
  });
  return operate(service, { verb, token, actors, selector }, () =>
    resultOf(setOf(service, to, SELECTORS[selector]!)[verb](...body, options)),
  );
}

function withShares(service: Service, work: Work): Work {
  for (const to of peersOf(service, work.to)) service.journal.add({ ...work, to });
  return work;
}

/** The operator leaves alone what a sender has been told about. */
async function letterFor(service: Service, id: string) {
  return (await lettersOf(service)).find(
    ({ spec }) => spec.receiver?.name === id && !spec.final && tokenOf(spec),
  );
}

async function redeliver(service: Service, id: string): Promise<void> {
  const { journal, web } = service;
  const letter = await letterFor(service, id);
  if (!letter) return;
  journal.find(tokenOf(letter.spec)!, id).redeliveredAt ??= journal.now();
  await web.app.redeliver(letter.metadata.name);
}

export const OPERATIONS: Record<string, Act> = {
  ...Object.fromEntries(
    ['retry', 'cancel', 'delete', 'forceDelete', 'erase'].flatMap((verb) => [
      [verb, onOne(verb)],
      [`bulk ${verb}`, ((service, step) => onMany(service, step, verb)) satisfies Act],
    ]),
  ),
  edit: (service, { work }) => edit(service, work),
  'edit a revision': async (service, { work }) =>
    edit(service, work, (await service.actor(work.to).edit({})).revision),
  async pause(service, { work }) {
    await service.actor(work.to).pause();
    await edit(service, { ...work, via: 'paused edit' });
    await service.site.clock.sleep(work.delayMs / 2);
    await service.actor(work.to).resume();
  },
  async label(service, { work: { to, ms } }) {
    if (ms >= 300) {
      const resource = resourceOf(service, service.kindFor(to));
      const object = await resource.get(to);
      return resource.replace({ ...object, metadata: { ...object.metadata, labels: { audit: 'yes' } } });
    }
    if (ms >= 50) return service.actor(to).apply({}, { labels: { audit: 'yes' } });
    return service.actor(to).patch({ metadata: { labels: { audit: null } } });
  },
  redeliver: (service, { work }) => redeliver(service, work.to),
  async discard(service, { work }) {
    const letter = await letterFor(service, work.to);
    if (!letter) return;
    service.journal.find(tokenOf(letter.spec)!, work.to).wasDiscarded = true;
    await resourceOf(service, 'deadletters').delete(letter.metadata.name);
  },
  async 'fix for a while'(service, { work }) {
    service.isFixed = true;
    await service.site.clock.sleep(work.delayMs);
    service.isFixed = service.isEnding;
  },
  async 'dry run'(service, { work, selector }) {
    const options = service.coverage.given('bulk', { dryRun: true });
    service.journal.add(asEdit(work)).answer = 'declined';
    await setOf(service, work.to, SELECTORS[selector]!).delete(options);
    await service.actor(work.to).edit(editOf(work), options);
  },
  'bulk send'(service, step) {
    const conduct = /^(throw|refuse)$/.test(step.work.conduct) ? step.work.conduct : 'succeed';
    return onMany(
      service,
      step,
      'send',
      eventOf(withShares(service, { ...asEdit(step.work), place: 'one step', conduct })),
    );
  },
  'bulk edit': (service, step) =>
    onMany(service, step, 'edit', editOf(withShares(service, asEdit(step.work)))),
  async 'bulk pause'(service, step) {
    await onMany(service, step, 'pause');
    await service.site.clock.sleep(step.work.delayMs / 2);
    await onMany(service, { ...step, selector: 'all' }, 'resume');
  },
};

/**
 * Resumes the actors, and follows the advice of `failures`. So work that is not listed stays undone. Other repairs could
 * hide bad advice, so only the first round of half the seeds uses them.
 */
export async function repair(service: Service, isFirst: boolean): Promise<void> {
  const { journal, site, web } = service;
  const noted = (error: any) => journal.note(`the repair fails: ${operating(error).code} ${error.message}`);
  for (const { id } of journal.lives.filter(({ endedAt }) => endedAt === undefined))
    await restart(service, id).catch(noted);
  const usesOthers = isFirst && journal.plan.seed % 4 >= 2;
  for (const failure of await web.app.failures()) {
    const { kind, cause, samples, message, command, needsReview } = failure;
    journal.note(`${command}: ${message}`);
    if (usesOthers && site.random.next() < 0.3) await redeliver(service, samples[0]?.id).catch(noted);
    if (usesOthers) for (const { id } of samples) await service.actor(id).retry().catch(noted);
    else await followAdvice(service, failure).catch(noted);
    // This must skip them.
    if (needsReview) await setOf(service, kind, { cause }).retry().catch(noted);
  }
}

async function restart(service: Service, id: string): Promise<void> {
  const actor = service.actor(id);
  const { causes, waits } = await actor.why();
  for (const { reason, message } of [...causes, ...waits])
    service.journal.note(`why ${id}: ${reason} ${message}`);
  if (waits.some(({ reason }: any) => reason === 'Paused')) await actor.resume();
  if (!causes.some(({ reason }: any) => reason === 'Cancelled')) return;
  // Only an edit continues a machine whose failure was cancelled.
  const { work } = (await actor.edit({})).context;
  await actor.edit({ state: 'idle', context: { work: null, answers: { [work.token]: 'cancelled' } } });
}
