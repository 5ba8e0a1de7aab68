// What an exploration could not test.
import { messageOf } from '../../actors/machines/index.ts';
import type { DurableKind } from '../../actors/resources/index.ts';
import { lineOfError } from '../../messaging/system/source-lines.ts';
import type { Thrown } from './knowledge.ts';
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
  readonly usedKinds: Set<string>;
}

/** The kinds that had an actor in this run, or answered a client. */
export function usedKinds({ actors, clients }: Run): string[] {
  const answered = clients.calls.filter(({ outcome }) => outcome === 'accepted');
  return [...actors.live.values(), ...actors.deleted, ...answered].map(({ kind }) => kind);
}

export function untested(reasons: readonly string[], name?: string, cause?: unknown): Reported[] {
  if (reasons.length === 0) return [];
  const source = lineOfError(cause);
  return [
    {
      cause,
      failure: {
        check: 'untested',
        ...(name && { name }),
        message: reasons.join('\n'),
        story: [],
        ...(source && { source }),
      },
    },
  ];
}

/** Findings end runs early, so beside them only missing samples count. */
export function gapsOf(run: Run, totals: Totals, hasFindings: boolean): Reported[] {
  const { knowledge, app } = run;
  const { runs, rested, events } = totals;
  if (hasFindings) return untested(missingSamples(run).map(({ text }) => text));
  for (const [kind, fields] of knowledge.inputs) {
    if (events === 0 && fields.length > 0 && !knowledge.needsSample.has(kind))
      knowledge.noteReads(kind, fields);
  }
  const restless =
    `${runs - rested} of ${runs} runs ended before their timers and work had finished. They skip atRest. ` +
    'Use fewer ids or a lower depth, give polls a timer, or check the rule in whenIdle.';
  const mostlySkipsAtRest = app.atRest !== undefined && 2 * rested < runs;
  if (rested < runs && !mostlySkipsAtRest) knowledge.warn('rest', restless);
  const broken = [...knowledge.errors].flatMap(([name, thrown]) => {
    if (!thrown) return [];
    const text = `${name} threw each time that it ran: ${messageOf(thrown.cause)}`;
    if (!mayBeChance(thrown))
      return untested(
        [text, 'Its success was never tested. Let a fake fail only when sometimes() is true.'],
        `always-throws:${name}`,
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
    ...untested(mostlySkipsAtRest ? [restless] : [], 'unfinished-runs'),
    ...(events > 0 ? unusedKinds(run, totals) : []),
    ...[...knowledge.eventFunctions].flatMap(([name, hasReturned]) => {
      const text = `The function events.${name} never returned an event. Add its return, or correct its condition.`;
      return untested(hasReturned ? [] : [text], `no-event:${name}`);
    }),
  ];
}

/** An empty list of events or IDs says that clients leave a kind alone, so it counts only if an invariant reads it. */
function unusedKinds({ knowledge, app }: Run, totals: Totals): Reported[] {
  return app.kinds.flatMap(({ kind: { kind } }) => {
    const isLeftAlone = [app.events, app.ids].some((lists) => lists?.[kind]?.length === 0);
    if (totals.usedKinds.has(kind) || (isLeftAlone && !knowledge.inspected.has(kind))) return [];
    if (knowledge.needsSample.has(kind)) return [];
    const text = knowledge.inputs.get(kind)?.length
      ? `No ${kind} was created, because it reads its input. Give it specs.`
      : `No ${kind} was created. Give it events that it accepts, or list those that make other actors create it.`;
    return untested([text], `no-actor:${kind}`);
  });
}

function mayBeChance({ cause, runs }: Thrown): boolean {
  if (isMistake(cause) || 'syscall' in Object(cause)) return false;
  return runs < MIN_THROWING_RUNS;
}

export interface MissingSample {
  /** `Kind.type`, or `Kind` for an input. */
  readonly name: string;
  readonly definition: DurableKind;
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

function unchecked({ knowledge, app }: Run, { events }: Totals): string[] {
  return [
    ...[...knowledge.invalid].flatMap(([name, why]) =>
      why ? `Each ${name} was invalid, so it needs a valid sample: ${why}` : [],
    ),
    ...[...knowledge.work].flatMap(([name, hasEnded]) =>
      hasEnded ? [] : `${name} never ended. ${REAL_WAIT}`,
    ),
    ...(events === 0
      ? ['No actor accepted an event, so nothing was tested. Check the events and the ids.']
      : []),
    ...(app.whenIdle && !knowledge.wasIdle
      ? ['No run was idle, so whenIdle was never checked. Let the work end, or check the rule in always.']
      : []),
  ];
}
