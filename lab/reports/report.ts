// The report of a scenario over one or more seeds. It is what `-o json` prints.
import { timeLabel } from '../../dashboard/timeline/axis.ts';
import type { ContainerLog, Divergence, RunResult, Seed, Violation } from '../engine/result.ts';
import type { FaultTotal } from '../engine/summary.ts';
import type { Judgement } from './verdict.ts';

export interface SeedReport {
  readonly seed: Seed;
  readonly traceHash?: string;
  readonly violation?: Violation;
  readonly divergence?: Divergence;
}

/** Seeds that violate the same invariant for the same subject. */
export interface FailureReport {
  readonly seeds: readonly Seed[];
  readonly example: RunResult;
  /** The number of faults that shrinking removed from the example. Absent if it was not shrunk. */
  readonly removedFaults?: number;
  /** How to run the example again. */
  readonly repeat?: string;
}

export interface Report extends Judgement {
  readonly apiVersion: 'lab.troupe.dev/v1';
  readonly kind: 'Report';
  readonly scenario: string;
  /** The headline, if it is not the name of the scenario. */
  readonly title?: string;
  readonly world: 'simulation' | 'machines';
  /** The message of each finding. */
  readonly findings: readonly string[];
  readonly elapsedMs: number;
  readonly seeds: readonly SeedReport[];
  readonly faults: readonly FaultTotal[];
  readonly failures: readonly FailureReport[];
  /** The first seed that violated no invariant. */
  readonly passingExample?: RunResult;
  readonly warnings: readonly string[];
}

const MAX_LISTED = 8;
const MAX_HITS_WIDTH = 64;
const SHOWN_LOGS = 3;
const SHOWN_LOG_LINES = 5;

export const hasFailed = ({ violation, divergence }: SeedReport): boolean => !!(violation || divergence);

export const pluralize = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

export function logTitle({ pod, container, restartCount }: ContainerLog): string {
  return `Pod ${pod}, container ${container}${restartCount > 0 ? `, restart ${restartCount}` : ''}`;
}

/** The logs of the pods that the violation involves. */
export function relatedLogs({ logs = [], violation }: RunResult): ContainerLog[] {
  return logs.filter(({ pod, text }) => text && violation?.related.includes(`Pod ${pod}`));
}

export function shortList(items: readonly Seed[], limit = MAX_LISTED): string {
  const more = items.length - limit;
  return items.slice(0, limit).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

/** Formats a fault's most frequent targets. */
export function hitsText({ hitCounts }: Pick<FaultTotal, 'hitCounts'>): string {
  const sorted = Object.entries(hitCounts).sort(([, left], [, right]) => right - left);
  const items = sorted.map(([what, count]) => `${what.replace(/^default\//, '')} (${count})`);
  const limit = [3, 2].find((count) => items.slice(0, count).join().length <= MAX_HITS_WIDTH) ?? 1;
  return items.slice(0, limit).join(', ') + (items.length > limit ? ', …' : '');
}

export function exampleTitle({ example, removedFaults }: FailureReport): string {
  if (removedFaults === undefined) return `Seed ${example.seed}`;
  const remaining = example.steps.filter(({ isFault, hits }) => isFault && hits > 0).length;
  return `Seed ${example.seed}, shrunk to ${pluralize(remaining, 'fault')} (${removedFaults} removed)`;
}

/** One line for each client that had errors. */
export function clientLines({ seed, services = [] }: RunResult): string[] {
  return services
    .filter(({ failedRequests }) => failedRequests > 0)
    .map(({ service, requests, failedRequests, errorPercent, unavailableMs }) => {
      const gap = unavailableMs > 0 ? `, no endpoint for ${timeLabel(unavailableMs)}` : '';
      const failed = `${failedRequests} of ${requests} requests failed (${errorPercent}%)`;
      return `Service ${service} in seed ${seed}: ${failed}${gap}`;
    });
}

function logLines(run: RunResult): string[] {
  return relatedLogs(run)
    .slice(-SHOWN_LOGS)
    .flatMap((log) => [
      `Log of ${logTitle(log)}:`,
      ...log.text
        .split('\n')
        .slice(-SHOWN_LOG_LINES)
        .map((line) => `  ${line}`),
    ]);
}

export function failureLines(failure: FailureReport): string[] {
  const { seeds, example, repeat } = failure;
  return [
    ...(seeds.length > 1 ? [`${seeds.length} seeds: ${shortList(seeds)}`] : []),
    `${exampleTitle(failure)}:`,
    ...example.explanation.map((line) => `  ${line}`),
    ...clientLines(example),
    ...logLines(example),
    ...(repeat ? [`To repeat it: ${repeat}`] : []),
  ];
}
