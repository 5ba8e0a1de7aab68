// Runs the examples of examples/chaos as they are in the installed package.
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { RunResult } from 'troupe/lab';
import { installPackage } from '../installed-package.ts';
import { newerServer } from '../newer-server.ts';

/** `clients` are the example's npm packages or scopes, which come from the checkout in their locked versions. */
export async function runExample(name: string, clients: string) {
  await using project = await installPackage();
  const path = (file: string) => join(project.directory, file);
  cpSync(path('node_modules/troupe/examples/chaos'), path('chaos'), { recursive: true });
  symlinkSync(join(__dirname, '../../../node_modules', clients), path(`node_modules/${clients}`));
  const output = await project.run(
    'env',
    `NATS_SERVER=${newerServer.NATS_SERVER}`,
    process.execPath,
    '--test',
    `chaos/${name}.test.mjs`,
  );
  return { output, ...readReport(path(`out/${name}`)) };
}

/** `lanes` has each writer's outcomes in their order. It omits unknown writes, which a busy computer can cause. */
export function readReport(directory: string) {
  const html = readFileSync(`${directory}/report.html`, 'utf8');
  const { steps, timeline }: RunResult = JSON.parse(
    readFileSync(`${directory}/report.json`, 'utf8'),
  ).passingExample;
  const lanes: Record<string, string[]> = {};
  for (const { name, spans } of timeline.writes!) {
    const known = spans.map(({ outcome }) => outcome).filter((outcome) => outcome !== 'unknown');
    lanes[name] = known.filter((outcome, index) => outcome !== known[index - 1]);
  }
  const lost = timeline.writes!.flatMap(({ spans }) => spans.filter(({ outcome }) => outcome === 'lost'));
  return { html, lanes, lost, fault: steps.find(({ isFault }) => isFault)!.spans[0]! };
}

/** A power cut loses the last writes before it, and none after it. The kernel may have written back earlier ones. */
export function expectLostTails(
  { lanes, lost, fault }: ReturnType<typeof readReport>,
  names: string[],
): void {
  for (const name of names) expect(lanes[name]!.join(' ')).toMatch(/^(acknowledged )?lost acknowledged$/);
  expect(lost.filter(({ endMs }) => endMs >= fault.endMs)).toEqual([]);
}
