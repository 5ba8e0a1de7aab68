// The example of the README and of the lab's guide. UPDATE_SCREENSHOT=1 regenerates their picture from this run.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { launchBrowser } from '../support/browser.ts';
import { expectLostTails, runExample } from '../support/chaos/examples.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(900_000);

async function savePicture(html: string): Promise<void> {
  await using browser = await launchBrowser();
  const page = await browser.newPage({ viewport: { width: 1200, height: 800 }, deviceScaleFactor: 2 });
  await page.setContent(html);
  const timeline = page.locator('.scroll:has(.timeline)');
  await timeline.evaluate(({ style }) => style.setProperty('padding', '16px'));
  await timeline.screenshot({ path: 'docs/images/power-cut.png' });
}

test('the guide shows the example as it is', () => {
  expect(readFileSync('docs/guides/lab.md', 'utf8')).toContain(
    readFileSync('examples/chaos/jetstream.test.mjs', 'utf8'),
  );
});

test('an image has the libraries of the programs in a directory, and a killed test leaves no archive', async () => {
  const program = `import('./examples/chaos/image.mjs').then(({ imageOf }) => {
    const archive = imageOf('apt:local', ['/usr/lib/apt/methods']);
    child_process.execFileSync('sh', ['-c', 'echo $0; tar -xOf $0 layer.tar | tar -t', archive], { stdio: 'inherit' });
    process.kill(process.pid, 'SIGKILL');
  })`;
  const { stdout } = spawnSync(process.execPath, ['-e', program], { encoding: 'utf8' });
  expect(stdout).toContain('/libapt-pkg.so');
  await until('the archive is removed', () => !existsSync(dirname(stdout.split('\n')[0]!)) || undefined);
});

test('JetStream loses acknowledged messages in a power cut, and none with sync_interval: always', async () => {
  const run = await runExample('jetstream', '@nats-io');
  expect(run.output).toMatch(/default: \d+ of \d+ acknowledged writes lost/);
  expectLostTails(run, ['default']);
  expect(run.lanes['sync-always']).toEqual(['acknowledged']);
  if (process.env.UPDATE_SCREENSHOT) await savePicture(run.html);
});
