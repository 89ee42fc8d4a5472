import { useMemo } from 'preact/hooks';
import type { WireValue } from '../../../../../api/types.js';
import { Escaped } from '../parts.js';
import { formatValue } from '../value.js';
import { compareValues, type DiffLine } from './differences.js';

interface DiffProps {
  /** Undefined if the key did not exist. */
  readonly before: WireValue | undefined;
  readonly after: WireValue | undefined;
}

export function Diff({ before, after }: DiffProps) {
  const differences = useMemo(
    () => compareValues(before, after),
    [before?.value, before?.valueBase64, after?.value, after?.valueBase64],
  );
  if (differences.status === 'equal') return <p class="muted">The values are the same.</p>;
  if (differences.status === 'different')
    return (
      <pre class={`diff ${(after ?? before)?.value === undefined ? 'binary' : ''}`} tabIndex={0}>
        {differences.lines.map((line, at) => (
          <Line key={at} {...line} />
        ))}
      </pre>
    );
  return (
    <>
      <p class="muted">
        {differences.status === 'too-many'
          ? 'There are too many differences to show.'
          : 'The values differ only after the bytes that are shown.'}
      </p>
      <WholeValue value={after ?? before} />
    </>
  );
}

export function WholeValue({ value }: { readonly value: WireValue | undefined }) {
  const formatted = useMemo(() => value && formatValue(value), [value?.value, value?.valueBase64]);
  if (formatted === undefined) return null;
  return (
    <pre class={`diff whole ${formatted.kind}`} tabIndex={0}>
      <Escaped text={formatted.text} isValue />
    </pre>
  );
}

function Line({ kind, parts }: DiffLine) {
  const Tag = kind === 'added' ? 'ins' : kind === 'removed' ? 'del' : 'span';
  return (
    <Tag class={kind}>
      {parts.map((part, at) => {
        if (part === '') return null;
        const text = <Escaped key={at} text={part} isValue />;
        return at % 2 === 0 ? text : <mark key={at}>{text}</mark>;
      })}
    </Tag>
  );
}
