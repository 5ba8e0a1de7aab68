// Formats a lab's status as a table with one row per machine. Pure.

import type { MachineState } from '../../lab/machines/lab.ts';
import { ALL } from '../../lab/machines/partitions.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';

export function labTable(machines: readonly MachineState[]): string {
  const rows = machines.map((machine) => {
    const { name, parts, address, power } = machine;
    return [name, parts.join(','), address, power, formatFaults(machine)].join('\t');
  });
  const header = ['MACHINE', 'RUNS', 'ADDRESS', 'POWER', 'FAULTS'].join('\t');
  return alignTabs([header, ...rows].join('\n'), TABLE_TABS);
}

type MachineFaults = Pick<
  MachineState,
  'name' | 'cuts' | 'slow' | 'paused' | 'clockOffsetMs' | 'isDiskFull' | 'isDiskStalled' | 'applicationFaults'
>;

/** Lists a machine's faults, such as `cut from all` or `agent is paused, clock +10m`, or returns `<none>`. */
export function formatFaults(machine: MachineFaults): string {
  const faults = [...networkFaults(machine), ...localFaults(machine), ...(machine.applicationFaults ?? [])];
  return faults.length === 0 ? '<none>' : faults.join(', ');
}

function localFaults({ paused = [], clockOffsetMs = 0, isDiskFull, isDiskStalled }: MachineFaults): string[] {
  const faults = paused.map((name) => `${name} is paused`);
  const sign = clockOffsetMs < 0 ? '-' : '+';
  if (clockOffsetMs !== 0) faults.push(`clock ${sign}${humanDuration(Math.abs(clockOffsetMs))}`);
  if (isDiskFull) faults.push('disk is full');
  if (isDiskStalled) faults.push('disk is stalled');
  return faults;
}

function networkFaults({ name, cuts, slow }: MachineFaults): string[] {
  const others = [...new Set(cuts.map(({ from, to }) => (from === name ? to : from)))];
  const faults = others.map((other) => {
    const isIn = cuts.some(({ from, to }) => from === other && to === name);
    const isOut = cuts.some(({ from, to }) => from === name && to === other);
    const peer = other === ALL ? 'all' : other;
    if (isIn && isOut) return `cut from ${peer}`;
    return isIn ? `cannot receive from ${peer}` : `cannot send to ${peer}`;
  });
  if (slow && slow.delayMs > 0) faults.push(`delay ${slow.delayMs} ms`);
  if (slow && slow.lossPercent > 0) faults.push(`loss ${slow.lossPercent} %`);
  return faults;
}
