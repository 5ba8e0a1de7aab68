// The last lines of deleted pods in the dashboard, in Chromium.
import { startCluster } from 'troupe';
import { launchBrowser, openPage } from '../support/browser.ts';
import { jobOf, workloadOf } from '../support/log-cluster.ts';

const MARKUP = '<img src=x onerror="document.title=1">';

test('a failed Job shows its deleted pod beside the map, and a Deployment lets the user choose one', async () => {
  const images = {
    failing: { run: { log: [`no such table ${MARKUP}`], exitAfterMs: 50, exitCode: 3 } },
    ...Object.fromEntries(['v1', 'v2', 'v3'].map((name) => [name, { run: { log: [`${name} started`] } }])),
  };
  await using browser = await launchBrowser();
  await using cluster = await startCluster({ nodes: 2, images });
  await cluster.apply(jobOf('night', 'failing') as never);
  await expect(cluster.resource('jobs').ref('night').untilComplete()).rejects.toThrow('has failed');
  for (const image of ['v1', 'v2', 'v3']) {
    await cluster.apply(workloadOf('Deployment', image) as never);
    await cluster.resource('deployments').ref('web').rollout.untilComplete();
  }
  const { url } = await cluster.dashboard();
  const { page, errors } = await openPage(browser, url.replace('map?', 'map?object=jobs.default.night&'));
  const lines = page.getByLabel('Deleted pods').locator('pre');
  expect(await lines.textContent()).toBe(`no such table ${MARKUP}\n`);
  expect(await page.getByLabel('Deleted pod', { exact: true }).textContent()).toMatch(
    /^night-\w+\/main: exit code 3/,
  );

  await page.goto(url.replace('map?', 'actor?object=deployments.default.web&'));
  await page.getByRole('link', { name: 'Deleted pods' }).click();
  await lines.getByText('v2 started').waitFor();
  await page.getByLabel('Deleted pod', { exact: true }).selectOption({ index: 1 });
  await lines.getByText('v1 started').waitFor();
  expect(errors).toEqual([]);
}, 120_000);
