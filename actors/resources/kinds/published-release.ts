// Describes a release of a user's kind for the replicas of other releases. Pure.

import { sha256 } from '../../../messaging/system/digest.ts';
import { latestOutline, startedReleases } from '../../../migrations/records/published-releases.ts';
import {
  type CheckedRelease,
  latestFirst,
  type PublishedFields,
  type Releases,
  type StartedRelease,
} from '../../../schemas/custom/releases.ts';
import { sameJson } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type Charts,
  type DurableDefinition,
  firstDifference,
  handlersOf,
  invokesOf,
  MAX_PATH_BYTES,
  namesOf,
  nodesOf,
  OPEN,
  outlineOf,
  REPLY,
  STREAMS,
  scheduleEvents,
  transitionTypes,
  WRITES,
} from '../../machines/index.ts';
import { newestVersion } from '../../runtime/index.ts';
import type { DurableKind } from '../definition/definition.ts';
import type { Options } from './user-options.ts';

const MAX_RELEASES = 4;
const MAX_SOURCES = 16;
const MAX_ALIKE = 256;
const MAX_FORMER_METHODS = 256;
/** For all releases together. An object's annotations may have 256 KiB. */
const MAX_OUTLINE_BYTES = 128 * 1024;

type Announced = DurableKind['announced'];

export function announcedRelease(
  { replies, subscribes, upgrades }: Options,
  crd: KubeObject,
  charts: Charts,
  digest: () => string,
): Announced {
  let announced: ReturnType<Announced> | undefined;
  return () => {
    if (announced) return announced;
    const queries = Object.fromEntries(Object.keys(replies ?? {}).map((type) => [type, REPLY]));
    const handlers = handlersOf(charts, { ...queries, [WRITES]: crd.spec, [STREAMS]: subscribes });
    const identity = [digest(), handlers, ...namesOf({ upgrades })];
    announced = { id: sha256(JSON.stringify(identity)).slice(0, 12), handlers };
    return announced;
  };
}

/**
 * The annotation after this release has started. It is unchanged if the release was also the last one to start, and
 * `isRunning`. Otherwise it changes, so that a release whose check has found no replica is checked again.
 */
export function publishedRelease(
  definition: DurableDefinition,
  { checked: last, started, rollback }: Releases,
  nowMs: number,
  isRunning = true,
): CheckedRelease {
  const { id, handlers } = definition.announced();
  const [digest, version] = [definition.release(), newestVersion(definition)];
  const upgrades = namesOf(definition);
  const former = startedReleases({ checked: last, started }).map((one) => withoutReplaced(one, upgrades));
  const [latest] = latestFirst({ started: former });
  const { charts } = definition.stepper;
  const outline = charts.all.map((chart) => outlineOf(charts, chart));
  const schedules = scheduleEvents(definition);
  const derived = derivedAlike(definition, last?.version === version ? last : undefined);
  const fields = publishedFields(definition, last);
  const activeAt = isRunning ? (latest?.activeAt ?? 0) : Math.max(nowMs, (latest?.activeAt ?? 0) + 1);
  if (latest?.id === id)
    return {
      ...last!,
      fields,
      derived,
      shortKeys: true,
      releases: withinLimit(
        former.map((one) => (one === latest ? { ...one, activeAt, outline, schedules } : one)),
      ),
    };
  const replaced = { activeAt: nowMs, outline: latestOutline({ checked: last, started }) };
  const serial = Math.max(latest?.serial ?? 0, rollback?.serial ?? 0) + 1;
  const own = { id, digest, version, upgrades, handlers, serial, activeAt: nowMs, outline, schedules };
  const all = former.map((one) => (one.id === id ? own : one === latest ? { ...one, ...replaced } : one));
  if (!all.includes(own)) all.push(own);
  const kept = latestFirst({ started: all }).slice(0, MAX_RELEASES);
  const dropped = definition.handlers ? all.filter((one) => !kept.includes(one)) : [];
  const formerMethods = [...new Set([...(last?.formerMethods ?? []), ...dropped.map(methodsDigest)])];
  return {
    digest,
    previous: last?.digest === digest ? last.previous : last?.digest,
    version,
    states: nodesOf(definition.machine.root).flatMap(({ path, type }) =>
      type === 'history' ? [] : path.join('.'),
    ),
    derived,
    shortKeys: true,
    fields,
    invokes: invokesOf(definition.stepper.charts.root),
    releases: withinLimit(all.filter((one) => kept.includes(one))),
    ...(formerMethods.length > 0 && { formerMethods: formerMethods.slice(-MAX_FORMER_METHODS) }),
  };
}

/** After a rollback, `names` can have other entries in the place of those that were undone. */
function withoutReplaced(release: StartedRelease, names: readonly string[]): StartedRelease {
  const { upgrades } = release;
  return upgrades ? { ...release, upgrades: upgrades.slice(0, firstDifference(upgrades, names)) } : release;
}

/** Identifies the names of a release's mutations and handlers. */
export function methodsDigest({ handlers }: Pick<StartedRelease, 'handlers'>): string {
  return sha256(JSON.stringify(transitionTypes(handlers).sort())).slice(0, 12);
}

/** Compares a release with the one that started last. A `returning` one has started before that. */
export function standingOf(
  definition: DurableDefinition,
  { fields }: CheckedRelease,
): 'unchanged' | 'returning' | 'new' {
  if (fields?.sources?.at(-1) === definition.source()) return 'unchanged';
  if (fields?.sources) return fields.sources.includes(definition.source()) ? 'returning' : 'new';
  // COMPAT(0.12.0): it publishes no source digest, and has no schemas.
  const { types } = definition.fields();
  return sameJson(fields?.types ?? types, types) && !definition.dataSchema ? 'unchanged' : 'new';
}

function publishedFields(definition: DurableDefinition, last?: CheckedRelease): PublishedFields {
  const { types, nested } = definition.fields();
  const source = definition.source();
  const standing = last ? standingOf(definition, last) : 'new';
  const own = Object.fromEntries(Object.entries(types).filter(([, type]) => type !== OPEN));
  const all = { ...(last?.version === newestVersion(definition) && last.fields?.lastTypes), ...own };
  return {
    types,
    lastTypes: Buffer.byteLength(JSON.stringify(all)) > 2 * MAX_PATH_BYTES ? own : all,
    firstNested: last?.fields?.firstNested ?? nested.map(({ path }) => path),
    sources: [...(last?.fields?.sources ?? []).filter((one) => one !== source), source].slice(-MAX_SOURCES),
    isChecked:
      !definition.dataSchema &&
      (standing === 'new' || (standing === 'unchanged' && !!last?.fields?.isChecked)),
  };
}

function derivedAlike(
  { dataUse, release }: DurableDefinition,
  last?: CheckedRelease,
): CheckedRelease['derived'] {
  const digest = dataUse.derivedDigest();
  const former = last?.derived.digest === digest ? last.derived.releases : [];
  return { digest, releases: [...new Set(former).add(release())].slice(-MAX_ALIKE) };
}

/** Drops the outlines for which there is no room, the oldest first. */
function withinLimit(started: readonly StartedRelease[]): StartedRelease[] {
  let bytes = 0;
  const fitting = latestFirst({ started }).filter(({ outline = [] }) => {
    bytes += Buffer.byteLength(JSON.stringify(outline));
    return bytes <= MAX_OUTLINE_BYTES;
  });
  return started.map((one) => (fitting.includes(one) ? one : { ...one, outline: undefined }));
}
