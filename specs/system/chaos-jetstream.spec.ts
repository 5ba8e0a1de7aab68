// The example of the README and of the lab's guide. UPDATE_SCREENSHOT=1 regenerates their picture from this run.
import { readFileSync } from 'node:fs';
import { launchBrowser } from '../support/browser.ts';
import { expectLostTails, runExample } from '../support/chaos/examples.ts';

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

test('JetStream loses acknowledged messages in a power cut, and none with sync_interval: always', async () => {
  const run = await runExample('jetstream', '@nats-io');
  expect(run.output).toMatch(/default: \d+ of \d+ acknowledged writes lost/);
  expectLostTails(run, ['default']);
  expect(run.lanes['sync-always']).toEqual(['acknowledged']);
  if (process.env.UPDATE_SCREENSHOT) await savePicture(run.html);
});
