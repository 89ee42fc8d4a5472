/** In a formatted file, only the statements of the top level begin a line with a letter. */
const STATEMENT_START = /^(?=[a-z])/im;
const DECLARATION = /^(?:async )?(?:const|function\*?|class) (\w+)/;
/** In a pattern of ava, an asterisk would also match other titles. */
const PLAIN_TEST = /^\w+(?:\.serial)?\(\s*(?:'([^'*\\]+)'|"([^"*\\]+)"),/;
const DECLARES_TESTS = /^(?:for \(|\w+(?:\.serial)?\(\s*['"`])/;

/**
 * The titles of the tests in this source that are the same at both sizes. They use `test/size.ts`
 * neither directly, nor through a constant or function of the file. If in doubt, it finds none.
 */
export function findFixedSizeTests(source) {
  const statements = source.split(STATEMENT_START).filter((text) => !/^(import |\/)/.test(text));
  const [names, sized] = [new Set(['bySize', 'longTest', 'thinOut']), new Set()];
  for (const name of names)
    for (const text of statements.filter((each) => new RegExp(`\\b${name}\\b`).test(each))) {
      sized.add(text);
      if (DECLARATION.test(text)) names.add(DECLARATION.exec(text)[1]);
      else if (!DECLARES_TESTS.test(text)) return [];
    }
  return statements.flatMap((text) =>
    sized.has(text) ? [] : (PLAIN_TEST.exec(text)?.slice(1).join('') ?? []),
  );
}
