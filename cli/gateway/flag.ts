// The flags that expose the Kubernetes API to other computers: its address, and further names for its certificate.
import { isIP } from 'node:net';
import type { Command } from 'commander';
import { MAX_NAMES } from '../../daemon/gateway/alternative-names.ts';
import { parseListenFlag } from '../../daemon/listen.ts';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';

export interface ApiFlags {
  readonly apiListen?: string;
  readonly tlsSan?: readonly string[];
}

const LABEL = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;

export function declareApi(on: Command): Command {
  return on
    .option(
      '--api-listen <address[:port]>',
      'expose the Kubernetes API to other machines on this address (default: loopback only)',
    )
    .option(
      '--tls-san <name>',
      "add a DNS name or IP address, such as a load balancer's, to every host's API certificate; may be repeated",
      collectRepeated,
    );
}

/** Returns undefined if the flag is not set. */
export function parseApiListen({ apiListen }: ApiFlags, command: string): ClusterPlan['apiListen'] {
  return apiListen === undefined ? undefined : parseListenFlag(apiListen, 'api-listen', command);
}

/** Returns undefined if the flag is not set. As in k3s, a value can be a list with commas. Errors: a UsageError. */
export function parseTlsSans({ tlsSan }: ApiFlags, command: string): string[] | undefined {
  if (tlsSan === undefined) return undefined;
  const names = new Set<string>();
  for (const text of tlsSan.flatMap((value) => value.split(','))) {
    const name = text.trim().toLowerCase();
    const problem = nameProblem(name);
    if (problem) throw new UsageError(`invalid --tls-san ${JSON.stringify(text)}: ${problem}`, command);
    names.add(name);
  }
  if (names.size > MAX_NAMES) throw new UsageError(`--tls-san accepts at most ${MAX_NAMES} names`, command);
  return [...names];
}

function nameProblem(name: string): string | undefined {
  if (name === '0.0.0.0' || name === '::') return 'specify the address that clients connect to';
  if (isIP(name) && !name.includes('%')) return undefined;
  if (/[:/[]/.test(name)) return 'use only the name or the address, without a scheme, port, prefix or zone';
  const labels = name.replace(/^\*\./, '').split('.');
  const isName =
    name.length <= 253 && labels.every((label) => LABEL.test(label)) && /\D/.test(labels.at(-1)!);
  return isName ? undefined : 'use an IP address, or a DNS name such as api.example.com or *.example.com';
}
