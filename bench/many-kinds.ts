// A replica of `serve` with 50 kinds on a nats-server. The baseline is a replica with one kind.
import { type Figure, quantile, scaled } from './figures.ts';
import { sample, withServer } from './serve.ts';

const KINDS = 50;
const ROUNDS = 3;

/** A busy kind has one actor that starts an endless invocation every 500 ms. */
const program = (length: number, cluster: string) => `
import { defineKind, serve } from 'troupe/actors';
import { createMachine, fromPromise } from 'xstate';
const invoke = { src: fromPromise(() => new Promise(() => {})) };
const busy = { invoke, after: { 500: { target: 'busy', reenter: true } } };
const machine = createMachine({ initial: 'idle', states: { idle: { on: { start: 'busy' } }, busy } });
const kinds = Array.from({ length: ${length} }, (_, index) => defineKind({ kind: 'Worker' + index, machine }));
const options = { nats: JSON.parse(process.env.NATS), cluster: '${cluster}', kinds };
const times = {};
const timed = async (name, work) => {
  const startedAt = performance.now();
  const result = await work();
  times[name] = performance.now() - startedAt;
  return result;
};
const idle = await timed('serve', () => serve(options));
times['process-start'] = performance.now();
await timed('idle-handover', () => idle.close());
const app = await serve(options);
await Promise.all(kinds.map((kind) => app.actor(kind, 'one').send({ type: 'start' })));
await timed('busy-handover', () => app.close());
times['start-and-handover'] = times['process-start'] + times['busy-handover'];
console.log(JSON.stringify(times));`;

type Times = Record<string, number>;

export function manyKinds(): Promise<Figure[]> {
  return withServer(async (variables) => {
    const [one, many]: [Times[], Times[]] = [[], []];
    for (let round = 0; round < scaled(ROUNDS); round += 1) {
      one.push(await sample<Times>(program(1, `one${round}`), variables));
      many.push(await sample<Times>(program(KINDS, `many${round}`), variables));
    }
    return Object.keys(one[0]!).map((name) => {
      const median = (rounds: Times[]) =>
        quantile(
          rounds.map((times) => times[name]!),
          0.5,
        );
      return { name: `many-kinds-${name}`, value: median(many), unit: 'ms', baseline: median(one) };
    });
  });
}
