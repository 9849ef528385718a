/**
 * Opens the console in Chromium, and checks its pages with axe.
 * INVARIANT: a test fails if its page throws, violates the content security policy, shows an alert, or sends a request to
 * another origin.
 */
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { launchChromium } from '../support/chromium.ts';
import { soon } from '../support/wait.ts';

/** This only detects hangs. */
export const PATIENCE = { timeout: 60_000 };
/** Text that would leave an element and an alert behind if a page took it as markup. */
export const MARKUP = '"><img src=x onerror=alert(1)>';
export const PAGE_TITLES = ['Overview', 'Cluster', 'Hot spots', 'Keys', 'Queues', 'Playground'];

const WIDE = { width: 1280, height: 800 };
const NARROW = { width: 390, height: 800 };
const REPORT_VIOLATIONS = `addEventListener('securitypolicyviolation', (event) =>
  reportError(new Error('the policy ' + event.violatedDirective + ' blocked ' + event.blockedURI)))`;

let browser: Browser;

/** Runs one browser for all tests of a file. */
export function useChromium(): void {
  beforeAll(async () => {
    browser = await launchChromium();
  });
  afterAll(() => browser?.close());
}

/** Opens an empty tab with storage of its own, which is closed after the test. */
export async function openTab(): Promise<Page> {
  // The clusters of tests have their own CA.
  const context = await browser.newContext({
    viewport: WIDE,
    ignoreHTTPSErrors: true,
    reducedMotion: 'reduce',
  });
  onTestFinished(() => context.close());
  context.setDefaultTimeout(PATIENCE.timeout);
  return context.newPage();
}

/** Opens the console. */
export async function openConsole(url: string): Promise<Page> {
  const page = await openTab();
  const breaches: string[] = [];
  page.on('pageerror', (error) => breaches.push(`error: ${error.stack}`));
  page.on('dialog', (dialog) => breaches.push(`dialog: ${dialog.message()}`));
  page.on('request', (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) breaches.push(`request: ${request.url()}`);
  });
  onTestFinished(() => expect(breaches).toEqual([]));
  await page.addInitScript(REPORT_VIOLATIONS);
  await page.goto(url);
  return page;
}

/** Waits until an element's text matches. */
export async function expectText(locator: Locator, text: string | RegExp): Promise<void> {
  await soon(async () => expect((await locator.allInnerTexts()).join('\n')).toMatch(text), PATIENCE);
}

/** Waits until an element has the focus. */
export function expectFocus(locator: Locator): Promise<void> {
  return locator.and(locator.page().locator(':focus')).waitFor();
}

export const button = (page: Page | Locator, name: string | RegExp) =>
  page.getByRole('button', { name, exact: true });
export const card = (page: Page, name: string | RegExp) => page.getByRole('region', { name, exact: true });

/** Follows a link of the navigation, and waits until the page has loaded its data. */
export async function goTo(page: Page, title: string): Promise<void> {
  await page.getByRole('navigation').getByRole('link', { name: title }).click();
  await page.getByRole('heading', { level: 1, name: title }).waitFor();
  await soon(async () => expect(await page.getByText('Loading…').count()).toBe(0), PATIENCE);
}

/** Expects that no user's text has become an element. The only image of the console is its logo. */
export async function expectNoMarkup(page: Page): Promise<void> {
  expect(await page.locator('img:not(.brand > img)').count()).toBe(0);
}

/** Expects that axe finds nothing serious, and that nothing sticks out of the screen: light, dark, and at 390 pixels. */
export async function expectAccessible(page: Page): Promise<void> {
  if (!(await page.evaluate('"axe" in window'))) await page.evaluate(axe.source);
  for (const [colorScheme, size] of [
    ['dark', WIDE],
    ['dark', NARROW],
    ['light', NARROW],
    ['light', WIDE],
  ] as const) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
    const violations = await page.evaluate<axe.Result[]>(
      "axe.run({ resultTypes: ['violations'] }).then((result) => result.violations)",
    );
    const serious = violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .flatMap(({ id, nodes }) =>
        nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`),
      );
    const where = `${page.url()}, ${colorScheme}, ${size.width} pixels`;
    expect(serious, where).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth'), where).toBeLessThanOrEqual(
      size.width,
    );
  }
}
