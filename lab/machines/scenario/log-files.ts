// Turns the logs of a run into the files beside its report, their last lines, and the lines around its violation.
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { lastLines } from '../../engine/output-tail.ts';
import type { ContainerLog, ExcerptLine, RunResult } from '../../engine/result.ts';
import type { LogLine } from './kept-log.ts';
import { MAX_LOG_BYTES, type PodLog } from './pod-logs.ts';

const MAX_TAILS = 100;
const MAX_TAIL_LINES = 200;
const MAX_TAIL_LENGTH = 16_384;
const MAX_EXCERPT_LINES = 500;
const MAX_EXCERPT_LINE_LENGTH = 2_000;
/** The excerpt starts at most this long before its first moment, and ends at most this long after the violation. */
const MARGIN_MS = 5_000;
const MAX_NAME_LENGTH = 200;
/** Timers, such as that of the progress line, run between two writes. */
const LINES_PER_WRITE = 5_000;

type NearLine = ExcerptLine & { readonly index: number; readonly distance: number };

export interface LogOutput {
  /** Time 0 of the timeline, on the wall clock. */
  readonly zeroMs: number;
  readonly redact: (text: string) => string;
  /** The directory of the report. Without it, no file is written. */
  readonly directory?: string;
  /** Called with the number of lines that all files have so far. */
  readonly onWritten?: (lines: number) => void;
}

export async function presentLogs(
  podLogs: readonly PodLog[],
  result: RunResult,
  { zeroMs, redact, directory, onWritten }: LogOutput,
): Promise<Pick<RunResult, 'logs' | 'logExcerpt'>> {
  const moments = momentsOf(result);
  const counts = new Map<string, number>();
  const logs: ContainerLog[] = [];
  let nearest: NearLine[] = [];
  let written = 0;
  const onLines = (count: number): void => {
    written += count;
    onWritten?.(written);
  };
  for (const { identity, kept, error } of podLogs) {
    const lines = kept.lines().map(({ atMs, text }) => ({ atMs: Math.round(atMs - zeroMs), text }));
    const { droppedBytes } = kept;
    if (lines.length === 0 && !error && droppedBytes === 0) continue;
    const file = directory === undefined ? undefined : fileOf(identity, counts);
    if (file) {
      await mkdir(join(directory!, 'logs'), { recursive: true });
      await writeFile(join(directory!, file), fileParts(lines, droppedBytes, error, redact, onLines));
    }
    const tail = lines.slice(-MAX_TAIL_LINES).map(({ text }) => text);
    const text = lastLines(tail.join('\n'), MAX_TAIL_LENGTH);
    logs.push({ ...identity, text, error, file, ...(droppedBytes > 0 && { droppedBytes }) });
    nearest = [...nearest, ...linesNear(lines, moments).map((line) => ({ ...identity, ...line }))]
      .sort((left, right) => left.distance - right.distance)
      .slice(0, MAX_EXCERPT_LINES);
  }
  const isRelated = ({ pod }: ContainerLog): number =>
    result.violation?.related.includes(`Pod ${pod}`) ? 1 : 0;
  const shown = logs.sort((left, right) => isRelated(left) - isRelated(right)).slice(-MAX_TAILS);
  return { logs: shown.sort(byContainer), logExcerpt: result.violation && excerptOf(nearest, redact) };
}

function byContainer(a: ContainerLog, b: ContainerLog): number {
  return (
    a.pod.localeCompare(b.pod) || a.container.localeCompare(b.container) || a.restartCount - b.restartCount
  );
}

/** A pod that is created again under its name gets a number. */
function fileOf({ pod, container, restartCount }: PodLog['identity'], counts: Map<string, number>): string {
  const name = `${pod}_${container}_${restartCount}`.replace(/[^\w.-]/g, '_').slice(-MAX_NAME_LENGTH);
  const count = (counts.get(name) ?? 0) + 1;
  counts.set(name, count);
  return `logs/${name}${count > 1 ? `.${count}` : ''}.log`;
}

function* fileParts(
  lines: readonly LogLine[],
  droppedBytes: number,
  error: string | undefined,
  redact: LogOutput['redact'],
  onLines: (count: number) => void,
): Generator<string> {
  if (droppedBytes > 0) yield `(${droppedBytes} earlier bytes are left out: a run keeps ${MAX_LOG_BYTES})\n`;
  for (let start = 0; start < lines.length; start += LINES_PER_WRITE) {
    const part = lines.slice(start, start + LINES_PER_WRITE);
    yield part
      .map(({ atMs, text }) => `${(atMs / 1_000).toFixed(3).padStart(9)}s ${redact(text)}\n`)
      .join('');
    onLines(part.length);
  }
  if (error) yield `(later lines may be missing: ${redact(error)})\n`;
}

/** A final check finds the damage long after it was done, so the last fault before it counts too. Sorted. */
function momentsOf({ violation, steps }: RunResult): number[] {
  if (!violation) return [];
  const { sinceMs, atMs } = violation;
  const starts = steps.flatMap(({ isFault, spans }) => (isFault ? spans.map(({ startMs }) => startMs) : []));
  const earlier = starts.filter((startMs) => startMs <= atMs).sort((left, right) => left - right);
  return [...earlier.slice(-1), sinceMs, atMs].sort((left, right) => left - right);
}

/** The distance is in lines, so that a busy log does not crowd out a quiet one. */
function linesNear(lines: readonly LogLine[], moments: readonly number[]) {
  const positions = moments.map((ms) => lines.findLastIndex(({ atMs }) => atMs <= ms) + 0.5);
  return lines.flatMap((line, index) => {
    if (!(line.atMs >= moments[0]! - MARGIN_MS && line.atMs <= moments.at(-1)! + MARGIN_MS)) return [];
    const distance = Math.min(...positions.map((position) => Math.abs(index - position)));
    return distance < MAX_EXCERPT_LINES ? { ...line, index, distance } : [];
  });
}

function excerptOf(lines: readonly NearLine[], redact: LogOutput['redact']): ExcerptLine[] {
  return lines
    .toSorted((left, right) => left.atMs - right.atMs || left.index - right.index)
    .map(({ atMs, pod, container, restartCount, text }) => {
      const whole = redact(text);
      const cut =
        whole.length > MAX_EXCERPT_LINE_LENGTH ? `${whole.slice(0, MAX_EXCERPT_LINE_LENGTH)}…` : whole;
      return { atMs, pod, container, restartCount, text: cut };
    });
}
