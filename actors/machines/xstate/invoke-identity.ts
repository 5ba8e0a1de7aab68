// What identifies an `invoke` across releases. xstate's own ID is a position, which most edits change. Pure.

import type { AnyActorLogic, AnyEventObject, AnyStateNode } from 'xstate';
import { sha256 } from '../../../messaging/system/digest.ts';
import type { Activity } from '../../../schemas/custom/outline.ts';
import type { Target } from '../record/stored-outbox.ts';
import { type Chart, nodesOf } from './charts.ts';
import { UNKNOWN } from './context-probe.ts';
import { isMachine } from './internals.ts';

/** The ID of the machine that `withRetry` creates, and the name of its child. */
export const RETRY_MACHINE = 'troupe.retry';
export const ATTEMPT = 'attempt';

/**
 * The logic of `askActor`, with the function that checks its input. It does no outside work, and the outbox applies its
 * event once.
 */
export const ASKING_LOGIC = new WeakMap<object, (input: unknown) => { to: Target; event: AnyEventObject }>();

/** The length of each half of a `code`. */
export const HASH_LENGTH = 6;

export type Invoke = AnyStateNode['invoke'][number];

export type InvokeIdentity = Required<Pick<Activity, 'id' | 'src' | 'state' | 'code'>>;

const codes = new WeakMap<Invoke, string>();

export function isRetryMachine(logic: unknown): boolean {
  return isMachine(logic) && logic.id === RETRY_MACHINE;
}

/** The logic that was given to `withRetry`, or else `logic` itself. */
export function withoutRetry(logic: AnyActorLogic): AnyActorLogic {
  const isRetry = isMachine(logic) && isRetryMachine(logic);
  return isRetry ? withoutRetry(logic.implementations.actors[ATTEMPT] as AnyActorLogic) : logic;
}

/** xstate names logic that is not in `setup({ actors })` by its position. */
export function isInline(src: string): boolean {
  return src.startsWith('xstate.invoke.');
}

export function identityOf(chart: Chart, node: AnyStateNode, invoke: Invoke): InvokeIdentity {
  let code = codes.get(invoke);
  if (!code) {
    const [logic, input] = textsOf(chart, invoke);
    // Values may differ between processes, so they count only if nothing else tells two invokes apart.
    const hasTwin = node.invoke.some(
      (one) => one !== invoke && String(textsOf(chart, one)) === `${logic},${input}`,
    );
    const texts = [logic, hasTwin ? input + valuesOf(invoke) : input];
    code = texts.map((text) => sha256(text).slice(0, HASH_LENGTH)).join('');
    codes.set(invoke, code);
  }
  return { id: invoke.id, src: invoke.src as string, state: node.path.join('.'), code };
}

function textsOf({ sources }: Chart, { src, input }: Invoke): [logic: string, input: string] {
  const isConstant = typeof input !== 'function';
  return [textOf(sources.get(src as string)), isConstant ? Object.keys(input ?? {}).join() : String(input)];
}

/** The parts of the input that do not depend on the actor. */
function valuesOf({ input }: Invoke): string {
  try {
    const args = { context: UNKNOWN, event: UNKNOWN, self: UNKNOWN };
    return JSON.stringify(typeof input === 'function' ? input(args as never) : input) ?? '';
  } catch {
    return '';
  }
}

export function invokesOf(chart: Chart): InvokeIdentity[] {
  return nodesOf(chart.machine.root).flatMap((node) =>
    node.invoke.map((one) => identityOf(chart, node, one)),
  );
}

/** A retry policy does not change what the work is. */
export function textOf(logic: AnyActorLogic | undefined): string {
  if (!isMachine(logic)) return String(logic?.config);
  if (isRetryMachine(logic)) return textOf(logic.implementations.actors[ATTEMPT] as AnyActorLogic);
  return nodesOf(logic.root)
    .map(({ key }) => key)
    .join();
}
