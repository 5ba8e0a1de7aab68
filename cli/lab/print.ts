// Formats a lab's status as a table with one row per machine. Pure.

import { ALL } from '../../lab/machines/cuts.ts';
import type { MachineState } from '../../lab/machines/lab.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';

export function labTable(machines: readonly MachineState[]): string {
  const rows = machines.map((machine) => {
    const { name, parts, address, power } = machine;
    return [name, parts.join(','), address, power, faultWords(machine)].join('\t');
  });
  const header = ['MACHINE', 'RUNS', 'ADDRESS', 'POWER', 'FAULTS'].join('\t');
  return alignTabs([header, ...rows].join('\n'), TABLE_TABS);
}

type Faulty = Pick<MachineState, 'name' | 'cuts' | 'slow' | 'paused' | 'clockOffsetMs' | 'isDiskFull'>;

/** Lists a machine's faults, such as `cut from all` or `agent is paused, clock +10m`, or returns `<none>`. */
export function faultWords(machine: Faulty): string {
  const words = [...linkWords(machine), ...ownWords(machine)];
  return words.length === 0 ? '<none>' : words.join(', ');
}

function ownWords({ paused = [], clockOffsetMs = 0, isDiskFull }: Faulty): string[] {
  const words = paused.map((name) => `${name} is paused`);
  const sign = clockOffsetMs < 0 ? '-' : '+';
  if (clockOffsetMs !== 0) words.push(`clock ${sign}${humanDuration(Math.abs(clockOffsetMs))}`);
  if (isDiskFull) words.push('disk is full');
  return words;
}

function linkWords({ name, cuts, slow }: Faulty): string[] {
  const others = [...new Set(cuts.map(({ from, to }) => (from === name ? to : from)))];
  const words = others.map((other) => {
    const isIn = cuts.some(({ from, to }) => from === other && to === name);
    const isOut = cuts.some(({ from, to }) => from === name && to === other);
    const who = other === ALL ? 'all' : other;
    if (isIn && isOut) return `cut from ${who}`;
    return isIn ? `cannot receive from ${who}` : `cannot send to ${who}`;
  });
  if (slow && slow.delayMs > 0) words.push(`delay ${slow.delayMs} ms`);
  if (slow && slow.lossPercent > 0) words.push(`loss ${slow.lossPercent} %`);
  return words;
}
