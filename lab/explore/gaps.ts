// What an exploration could not test. A gap either fails it as `untested`, or is a warning.
import { messageOf } from '../../actors/machines/index.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import { lineOfError } from '../../messaging/system/source-lines.ts';
import type { Thrown } from './knowledge.ts';
import { type ExploredApp, hasInvariant } from './options.ts';
import type { Reported, ReportParts } from './report.ts';
import { REAL_WAIT, type Run } from './run.ts';
import { addPlaceholders } from './samples-file.ts';
import { isMistake } from './scope.ts';

/** In fewer runs, work that refuses some inputs may have got only those. */
const MIN_THROWING_RUNS = 5;

export interface Totals {
  runs: number;
  events: number;
  /** The runs that came to rest, or had a finding. */
  rested: number;
}

export function untested(reasons: readonly string[], cause?: unknown): Reported[] {
  if (reasons.length === 0) return [];
  const source = lineOfError(cause);
  return [
    {
      cause,
      failure: { check: 'untested', message: reasons.join('\n'), story: [], ...(source && { source }) },
    },
  ];
}

/** Findings end runs early, so beside them only missing samples count. */
export function gapsOf(run: Run, totals: Totals, hasFindings: boolean): Reported[] {
  const { knowledge, app } = run;
  const { runs, rested, events } = totals;
  if (hasFindings) return untested(missingSamples(run).map(({ text }) => text));
  for (const [kind, fields] of knowledge.inputs) {
    if (fields.length === 0 || knowledge.needsSample.has(kind)) continue;
    if (events === 0) knowledge.noteReads(kind, fields);
    else if (!knowledge.reached.has(kind))
      knowledge.warn(`input ${kind}`, `No ${kind} was created, because it reads its input. Give it specs.`);
  }
  if (rested < runs)
    knowledge.warn(
      'rest',
      `${runs - rested} of ${runs} runs ended before their timers and work had finished. They skip atRest. ` +
        'Use fewer ids or a lower depth, give polls a timer, or check the rule in whenIdle.',
    );
  const broken = [...knowledge.errors].flatMap(([name, thrown]) => {
    if (!thrown) return [];
    const text = `${name} threw each time that it ran: ${messageOf(thrown.cause)}`;
    if (!mayBeIntended(thrown, app))
      return untested(
        [text, 'Its success was never tested. Let a fake fail only when sometimes() is true.'],
        thrown.cause,
      );
    if (thrown.sort === 'promise' || thrown.sort === 'effect') knowledge.warn(`error ${name}`, text);
    return [];
  });
  for (const name of app.safeToRepeat ?? [])
    if (![...knowledge.work.keys()].some((one) => one === name || one.endsWith(`.${name}`)))
      knowledge.warn(`safe ${name}`, `safeToRepeat names ${name}, which never ran.`);
  return [
    ...untested([...missingSamples(run).map(({ text }) => text), ...unchecked(run, totals)]),
    ...broken,
  ];
}

// COMPAT(0.5.0): a test can check with an invariant what happens when a fake always refuses.
function mayBeIntended({ cause, runs }: Thrown, app: ExploredApp): boolean {
  if (isMistake(cause) || 'syscall' in Object(cause)) return false;
  return runs < MIN_THROWING_RUNS || hasInvariant(app);
}

export interface MissingSample {
  /** `Kind.type`, or `Kind` for an input. */
  readonly name: string;
  readonly definition: ActorDefinition;
  readonly text: string;
}

/** Says which values came from types and why others did not, and adds the missing samples to the file. */
export async function withSampleAdvice(parts: ReportParts, file: string | undefined): Promise<ReportParts> {
  const { knowledge } = parts.run;
  const { sources, reads } = knowledge;
  if (sources.drawn.size > 0)
    knowledge.warn(
      'types',
      `Values for ${[...sources.drawn].sort().join(', ')} came from TypeScript types. ` +
        'If clients send only some of them, give samples.',
    );
  const missing = missingSamples(parts.run);
  if (missing.length === 0) return parts;
  const advice = missing.flatMap(({ definition, name }) => {
    const type = sources.typeOf(definition, name);
    return typeof type === 'string' ? `${name} has no usable TypeScript type: ${type}.` : [];
  });
  const fields = missing.map(
    ({ definition, name }) => [name, definition.handlers ? ['input'] : (reads.get(name) ?? [])] as const,
  );
  if (file) advice.push(await addPlaceholders(file, new Map(fields)));
  const gap = parts.reported.find(({ failure }) => failure.check === 'untested' && !failure.replay);
  const advised = gap && {
    ...gap,
    failure: { ...gap.failure, message: [gap.failure.message, ...advice].join('\n') },
  };
  return { ...parts, reported: parts.reported.map((one) => (one === gap ? advised! : one)) };
}

export function missingSamples({ knowledge, app }: Run): MissingSample[] {
  return [...knowledge.needsSample].flatMap(([name, why]) => {
    const [, kind = name, type] = /^(.*?)\.(.*)$/.exec(name) ?? [];
    if (knowledge.internal.has(name) && !app.events?.[kind]) return [];
    const sample = type ? `events: { ${kind}: [{ type: '${type}', … }, …] }` : `specs: { ${kind}: [{ … }] }`;
    const definition = [...app.kinds, ...(app.from ?? [])].find((one) => one.kind.kind === kind)!;
    return { name, definition, text: `${name} ${why}, so it needs a sample: ${sample}` };
  });
}

function unchecked({ knowledge, app }: Run, { events, rested }: Totals): string[] {
  return [
    ...[...knowledge.invalid].flatMap(([name, why]) =>
      why ? `Each ${name} was invalid, so it needs a valid sample: ${why}` : [],
    ),
    ...[...knowledge.work].flatMap(([name, hasEnded]) =>
      hasEnded ? [] : `${name} never ended. ${REAL_WAIT}`,
    ),
    ...(events === 0 ? ['No actor accepted an event, so nothing was tested.'] : []),
    ...(app.whenIdle && !knowledge.wasIdle ? ['No run was idle, so whenIdle was never checked.'] : []),
    ...(rested === 0 && app.atRest ? ['No run came to rest, so atRest was never checked.'] : []),
  ];
}
