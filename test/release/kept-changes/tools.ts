/** The same tasks, as a person does them with the SDK, with `kv`, and in the console. */

import type { ExecutionContext } from 'ava';
import type { Browser, Page } from 'playwright-core';
import { KVClient } from 'quorumkv-client';
import { runKv, STEP_MS_MAX } from '../../backup/restore/steps.js';
import { pageOf } from '../../real/console/browser.js';

/** A user, and the only node that this user calls. */
export interface Login {
  readonly url: string;
  readonly token: string;
}

/** A tool works on one key. */
export interface Tool {
  readonly key: string;
  /** Makes a rule for the folder of the key. */
  keep(login: Login): Promise<unknown>;
  set(login: Login, value: string): Promise<unknown>;
  delete(login: Login): Promise<unknown>;
  /** The user and the kind of each change of the key, the newest first, such as `bob delete`. */
  versions(login: Login): Promise<string[]>;
  /** The same, from the changes of its folder. */
  changes(login: Login): Promise<string[]>;
  /** Undoes its deletion. */
  revert(login: Login): Promise<unknown>;
}

export async function withClient<T>(
  { url, token }: Login,
  work: (client: KVClient) => Promise<T>,
): Promise<T> {
  const client = new KVClient({ endpoints: url, auth: { token }, discovery: false, timeoutMs: STEP_MS_MAX });
  return work(client).finally(() => client.close());
}

export function createSdkTool(): Tool {
  const [prefix, key] = ['config/sdk/', 'config/sdk/db'];
  const collect = async (changes: AsyncIterable<{ user?: string; type: string }>): Promise<string[]> => {
    const lines = [];
    for await (const { user, type } of changes) lines.push(`${user} ${type}`);
    return lines;
  };
  return {
    key,
    keep: (login) => withClient(login, (client) => client.keepHistory(prefix)),
    set: (login, value) => withClient(login, (client) => client.set(key, value)),
    delete: (login) => withClient(login, (client) => client.delete(key)),
    versions: (login) => withClient(login, (client) => collect(client.history(key))),
    changes: (login) => withClient(login, (client) => collect(client.keptChanges(prefix))),
    revert: (login) => withClient(login, (client) => client.revert(key)),
  };
}

export function createKvTool(t: ExecutionContext): Tool {
  const [prefix, key] = ['config/kv/', 'config/kv/db'];
  const kv = async ({ url, token }: Login, ...args: string[]): Promise<string> => {
    const options = ['--no-discovery', '--output', 'table', '--timeout', `${STEP_MS_MAX}ms`];
    const { code, stdout, stderr } = await runKv(t, [...options, ...args], {
      KV_ENDPOINTS: url,
      KV_TOKEN: token,
    });
    t.is(code, 0, stderr);
    return stdout;
  };
  const readTable = (table: string): string[] =>
    [...table.matchAll(/Z │ (.*?) +│ (\w+)/g)].map(
      ([, by = '', type]) => `${by.replace(/ \(127\.[\d.]+\)$/, '')} ${type}`,
    );
  return {
    key,
    keep: (login) => kv(login, 'keep', prefix, '--changes', '20'),
    set: (login, value) => kv(login, 'set', key, value),
    delete: (login) => kv(login, 'delete', key),
    versions: async (login) => readTable(await kv(login, 'history', key)),
    changes: async (login) => readTable(await kv(login, 'history', '--prefix', prefix)),
    revert: (login) => kv(login, 'revert', key),
  };
}

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });

async function readList(page: Page, name: string): Promise<string[]> {
  const rows = page.getByRole('region', { name }).getByRole('listitem');
  await rows.first().waitFor();
  return (await rows.allInnerTexts()).map(
    (row) => `${/by (\w+) from 127\./.exec(row)?.[1]} ${row.includes('deleted') ? 'delete' : 'put'}`,
  );
}

export function createConsoleTool(t: ExecutionContext, browser: Browser): Tool {
  const [prefix, key] = ['config/console/', 'config/console/db'];
  const visit = async <T>({ url, token }: Login, work: (page: Page) => Promise<T>): Promise<T> => {
    const page = await pageOf(t, browser);
    page.on('dialog', (dialog) => void dialog.accept());
    await page.addInitScript(`sessionStorage.setItem('kv-token', ${JSON.stringify(token)})`);
    await page.goto(`${url}/ui/#/keys?prefix=${prefix}&key=${key}`);
    return work(page).finally(() => page.close());
  };
  return {
    key,
    keep: (login) =>
      visit(login, async (page) => {
        await button(page, 'Keep history').click();
        await button(page, 'Save the rule').click();
        await page.getByText('keeps 20 changes per key').waitFor();
      }),
    set: (login, value) =>
      visit(login, async (page) => {
        await button(page, /^(Write|Change)$/).click();
        await page.getByLabel('Value').fill(value);
        await button(page, 'Save').click();
        await page.locator('pre.value', { hasText: value }).waitFor();
      }),
    delete: (login) =>
      visit(login, async (page) => {
        await button(page, 'Delete').click();
        await button(page, 'Bring back').waitFor();
      }),
    versions: (login) => visit(login, (page) => readList(page, 'Versions')),
    changes: (login) => visit(login, (page) => readList(page, 'Latest changes')),
    revert: (login) =>
      visit(login, async (page) => {
        await button(page, 'Bring back').click();
        await page.getByText(`Brought ${key} back.`).waitFor();
      }),
  };
}
