// One audit run. The steps start at their times, without waiting for each other. Then the bugs are fixed, the faults
// stop, the operator retries, and the auditor judges.
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { usePageTime } from '../recovery/page-time.ts';
import { audit } from './auditor.ts';
import { CALLERS, operating, recordAnswer } from './callers.ts';
import { keepCopying } from './copier.ts';
import { Coverage } from './coverage.ts';
import { Journal } from './journal.ts';
import { memorySite } from './memory-site.ts';
import { lettersOf, OPERATIONS, repair } from './operator.ts';
import type { Plan, Step, Work } from './plan.ts';
import { STREAM } from './program.ts';
import { READS } from './reads.ts';
import { Service, type Site } from './service.ts';

export interface Result {
  readonly violations: ReturnType<typeof audit>;
  readonly journal: Journal;
}

/**
 * A run fails when no token was applied during this much rest. Work that hangs is listed only after five minutes, and
 * each call of a cycle through an app's handles waits for its timeout.
 */
const QUIET_MS = 8 * 60_000;
const MAX_REST_MS = 75 * 60_000;

export async function runInMemory(plan: Plan, coverage = new Coverage()): Promise<Result> {
  const clock = new ManualClock();
  const journal = new Journal(plan, () => clock.now());
  const site = memorySite(clock, journal);
  using _ = usePageTime(clock, site.random.fork('pages'));
  return await clock.until(run(site, journal, coverage), 4 * 3_600_000).catch((error) => ({
    violations: [{ rule: 'the run ends', detail: error.stack }],
    journal,
  }));
}

export async function run(site: Site, journal: Journal, coverage: Coverage): Promise<Result> {
  const { clock, tool } = site;
  const { plan } = journal;
  const service = new Service(site, journal, coverage);
  const errors: Result['violations'] = [];
  const unexpected = (error: any) =>
    errors.push({
      rule: 'a correct program gets no internal error',
      detail: `${error.code} ${error.stack ?? error.message}`,
    });
  // Each copy that is planned waits on it.
  const ended = sharedAbortController();
  await jetStreamOf(tool.store).createStream(STREAM, ['work.>']);
  await service.start();
  watchBucket(site, journal, ended.signal).catch(unexpected);
  if (plan.options.includes('copies')) keepCopying(site, journal, ended.signal).catch(unexpected);
  for (const id of plan.actors) coverage.met(id, plan.options);

  const startedAt = clock.monotonic();
  const faults: Promise<unknown>[] = [];
  for (const step of plan.steps) {
    await clock.sleep(Math.max(0, startedAt + step.atMs - clock.monotonic()));
    const fault = service.faults[step.name] ?? site.faults[step.name];
    journal.note(fault ? step.name : describe(step));
    for (const id of fault ? plan.actors : [step.work.to]) coverage.met(id, [step.name]);
    if (fault) faults.push(disturb(journal, fault).catch(unexpected));
    // The run must not end before a late repeat.
    else if (step.name.startsWith('late request')) faults.push(take(service, step).catch(unexpected));
    else take(service, step).catch(unexpected);
  }
  await Promise.all(faults);
  await clock.sleep(site.restMs);
  await disturb(journal, () => service.fix());
  const violations = await settle(service);
  ended.abort();
  coverage.endRun();
  return { violations: [...errors, ...violations], journal };
}

/** Repairs until the auditor is content and the actors rest, or until nothing changes any more. */
async function settle(service: Service): Promise<Result['violations']> {
  const { site, journal, web } = service;
  const latest = () => journal.lives.map(({ versions }) => versions.at(-1)!);
  const progress = () => JSON.stringify(latest().map(({ applied, answers }) => [applied, answers]));
  for (let round = 1, quiet = 0; ; round += 1) {
    const before = progress();
    await repair(service, round === 1);
    await site.clock.sleep(site.restMs / (round === 1 ? 5 : 1));
    for (const projection of service.replicas[0]!.projections) await projection.caughtUp();
    journal.rest.letters = await lettersOf(service);
    journal.rest.failures = await web.app.failures();
    const violations = audit(journal);
    for (const { id, versions, endedAt } of journal.lives)
      if (endedAt === undefined && versions.at(-1)!.phase !== 'idle')
        violations.push({ rule: 'every actor comes to rest', detail: id });
    quiet = progress() === before ? quiet + 1 : 0;
    const isOver = quiet * site.restMs >= QUIET_MS || round * site.restMs >= MAX_REST_MS;
    if (violations.length === 0 || isOver) return violations;
  }
}

async function watchBucket({ tool }: Site, journal: Journal, signal: AbortSignal): Promise<void> {
  const bucket = await tool.store.bucket('troupe_dev', { create: false });
  for await (const event of bucket.watch({ fromRevision: 1, signal })) {
    if (event.type !== 'entry' || event.entry.origin) continue;
    const { key, revision, createdAt, operation, value } = event.entry;
    journal.stored(key, revision, createdAt, operation === 'put' ? Buffer.from(value).toString() : undefined);
  }
}

async function disturb(journal: Journal, fault: () => Promise<unknown> | undefined): Promise<void> {
  const disturbance = { from: journal.now(), to: Infinity };
  journal.disturbances.push(disturbance);
  await fault();
  disturbance.to = journal.now();
}

async function take(service: Service, step: Step): Promise<unknown> {
  const { journal } = service;
  const { name, work } = step;
  const noted = (error: any) =>
    journal.note(`${name} ${work.token} fails: ${operating(error).code} ${error.message}`);
  if (name in OPERATIONS) return OPERATIONS[name]!(service, step).catch(noted);
  if (name in CALLERS) {
    const piece = journal.add(work);
    return recordAnswer(service, piece, CALLERS[name]!(service, work, piece));
  }
  const startedAt = journal.now();
  const tokens = await READS[name]!(service, work).catch((error) =>
    error.code === 'NOT_FOUND' ? [] : noted(error),
  );
  if (tokens) journal.reads.push({ name, id: work.to, startedAt, endedAt: journal.now(), tokens });
}

function describe({ name, work, selector }: Step): string {
  if (!(name in CALLERS))
    return `${work.token}: ${name} ${work.to} ${name.startsWith('bulk') ? `${selector}, ${work.conduct}` : ''}`;
  return linesOf(work).join(`\n${' '.repeat(10)}`);
}

/** The work as an indented program. */
function linesOf({
  token,
  via,
  to,
  place,
  conduct,
  ms,
  delayMs,
  extra,
  variant,
  next,
  body = [],
}: Work): string[] {
  const indented = (lines: string[]) => lines.map((line) => `| ${line}`);
  const traits = [place, conduct, `${ms} ms`, `delay ${delayMs}`, extra, variant].filter(Boolean);
  const statements = body.flatMap(({ token, form, calls, failsOn }) => [
    `${token}: ${form}${failsOn ? `, which fails on attempt ${failsOn.join(' and ')}` : ''}`,
    ...indented(calls.flatMap(linesOf)),
  ]);
  return [`${token}: ${via} ${to} (${traits.join(', ')})`, ...indented(next ? linesOf(next) : statements)];
}
