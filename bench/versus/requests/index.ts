// `versus-api`: the control plane's CPU time for one operation of the API, in Troupe and in Kubernetes, which is the
// baseline. A row finds the objects that the rows before it have left.
import { type Figure, quantile, scaled } from '../../figures.ts';
import { repeat } from '../../repeat.ts';
import { startKubernetes } from '../kubernetes.ts';
import { Rounds } from '../rounds.ts';
import type { Side } from '../side.ts';
import { startTroupe } from '../troupe.ts';
import { ADMISSION_ROWS } from './admission.ts';
import { CUSTOM_RESOURCES, DOCUMENTS } from './definitions.ts';
import { ONE_OBJECT } from './one-object.ts';
import { type Row, Scope } from './row.ts';
import { SELECTORS } from './selectors.ts';

const ROUNDS = scaled(3);

export async function* versusApi(): AsyncIterable<Figure> {
  await using kubernetes = await startKubernetes();
  await using troupe = await startTroupe();
  const sides = [troupe, kubernetes];
  for (const { description } of sides) console.log(`# ${description}`);
  const rounds = new Rounds(sides);
  const advantages: number[] = [];
  for await (const figure of measureAll(rounds, sides)) {
    advantages.push(figure.baseline! / figure.value);
    yield figure;
  }
  yield { name: 'median-advantage', unit: 'times', value: quantile(advantages, 0.5) };
  yield { name: 'lowest-advantage', unit: 'times', value: quantile(advantages, 0) };
}

async function* measureAll(rounds: Rounds, sides: readonly Side[]): AsyncIterable<Figure> {
  for (const row of [...ONE_OBJECT, ...CUSTOM_RESOURCES, ...ADMISSION_ROWS, ...SELECTORS])
    yield await measure(row, rounds, sides);
  yield await rounds.restart('restart', (load) => load.deployment(1));
  // Their definitions would slow the other rows down.
  for (const row of DOCUMENTS) yield await measure(row, rounds, sides);
}

async function measure(row: Row, rounds: Rounds, sides: readonly Side[]): Promise<Figure> {
  const count = scaled(row.count);
  const prepared = await rounds.onEach(async (load, side) => {
    const scope = await Scope.open(sides[side]!, load);
    const operation = await row.prepare(scope);
    const turn = () => repeat(count, row.inFlight ?? 1, operation);
    // The warm-up.
    await turn();
    return { scope, turn };
  });
  const figure = await rounds.cpuOfEach(row.name, count, ROUNDS, (_, side) => prepared[side]!.turn());
  for (const { scope } of prepared) await scope.close();
  return figure;
}
