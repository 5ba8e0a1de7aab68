// Prints the source files that run in each of five steady calls of `ask` to a counter, as JSON. It uses V8's call
// coverage, so it needs a process of its own. The view's handling of the commit counts, and the memory adapter does
// not.
import { Session } from 'node:inspector/promises';
import { relative, resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { assign, createMachine } from 'xstate';
import { defineKind, startCluster } from '../../index.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const EXCLUDED = /^(\.\.|node_modules|specs|messaging\/memory)\//;
/** The transpiler makes each export a getter, which is no code of that file. */
const EXPORT_GETTER = /^(get \w+ ?|function)\(\) \{\s*return [\w.]+;\s*\}$/;

async function filesThatRan(session: Session): Promise<string[]> {
  const files: string[] = [];
  for (const { url, scriptId, functions } of (await session.post('Profiler.takePreciseCoverage')).result) {
    const path = url.endsWith('.ts') && relative(ROOT, url.startsWith('file:') ? fileURLToPath(url) : url);
    if (!path || EXCLUDED.test(path)) continue;
    const { scriptSource } = await session.post('Debugger.getScriptSource', { scriptId });
    const isExport = (text: string) => EXPORT_GETTER.test(text) && !text.includes('this.');
    const ran = functions.map(({ ranges }) => ranges[0]!).filter(({ count }) => count > 0);
    if (ran.some(({ startOffset, endOffset }) => !isExport(scriptSource.slice(startOffset, endOffset))))
      files.push(path);
  }
  return files;
}

async function main(): Promise<void> {
  const session = new Session();
  session.connect();
  await session.post('Debugger.enable');
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
  const machine = createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  });
  const Counter = defineKind({ kind: 'Counter', machine, replies: { add: ({ context }) => context.count } });
  const cluster = await startCluster({ nodes: 0, definitions: [Counter] });
  const counter = cluster.actor(Counter, 'a');
  const { view } = cluster.hosts[0]!.kernel;
  const calls: string[][] = [];
  for (let call = 0; call < 10; call += 1) {
    await counter.ask({ type: 'add' });
    await setImmediate();
    calls.push(await filesThatRan(session));
  }
  const [first, ...others] = calls.slice(5);
  const files = first!.filter((path) => others.every((one) => one.includes(path))).sort();
  const { count } = view.get('counters_actors_troupe_dev.default.a')!.record.actor.context;
  console.log(JSON.stringify({ count, files }));
  await cluster[Symbol.asyncDispose]();
}

void main();
