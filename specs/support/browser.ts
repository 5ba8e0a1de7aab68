// Opens pages in Chromium, and collects their errors and requests.
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';

export { launchBrowser } from './chromium.ts';

export interface OpenPage {
  readonly page: Page;
  /** Uncaught exceptions and console errors, including violations of the content security policy. */
  readonly errors: readonly string[];
  /** The URL of every request. */
  readonly requests: readonly string[];
}

export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<OpenPage> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
  const errors: string[] = [];
  const requests: string[] = [];
  page.on('pageerror', (error) => errors.push(error.message));
  page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
  page.on('request', (request) => requests.push(request.url()));
  await page.goto(url);
  return { page, errors, requests };
}
