import test from 'ava';
import { PARSER_NAMES, fuzzParser } from './parsers.js';

for (const name of PARSER_NAMES)
  test(`damaged input to ${name}`, (t) => t.notThrowsAsync(fuzzParser(name, 300, 1)));
