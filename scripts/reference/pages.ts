/** Every generated file of the manual, by its path from the root of the repository. */

import { readFileSync } from 'node:fs';
import { ROUTES } from '../../server/http/routes/index.js';
import { openApiDocument } from '../../server/http/schema/openapi.js';
import { cliPage, programsPage } from './commands.js';
import { httpPages, type OpenApiDocument } from './http.js';
import { limitsPage } from './limits.js';
import { metricsPage } from './metrics.js';
import { clientPage, nodePage, testingPage } from './sdk.js';
import { settingsPage } from './settings.js';

export async function generatePages(): Promise<ReadonlyMap<string, string>> {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
  const openApi = `${JSON.stringify(openApiDocument(ROUTES, version), undefined, 2)}\n`;
  const http = httpPages(JSON.parse(openApi) as OpenApiDocument);
  return new Map([
    // Beside the SDK, so that its package contains it.
    ['client/REFERENCE.md', clientPage()],
    ['docs/openapi.json', openApi],
    ['docs/reference/cli.md', cliPage()],
    ...[...http].map(([file, text]) => [`docs/reference/${file}`, text] as const),
    ['docs/reference/limits.md', limitsPage()],
    ['docs/reference/metrics.md', await metricsPage()],
    ['docs/reference/node.md', nodePage()],
    ['docs/reference/programs.md', programsPage()],
    ['docs/reference/settings.md', settingsPage()],
    ['docs/reference/testing.md', testingPage()],
  ]);
}
