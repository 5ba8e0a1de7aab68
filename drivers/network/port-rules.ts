// Removes the iptables rules that the portmap plugin leaves behind for pods that were not torn down cleanly. Each
// change is one transaction, so a rule that another node adds concurrently is never lost.

import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';

/**
 * The chains that portmap shares between all networks on a computer. The first has a rule for each host port in use.
 */
const SHARED_CHAINS = ['CNI-HOSTPORT-DNAT', 'CNI-HOSTPORT-SETMARK', 'CNI-HOSTPORT-MASQ'];

/** Removes the rules of one CNI network, identified by its name in their comments. Idempotent. */
export async function removePortRules(network: string): Promise<void> {
  const ours = (await natRules()).filter((rule) => rule.includes(`name: \\"${network}\\"`));
  const chains = ours.map(targetOf).filter((chain) => chain?.startsWith('CNI-DN-'));
  if (ours.length > 0) {
    const failure = await applyTransaction([
      ...ours.map(deletion),
      ...new Set(chains.flatMap((chain) => [`-F ${chain}`, `-X ${chain}`])),
    ]);
    if (failure !== undefined)
      throw new TroupeError('SETUP', `failed to remove the rules of ${network}: ${failure}`);
  }
  await removeSharedChains();
}

/**
 * Removes portmap's shared chains if no host port is in use; portmap recreates them on demand. Deleting a non-empty
 * chain fails, which aborts the whole transaction.
 */
async function removeSharedChains(): Promise<void> {
  const rules = await natRules();
  const [ports, ...others] = SHARED_CHAINS;
  if (!rules.includes(`-N ${ports}`) || rules.some((rule) => rule.startsWith(`-A ${ports} `))) return;
  const present = SHARED_CHAINS.filter((chain) => rules.includes(`-N ${chain}`));
  const jumps = rules.filter((rule) => present.includes(targetOf(rule) ?? ''));
  const emptied = others.filter((chain) => present.includes(chain));
  await applyTransaction([
    ...jumps.map(deletion),
    ...emptied.map((chain) => `-F ${chain}`),
    ...present.map((chain) => `-X ${chain}`),
  ]);
}

/** Returns the lines of `iptables -S`, or no rules if iptables is not installed. */
async function natRules(): Promise<string[]> {
  return (await runProgram('iptables', ['-w', '-t', 'nat', '-S'])).stdout.split('\n');
}

/** Applies the lines in one transaction. Returns the error message on failure. */
async function applyTransaction(lines: readonly string[]): Promise<string | undefined> {
  const input = ['*nat', ...lines, 'COMMIT', ''].join('\n');
  const { exitCode, stderr } = await runProgram('iptables-restore', ['--noflush', '-w'], input);
  return exitCode === 0 ? undefined : stderr.trim();
}

function deletion(rule: string): string {
  return rule.replace(/^-A/, '-D');
}

function targetOf(rule: string): string | undefined {
  return rule.startsWith('-A') ? / -j (\S+)/.exec(rule)?.[1] : undefined;
}
