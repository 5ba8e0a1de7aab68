// Runs the table of checks: all of it for `doctor`, and before a start the rows that decide whether pods can run.
import { join } from 'node:path';
import { parseShape, SHAPE_FILE } from '../../actors/node/agent/registration/joined-world.ts';
import { NODE_FILE } from '../../actors/node/agent/registration/node-checkpoint.ts';
import { networksOf } from '../../actors/service/cluster-ranges.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import type { Clock, World } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { statePaths } from '../state/state-directory.ts';
import type { Check } from './check.ts';
import { realProbe } from './probe.ts';
import { CHECKS, type CheckInput, type CheckRow, type NodeSetup, type TrialInput } from './table.ts';

interface Finding {
  readonly check: Check;
  readonly refusesStart: boolean;
  readonly stopsDemo: boolean;
}

/** Returns warnings for the user. Errors: `SETUP` if the node could not start. */
export async function preflight(directory: string, setup: NodeSetup, clock: Clock): Promise<string[]> {
  const problems = await realProblems(directory, setup, clock);
  const refusals = problems.filter(({ refusesStart }) => refusesStart);
  if (refusals.length > 0) throw new TroupeError('SETUP', refusals.map(describe).join('\n'));
  return problems.map(describe);
}

/** For a node that no command has checked. It refuses nothing, because its service manager would only restart it. */
export async function logProblems(
  directory: string,
  setup: NodeSetup,
  { clock, trace }: World,
): Promise<void> {
  try {
    for (const problem of await realProblems(directory, setup, clock)) trace.log('warn', describe(problem));
  } catch (error) {
    trace.log('warn', 'the machine could not be checked', { error: String(error) });
  }
}

function realProblems(directory: string, setup: NodeSetup, clock: Clock): Promise<Finding[]> {
  return startProblems({ probe: realProbe(), uid: process.getuid?.(), directory, setup, clock });
}

function describe({ check: { name, found, cure: fix } }: Finding): string {
  return `${name}: ${found}${fix ? `. To fix: ${fix}` : ''}`;
}

export async function startProblems(input: CheckInput): Promise<Finding[]> {
  const rows = CHECKS.filter((row) => row.atStart && concernsNode(row, input.setup));
  return (await runRows(rows, input)).filter(({ check }) => check.verdict !== 'ok');
}

export async function computerChecks(input: CheckInput): Promise<Check[]> {
  const rows = CHECKS.filter((row) => row.scope === 'computer' || concernsNode(row, input.setup));
  return (await runRows(rows, input)).map(({ check }) => check);
}

function concernsNode({ scope }: CheckRow, { runtime, criSocket }: NodeSetup): boolean {
  return runtime !== 'simulated' && (scope === 'real node' || criSocket === undefined);
}

async function runRows(rows: readonly CheckRow[], given: CheckInput): Promise<Finding[]> {
  const input = await withStoredNode(given);
  const findingsOf = async (row: CheckRow): Promise<Finding[]> =>
    [await row.check(input)].flat().map((check) => ({
      check,
      refusesStart: row.atStart === 'refuse' && check.verdict === 'missing',
      stopsDemo: row.stopsDemo ? check.verdict !== 'ok' : check.verdict === 'missing',
    }));
  return (await Promise.all(rows.map(findingsOf))).flat();
}

async function withStoredNode(input: CheckInput): Promise<TrialInput> {
  const { probe, directory, setup } = input;
  const stored = (name: string) => probe.read(join(realNodePaths(statePaths(directory).node).files, name));
  const networks =
    setup.networks ?? parseShape(await stored(SHAPE_FILE))?.networks ?? networksOf(setup.services);
  const hasPodCidr = (await stored(NODE_FILE))?.includes('"podCIDR"') ?? false;
  return { ...input, networks, hasPodCidr };
}
