/** The character that ends the name of a folder. The browser remembers the user's choice. */

const STORAGE_KEY = 'kv-separator';
const SEPARATORS = { '/': 'slash', ':': 'colon', '.': 'dot', '-': 'hyphen', _: 'underscore', '|': 'bar' };

export const readSeparator = (): string => localStorage.getItem(STORAGE_KEY) ?? '/';

/** The folder in which a key or a prefix ends: `app/` for `app/db`. */
export function findFolder(path: string, separator: string): string {
  return path.slice(0, path.lastIndexOf(separator) + 1);
}

interface SeparatorFieldProps {
  readonly separator: string;
  readonly onChange: (separator: string) => void;
}

export function SeparatorField({ separator, onChange }: SeparatorFieldProps) {
  const choose = (chosen: string): void => {
    onChange(chosen);
    localStorage.setItem(STORAGE_KEY, chosen);
  };
  return (
    <label class="separator">
      Separator
      <select value={separator} onChange={({ currentTarget }) => choose(currentTarget.value)}>
        {Object.entries(SEPARATORS).map(([character, name]) => (
          <option key={character} value={character}>
            {character} {name}
          </option>
        ))}
      </select>
    </label>
  );
}
