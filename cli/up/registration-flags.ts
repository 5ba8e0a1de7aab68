// The flags that set the labels and taints with which a node registers. They are named as in k3s.
import type { Command } from 'commander';
import { isAllowedNodeLabel } from '../../actors/access/node-authorizer/own-node.ts';
import { MANAGED_TAINT_KEYS } from '../../actors/node/taints.ts';
import { labelValueErrors, qualifiedNameErrors } from '../../schemas/names.ts';
import type { Taint } from '../../schemas/pod/affinity.ts';
import { parseTaintChange } from '../change/taints.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';

export interface RegistrationFlags {
  readonly nodeLabel?: readonly string[];
  readonly nodeTaint?: readonly string[];
}

/** For a command that starts a node again with another `--node-taint`. */
export const TAINTS_UNCHANGED =
  '--node-taint applies only when the Node is created: change the taints of an existing node with "troupe taint"';

export function declareRegistration(on: Command): Command {
  return on
    .option('--node-label <key=value>', 'label of the node; may be repeated', collectRepeated)
    .option(
      '--node-taint <key=value:effect>',
      'taint with which a new node registers; may be repeated',
      collectRepeated,
    );
}

/** Returns undefined if the flag is not set. Errors: a UsageError. */
export function parseNodeLabels(
  { nodeLabel }: RegistrationFlags,
  command: string,
): Record<string, string> | undefined {
  if (nodeLabel === undefined) return undefined;
  const labels = new Map<string, string>();
  for (const text of itemsOf(nodeLabel)) {
    const [, key, value = ''] = /^([^=]*)=(.*)$/s.exec(text) ?? [];
    const problem = key === undefined ? 'expected key=value' : labelProblem(key, value, labels);
    if (problem) throw invalid('--node-label', text, problem, command);
    labels.set(key!, value);
  }
  return Object.fromEntries(labels);
}

function labelProblem(key: string, value: string, earlier: ReadonlyMap<string, string>): string | undefined {
  if ((earlier.get(key) ?? value) !== value) return `the key "${key}" is set twice`;
  const errors = [...qualifiedNameErrors(key), ...labelValueErrors(value)];
  if (errors.length > 0) return errors.join('; ');
  if (!isAllowedNodeLabel(key)) return 'a node may not set this label on itself: use "troupe label nodes"';
  return undefined;
}

/** Returns undefined if the flag is not set. Errors: a UsageError. */
export function parseNodeTaints({ nodeTaint }: RegistrationFlags, command: string): Taint[] | undefined {
  if (nodeTaint === undefined) return undefined;
  const taints: Taint[] = [];
  for (const text of itemsOf(nodeTaint)) {
    const refuse = (reason: string) => invalid('--node-taint', text, reason, command);
    if (!/:\w+$/.test(text)) throw refuse('expected key=value:effect or key:effect');
    let taint: Taint;
    try {
      taint = parseTaintChange([text]).add[0]!;
    } catch (error) {
      throw refuse((error as Error).message);
    }
    if (MANAGED_TAINT_KEYS.has(taint.key)) throw refuse("this taint is derived from the node's state");
    if (taints.some(({ key, effect }) => key === taint.key && effect === taint.effect))
      throw refuse('taints must be unique by key and effect');
    taints.push(taint);
  }
  return taints;
}

/** As in kubelet, one argument can have several items, separated by commas. */
function itemsOf(values: readonly string[]): string[] {
  return values.flatMap((text) => text.split(',')).map((text) => text.trim());
}

function invalid(flag: string, value: string, reason: string, command: string): UsageError {
  return new UsageError(`invalid argument "${value}" for "${flag}" flag: ${reason}`, command);
}
