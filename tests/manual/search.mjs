// search.mjs CHROMIUM PAGE QUERY: searches the manual without a network, and prints the results and all requests as JSON.
import { createRequire } from 'node:module';

const { chromium } = createRequire(new URL('../../build/third_party/', import.meta.url))('playwright-core');
const [executablePath, address, query] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND'] });
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(300_000);
  const requests = [];
  page.on('request', (request) => requests.push(request.url()));
  await page.goto(address);
  const field = page.getByPlaceholder('Search');
  await field.fill(query);
  await field.press('End');
  await page.getByText(/matching document/).waitFor();
  const results = await page.locator('.md-search-result__link').evaluateAll((links) => links.map((link) => link.pathname));
  console.log(JSON.stringify({ results, requests }));
} finally {
  await browser.close();
}
