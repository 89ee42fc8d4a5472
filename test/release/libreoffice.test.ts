/** A CSV export is opened and saved by LibreOffice Calc, and imported again. */

import { execFile } from 'node:child_process';
import { createReadStream, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Entry } from '../../apps/cli/files/entry.js';
import { headOf, readEntries, textOfEntry } from '../../apps/cli/files/formats.js';
import { directory } from '../apps/cli/kv.js';
import { CONVERTED_CELLS, PLAIN_CELLS } from '../apps/cli/spreadsheet-cells.js';
import { needs, program } from '../support/needs.js';

const RUN_MS_MAX = 240_000;

const ENTRIES: readonly Entry[] = [
  ...[...CONVERTED_CELLS, ...PLAIN_CELLS].map((text) => ({ key: text, value: text })),
  { key: 'paused', value: 'x', ttlMs: 86_400_000, pauseTtl: true },
  { key: 'dated', value: 'x', expiresAt: Date.UTC(2099, 2, 4, 10, 30, 15, 123) },
];

/** The language is a Windows locale id. Special numbers are dates, times and booleans. */
const CASES = [
  { locale: 'de-DE', language: 1031, detectsSpecialNumbers: false },
  { locale: 'de-DE', language: 1031, detectsSpecialNumbers: true },
  { locale: 'en-US', language: 1033, detectsSpecialNumbers: true },
];

function writeProfile(folder: string, locale: string): void {
  mkdirSync(join(folder, 'user'), { recursive: true });
  writeFileSync(
    join(folder, 'user', 'registrymodifications.xcu'),
    `<oor:items xmlns:oor="http://openoffice.org/2001/registry">
      <item oor:path="/org.openoffice.Setup/L10N">
        <prop oor:name="ooSetupSystemLocale" oor:op="fuse"><value>${locale}</value></prop>
      </item>
    </oor:items>`,
  );
}

for (const { locale, language, detectsSpecialNumbers } of CASES)
  needs(program('soffice')).serial(
    `an export survives LibreOffice in ${locale}, ${detectsSpecialNumbers ? 'with' : 'without'} special numbers`,
    async (t) => {
      t.timeout(RUN_MS_MAX);
      const cwd = await directory(t);
      writeProfile(join(cwd, 'profile'), locale);
      const rows = ENTRIES.map((entry) => textOfEntry('csv', entry));
      // This row bypasses the escapes, to prove that the locale is in effect.
      writeFileSync(join(cwd, 'keys.csv'), `${headOf('csv')}"control","0.125"\n${rows.join('')}`);
      // The filters' options begin with a comma, a double quote, UTF-8 and the first line.
      const options = [
        `-env:UserInstallation=${pathToFileURL(join(cwd, 'profile')).href}`,
        `--infilter=CSV:44,34,76,1,,${language},false,${detectsSpecialNumbers}`,
        ...['--headless', '--convert-to', 'csv:Text - txt - csv (StarCalc):44,34,76,1,,0,false,true,true'],
        ...['--outdir', 'saved', 'keys.csv'],
      ];
      await promisify(execFile)('soffice', options, { cwd });
      const saved: Entry[] = [];
      for await (const { entry } of readEntries(createReadStream(join(cwd, 'saved', 'keys.csv'))))
        saved.push(entry);
      t.deepEqual(saved, [{ key: 'control', value: locale === 'de-DE' ? '125' : '0.125' }, ...ENTRIES]);
    },
  );
