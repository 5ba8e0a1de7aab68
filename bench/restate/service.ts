// Restate's actors as virtual objects: `service.js DIRECTORY PORT`. The SDK is installed in DIRECTORY.
import { createRequire } from 'node:module';
import { charge, type OrderRequest, PAGE_TEXT, TIMER_MS } from './side.ts';

interface ObjectContext {
  get<T = number>(key: string): Promise<T | null>;
  set(key: string, value: unknown): void;
  objectClient(definition: object, key: string): { add(): Promise<void> };
  run<T>(name: string, action: () => Promise<T>): Promise<T>;
  sleep(ms: number): Promise<void>;
}

interface Sdk {
  object(definition: { name: string; handlers: object; options?: object }): object;
  serve(options: { services: object[]; port: number }): Promise<number>;
}

const [directory, port] = process.argv.slice(2);
const sdk: Sdk = createRequire(`${directory}/`)('@restatedev/restate-sdk');
const count = async (context: ObjectContext): Promise<number> => (await context.get('count')) ?? 0;
const add = async (context: ObjectContext): Promise<void> => context.set('count', (await count(context)) + 1);
const Counter = sdk.object({ name: 'Counter', handlers: { add, count } });

const pageOf = async (context: ObjectContext) =>
  (await context.get<{ text: string; count: number }>('page')) ?? { text: PAGE_TEXT, count: 0 };
const Page = sdk.object({
  name: 'Page',
  handlers: {
    async add(context: ObjectContext) {
      const page = await pageOf(context);
      context.set('page', { ...page, count: page.count + 1 });
    },
    count: async (context: ObjectContext) => (await pageOf(context)).count,
  },
});

async function say(context: ObjectContext, { text }: { text: string }): Promise<void> {
  const number = (await count(context)) + 1;
  context.set(`message-${number}`, text);
  context.set('count', number);
}

// Without lazy state, each call would receive all messages.
const Chat = sdk.object({ name: 'Chat', handlers: { add: say, count }, options: { enableLazyState: true } });

async function place(context: ObjectContext, { counter, cents }: OrderRequest): Promise<string> {
  await context.objectClient(Counter, counter).add();
  const receipt = await context.run('charge', () => charge(cents));
  context.set('order', { counter, cents, receipt });
  await context.sleep(TIMER_MS);
  return receipt;
}

await sdk.serve({
  services: [Counter, Page, Chat, sdk.object({ name: 'Order', handlers: { place } })],
  port: Number(port),
});
