// Sends HTTP requests at a fixed rate from a lab machine, using `steady-asker.mjs`.
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { placesOf } from '../../lab/machines/plan.ts';
import { enter } from '../../lab/machines/power.ts';
import type { SpecLab } from './lab.ts';

export interface SteadyAnswers {
  readonly asked: number;
  /** A description of each failed request. */
  readonly failed: readonly string[];
  readonly slowestMs: number;
}

/** Requests the URLs round-robin, `perSecond` times a second, until the returned function is called. */
export function askSteadily(
  lab: SpecLab,
  machine: string,
  perSecond: number,
  urls: readonly string[],
): () => Promise<SteadyAnswers> {
  const way = enter(placesOf(lab.plan.directory).machine(machine))!;
  const script = join(import.meta.dirname, 'steady-asker.mjs');
  const [program, ...args] = [...way, process.execPath, script, String(perSecond), ...urls];
  const asker = spawn(program!, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  let said = '';
  asker.stdout.setEncoding('utf8').on('data', (text: string) => {
    said += text;
  });
  const ended = new Promise((resolve) => asker.once('close', resolve));
  return async () => {
    asker.stdin.end();
    await ended;
    return JSON.parse(said) as SteadyAnswers;
  };
}
