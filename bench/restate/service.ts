// Restate's counter and saga as virtual objects: `service.js DIRECTORY PORT`. The SDK is installed in DIRECTORY.
import { createRequire } from 'node:module';
import { charge, type OrderRequest, TIMER_MS } from './side.ts';

interface ObjectContext {
  get(key: string): Promise<number | null>;
  set(key: string, value: unknown): void;
  objectClient(definition: object, key: string): { add(): Promise<void> };
  run<T>(name: string, action: () => Promise<T>): Promise<T>;
  sleep(ms: number): Promise<void>;
}

interface Sdk {
  object(definition: { name: string; handlers: object }): object;
  serve(options: { services: object[]; port: number }): Promise<number>;
}

const [directory, port] = process.argv.slice(2);
const sdk: Sdk = createRequire(`${directory}/`)('@restatedev/restate-sdk');
const count = async (context: ObjectContext): Promise<number> => (await context.get('count')) ?? 0;
const add = async (context: ObjectContext): Promise<void> => context.set('count', (await count(context)) + 1);
const Counter = sdk.object({ name: 'Counter', handlers: { add, count } });

async function place(context: ObjectContext, { counter, cents }: OrderRequest): Promise<string> {
  await context.objectClient(Counter, counter).add();
  const receipt = await context.run('charge', () => charge(cents));
  context.set('order', { counter, cents, receipt });
  await context.sleep(TIMER_MS);
  return receipt;
}

await sdk.serve({
  services: [Counter, sdk.object({ name: 'Order', handlers: { place } })],
  port: Number(port),
});
