import { PassThrough } from 'node:stream';
import test from 'ava';
import { loadConfig } from '../../../configs/load.js';
import { LogOutput } from '../../../server/log-output.js';
import { createLogger } from '../../../server/node-runner.js';

const MESSAGE = 'é\n\u001b[2J';

function logWarning(sample: string, isTTY: boolean) {
  const stream = Object.assign(new PassThrough(), { isTTY });
  const output = new LogOutput(stream);
  let recorded = '';
  output.onLine = (line) => void (recorded = line);
  createLogger(loadConfig(`configs/${sample}.yaml`, {}), output).warn({ key: '\u009b\u202e' }, MESSAGE);
  return { printed: String(stream.read()), recorded };
}

test('the sample files log readable lines to a terminal, with control characters escaped', (t) => {
  for (const sample of ['config1', 'config2', 'config3']) {
    const { printed, recorded } = logWarning(sample, true);
    t.is(
      printed.replace(/^\[\d\d:\d\d:\d\d\.\d{3}\] /, ''),
      'WARN: é\\u000a\\u001b[2J {"key":"\\u009b\\u202e"}\n',
    );
    t.like(JSON.parse(recorded), { msg: MESSAGE });
  }
});

test('the log is JSON by default, and in a pipe', (t) => {
  for (const { printed } of [logWarning('default', true), logWarning('config1', false)])
    t.like(JSON.parse(printed), { level: 40, msg: MESSAGE });
});
