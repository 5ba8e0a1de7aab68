// From the virtual services that there are to those that are wanted, as the lines that `ipvsadm -R` reads. ip_vs has no
// transactions, so what is new comes before what goes: at no moment a Service that has pods is without any. Pure.
import type { Virtual, Virtuals } from './virtual.ts';

const NONE: Virtual = { how: '', targets: new Map() };

/**
 * What is to be there by now. A target that goes keeps its TCP connections: first it gets no new ones, and goes when it
 * is seen without any. Over UDP nobody says when a conversation ends, so that its clients are led anew at once.
 */
export function settled(is: Virtuals, wanted: Virtuals, busy: ReadonlySet<string>): Virtuals {
  const all = new Map(wanted);
  for (const [key, { how, targets }] of is) {
    // `dh` refuses the clients of a target without weight.
    if (!key.startsWith('tcp ') || how.startsWith('dh')) continue;
    const now = wanted.get(key);
    // Of a Service that is gone itself, nobody is on the way to a target any more.
    const isBusy = (target: string, weight: number) =>
      (now !== undefined && weight > 0) || busy.has(`${key} ${target}`);
    const leaving = [...targets].filter(
      ([target, weight]) => !now?.targets.has(target) && isBusy(target, weight),
    );
    if (leaving.length === 0) continue;
    const drained = leaving.map(([target]) => [target, 0] as const);
    all.set(key, { how: now?.how ?? how, targets: new Map([...(now?.targets ?? []), ...drained]) });
  }
  return all;
}

/** Empty when nothing differs. */
export function changeText(is: Virtuals, wanted: Virtuals): string {
  const made: string[] = [];
  const gone: string[] = [];
  for (const [key, { how, targets }] of wanted) {
    const at = words(key);
    const before = is.get(key);
    if (before?.how !== how) made.push(`${before ? '-E' : '-A'} ${at} ${options(how)}`);
    for (const [target, weight] of targets) {
      const former = before?.targets.get(target);
      if (former === weight) continue;
      const line = `${former === undefined ? '-a' : '-e'} ${at} -r ${target} -m -w ${weight}`;
      (weight > 0 ? made : gone).push(line);
    }
    for (const target of (before ?? NONE).targets.keys()) {
      if (!targets.has(target)) gone.push(`-d ${at} -r ${target}`);
    }
  }
  for (const key of is.keys()) if (!wanted.has(key)) gone.push(`-D ${words(key)}`);
  return [...made, ...gone].map((line) => `${line}\n`).join('');
}

function words(key: string): string {
  const [protocol, at] = key.split(' ');
  return `${protocol === 'tcp' ? '-t' : '-u'} ${at}`;
}

/** `sh (sh-fallback) persistent 600` → `-s sh -b sh-fallback -p 600`. */
function options(how: string): string {
  const [, scheduler, flags, seconds] = /^(\S+)(?: \((\S+)\))?(?: persistent (\d+))?/.exec(how)!;
  return [`-s ${scheduler}`, flags && `-b ${flags}`, seconds && `-p ${seconds}`].filter(Boolean).join(' ');
}
