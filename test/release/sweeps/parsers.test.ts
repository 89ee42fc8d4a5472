import test from 'ava';
import { PARSER_NAMES, fuzzParser } from '../../robustness/fuzz/parsers.js';
import { scaled } from '../../real/store.js';

for (const name of PARSER_NAMES)
  test.serial(`much damaged input to ${name}`, (t) => t.notThrowsAsync(fuzzParser(name, scaled(20_000), 2)));
