import { tableTest } from '../../support/size.js';
import { PARSER_NAMES, fuzzParser } from './parsers.js';

for (const name of PARSER_NAMES)
  tableTest(`damaged input to ${name}`, async (t) => {
    await t.notThrowsAsync(fuzzParser(name, 300, 1));
  });
