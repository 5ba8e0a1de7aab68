// Follows the command that `failures` advises, with the requests that the CLI makes for it, and notes in the journal
// where it does not do what it says.

import { resultOf } from '../bulk-result.ts';
import type { Service } from './service.ts';

const RETRY = /^troupe actor retry (\w+) --cause (\w+)$/;
const LIST = /^troupe (?:actor redeliver|get deadletters) --field-selector (\S+)(?: -o yaml)?$/;
const WHY = /^troupe why \w+\/(\w+)$/;

export async function followAdvice(service: Service, failure: any): Promise<void> {
  const problem = await problemOf(service, failure);
  if (problem) service.journal.badAdvice.push(`${failure.command} ${problem}: ${failure.message}`);
}

async function problemOf(service: Service, failure: any): Promise<string | undefined> {
  const { command, needsReview, sort } = failure;
  const [, plural, cause] = RETRY.exec(command) ?? [];
  const [, fieldSelector] = LIST.exec(command) ?? [];
  const [, id] = WHY.exec(command) ?? [];
  if (plural && !needsReview) return retry(service, failure, plural, cause!);
  if (fieldSelector && needsReview) return list(service, failure, fieldSelector);
  if (!id || sort !== 'overdue') return 'does not suit this failure';
  const { causes } = await service.actor(id).why();
  return causes.length === 0 && (await remainderOf(service, failure)) ? 'names no cause' : undefined;
}

/** Work that is running stays listed until it ends, so the auditor checks that at the end. */
async function retry(service: Service, failure: any, plural: string, cause: string) {
  const { web, coverage, journal } = service;
  // Times have whole seconds, so only an older failure differs from one that the retry causes.
  const isOlder = Date.parse(failure.firstSeen) <= journal.now() - 1_000;
  const counts = await resultOf(
    web.app.actors(service.kindFor(plural), coverage.given('selector', { cause })).retry(),
  );
  journal.note(`the retry has ended ${JSON.stringify(counts)}`);
  const mustBeGone = counts.actors + counts.messages === 0 || ['deadLetter', 'failed'].includes(failure.sort);
  if (!isOlder || !mustBeGone || counts.failed > 0) return undefined;
  return (await remainderOf(service, failure)) && `reports ${JSON.stringify(counts)}, and leaves the failure`;
}

async function list(service: Service, failure: any, fieldSelector: string) {
  const { items } = await service.web.app.resource('deadletters').list({ fieldSelector });
  const isForeign = ({ spec }: any) => spec.receiver?.kind !== failure.kind;
  if (failure.command.includes('redeliver') && failure.actors > 0 && items.some(isForeign))
    return 'selects another kind';
  const isShown = ({ id }: any) => items.some(({ spec }: any) => spec.receiver?.name === id);
  if (items.length >= failure.messages && failure.samples.every(isShown)) return undefined;
  // Work that continues withdraws its entry.
  const { messages, lastSeen } = (await remainderOf(service, failure)) ?? {};
  return messages === failure.messages && lastSeen === failure.lastSeen ? 'omits a dead letter' : undefined;
}

/** The current entry of the same cause, if it still has its oldest failure. */
async function remainderOf({ web }: Service, { kind, cause, firstSeen }: any) {
  const failures: any[] = await web.app.failures();
  return failures.find((one) => one.kind === kind && one.cause === cause && one.firstSeen === firstSeen);
}
