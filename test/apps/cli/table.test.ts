import test from 'ava';
import { formatDuration } from '../../../api/format/format-duration.js';
import { MEMBER_HEAD } from '../../../apps/cli/cluster/status.js';
import { formatTable } from '../../../apps/cli/table.js';

const MEMBER = [
  'node2',
  'follower',
  '127.0.0.1:8090',
  'yes',
  '123456',
  '0',
  '0',
  '20ms',
  'yes',
  '-',
  '0.5.0',
];

test('a table fits the terminal, and keeps every cell whole', (t) => {
  for (const [columns, lineCount] of [
    [200, 5],
    [100, 3],
    [60, MEMBER.length],
  ]) {
    const text = formatTable(MEMBER_HEAD, [MEMBER], columns);
    const lines = text.trimEnd().split('\n');
    t.is(lines.length, lineCount!, text);
    t.true(
      lines.every((line) => line.length <= columns!),
      text,
    );
    t.true(
      MEMBER.every((cell) => text.includes(cell)),
      text,
    );
  }
});

test('a value that is wider than the terminal gets a line of its own', (t) => {
  // Each of these characters takes two columns.
  const value = '値'.repeat(60);
  t.is(
    formatTable(
      ['key', 'value'],
      [
        ['a', value],
        ['b', '1'],
      ],
      100,
    ),
    `key    a\nvalue  ${value}\n\nkey    b\nvalue  1\n`,
  );
});

test('a duration is shown in its two largest units', (t) => {
  t.deepEqual([0, 0.254, 999, 1500, 44_700, 90_000, 3_600_000, 255_054_901].map(formatDuration), [
    '0ms',
    '0.25ms',
    '999ms',
    '1.5s',
    '45s',
    '1min 30s',
    '1h',
    '2d 22h',
  ]);
});
