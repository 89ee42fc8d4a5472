import type { ComponentChildren } from 'preact';

interface FactProps {
  readonly name: string;
  /** A second line. */
  readonly note?: ComponentChildren;
  /** Takes two columns. */
  readonly isWide?: boolean;
  readonly children: ComponentChildren;
}

/** An item of a `<dl class="facts">`; a dash stands for an unknown value. */
export function Fact({ name, note, isWide = false, children }: FactProps) {
  return (
    <div class={isWide ? 'wide' : undefined}>
      <dt>{name}</dt>
      <dd>
        {children ?? '–'}
        {note !== undefined && <small>{note}</small>}
      </dd>
    </div>
  );
}
