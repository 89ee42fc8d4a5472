/** Guesses which values should not be on a screen that others may see. It protects nothing else. */

const NOUNS =
  'pass(?:word|wd|phrase)|pwd|secret|token|credential|(?:api|access|private|signing|encryption)[ _.-]?key';

/** These words before "key" name no service, unlike the one in `stripe-key`. */
const HARMLESS_KEYS = 'my|cache|sort|partition|primary|routing|public';

const IN_NAME = [
  new RegExp(`(?:${NOUNS}|(?<![a-z])(?:pass|creds))s?(?![a-z])|\\.(?:key|pem)$`, 'i'),
  new RegExp(`(?<!${HARMLESS_KEYS})[ _-]key$`, 'i'),
  // An environment variable, such as STRIPE_KEY_LIVE.
  /_KEYS?(?![A-Z])/,
];

/** Repetitions are bounded or end at the next match, since a value may have megabytes. */
const IN_VALUE = [
  // A field of JSON, YAML or an environment file.
  new RegExp(String.raw`(?:${NOUNS})s?(?:[_-]?key)?\\?["']? {0,8}[:=]`, 'i'),
  /_KEYS?\\?["']? {0,8}[:=]/,
  // A URL with a password, which a preview may cut off. Digits at the end are a port.
  /:\/\/[^\s/:@"]*:(?:[^\s/@"]+@|(?!\d+$)[^\s/@"]+$)/,
  /-----BEGIN [A-Z ]{0,20}PRIVATE KEY/,
  // A JSON Web Token, and the keys of AWS, GitHub, Slack and Stripe.
  /\b(?:eyJ[\w-]{8,200}\.|AKIA[A-Z\d]{16}|gh[opsu]_\w{20}|xox[abp]-\w|[sr]k_(?:live|test)_\w)/,
];

/** @param text the value or its beginning; empty for a binary one */
export function looksSecret(key: string, text: string): boolean {
  const words = key.replace(/(?<=[a-z])(?=[A-Z])/g, ' ');
  return IN_NAME.some((pattern) => pattern.test(words)) || IN_VALUE.some((pattern) => pattern.test(text));
}
