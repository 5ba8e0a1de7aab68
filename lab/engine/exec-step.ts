// Runs an `exec` step. The step is a check, so it also fails if its command could not run to its end.
import type { Random } from '../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { ExecStep } from '../scenarios/scenario.ts';
import type { Problem } from './check.ts';
import type { StepOutcome } from './no-effect.ts';
import { lastLines } from './output-tail.ts';
import type { StepResult, Violation } from './result.ts';
import { candidateTargets, countAmong } from './targets.ts';
import type { StepWorld } from './world.ts';

const MAX_QUOTED_LENGTH = 1_000;

interface ExecContext {
  readonly world: StepWorld;
  readonly random: Random;
  readonly signal: AbortSignal;
}

interface Output {
  readonly stdout?: string;
  readonly stderr?: string;
  readonly truncated?: boolean;
}

/** Resolves to the problem of the first pod in which the command failed. */
export async function runExec(
  step: ExecStep,
  outcome: StepOutcome,
  context: ExecContext,
): Promise<Problem | undefined> {
  const candidates = candidateTargets(step, context.world, context.random);
  const count = countAmong(step.count, candidates.length);
  const pods = candidates.slice(0, count);
  if (pods.length === 0)
    return { subject: step.id, message: 'its target and count select no pod', related: [] };
  if (pods.length < count)
    return { subject: step.id, message: `it found only ${pods.length} of its ${count} pods`, related: [] };
  const problems = await Promise.all(pods.map(({ name }) => runInPod(step, name, context)));
  if (context.signal.aborted) {
    outcome.noEffect = 'the fault phase ended before it finished';
    return undefined;
  }
  for (const { name } of pods) outcome.hit(name);
  return problems.find(Boolean);
}

async function runInPod(
  { command, container, timeoutMs }: ExecStep,
  pod: string,
  { world, signal }: ExecContext,
): Promise<Problem | undefined> {
  const subject = `Pod ${pod}`;
  const problem = (what: string, output: Output): Problem => ({
    subject,
    message: [`${command[0]} in ${subject} ${what}`, quoted(output)].filter(Boolean).join(': '),
    related: [subject],
  });
  try {
    const result = await world.client.pod(pod).run(command, { container, timeoutMs, signal });
    return result.exitCode === 0 ? undefined : problem(`exited with code ${result.exitCode}`, result);
  } catch (error) {
    if (signal.aborted) return undefined;
    if (!(error instanceof TroupeError)) throw error;
    const failed = problem(`has no exit code (${error.message})`, error as Output);
    return hasCode(error, 'TIMEOUT') ? { ...failed, details: { isTimeout: true } } : failed;
  }
}

function quoted({ stdout = '', stderr = '', truncated }: Output): string {
  return [stdout, stderr]
    .map((text) => lastLines(truncated ? text.slice(0, text.lastIndexOf('\n') + 1) : text, MAX_QUOTED_LENGTH))
    .filter(Boolean)
    .join('\n');
}

/** The first `exec` step that the end of the fault phase has prevented or interrupted. */
export function unfinishedExec(steps: readonly StepResult[], atMs: number): Violation | undefined {
  const step = steps.find(({ type, noEffect }) => type === 'exec' && noEffect);
  if (!step) return undefined;
  const { stepId: id, name: invariant = 'exec', noEffect } = step;
  const message = `${noEffect}: raise spec.duration, and give each fault before it a duration`;
  return { id, invariant, subject: id, message, related: [], sinceMs: atMs, atMs };
}
