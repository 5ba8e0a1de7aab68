// Refuses a typed shared flag that would have no effect, or warns about it, before the command acts. Variables and the
// defaults of a context are never checked, because they are set for many commands at once.
import { UsageError } from '../errors.ts';
import { FLAG_USES, type Invocation, rowName, type SharedFlag } from './uses.ts';

/** The flags that say what to act on. The others only say how to connect. */
const TARGET_FLAGS: readonly SharedFlag[] = [
  'cluster',
  'server',
  'context',
  'contextFile',
  'jsDomain',
  'jsApiPrefix',
  'namespace',
];

/** Resolves to the warnings. Errors: a UsageError. No message has a flag's value, since a URL can hold a password. */
export async function checkSharedFlags(name: string, line: Invocation): Promise<string[]> {
  const command = rowName(name, line.args[0]);
  const use = FLAG_USES[command];
  const typed = Object.keys(line.globals) as SharedFlag[];
  if (!use || typed.length === 0) return [];
  const problem = (flag: SharedFlag) =>
    `--${flag.replace(/[A-Z]/g, '-$&').toLowerCase()} does not apply to "troupe ${command}"`;
  const refused = typed.find((flag) => use.refuses?.includes(flag));
  if (refused) throw new UsageError(problem(refused) + (use.hint ? `: ${use.hint}` : ''), name);

  const target = use.target && (await (await import('./target.ts')).findTarget(use.target, line));
  const [excepted, when] = use.except?.(line) || [];
  const warnings: string[] = [];
  for (const flag of typed) {
    const isExcepted = excepted?.includes(flag);
    if (use.uses.includes(flag) && !isExcepted && !target?.overrides.includes(flag)) continue;
    if (target?.namedBy.includes(flag)) continue;
    const namesTarget = TARGET_FLAGS.includes(flag);
    let text = problem(flag);
    if (isExcepted) text += ` ${when}`;
    else if (flag === 'namespace') text += ', which is not limited to a namespace';
    else if (target && namesTarget) text += `, which acts on ${target.description}`;
    // A script may clean up before its first start, when there is nothing to compare the flag with, or to lose.
    const isHarmless = flag === 'namespace' ? !use.changesAllNamespaces : !namesTarget || target?.isAbsent;
    if (use.isDestructive && !isHarmless) throw new UsageError(`${text}. Nothing was changed`, name);
    warnings.push(`${text}. It is ignored`);
  }
  return warnings;
}
