/** The tables of methods and messages agree with the descriptors that are compiled into etcd. */

import { readFileSync } from 'node:fs';
import { inflateRawSync } from 'node:zlib';
import test from 'ava';
import descriptor, { type IDescriptorProto, type IFileDescriptorProto } from 'protobufjs/ext/descriptor.js';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { ENUMS, type MessageName, fieldsOf, isEnum, isMessage } from '../../api/etcd/messages.js';
import { METHOD_TYPES } from '../../api/etcd/methods.js';
import { AFTER_3_5 } from './etcd-products.js';
import { run } from './programs.js';

/** Go's generated code holds each `.proto` file as a descriptor, compressed by gzip. */
const GZIP_HEADER = Buffer.from('1f8b08000000000002ff', 'hex');
const SERVICES = /^(etcdserverpb|v3lockpb|v3electionpb)\./;
const SCALARS: Readonly<Record<number, string>> = {
  3: 'int64',
  4: 'uint64',
  8: 'bool',
  9: 'string',
  12: 'bytes',
  13: 'uint32',
};
const REPEATED = 3;

/** The fields of etcd that the table leaves out on purpose. */
const OMITTED = [
  // The call is refused.
  ...['DowngradeRequest.action', 'DowngradeRequest.version', 'DowngradeResponse.version'],
  // Members of etcd pass these to each other; clients send the password.
  ...['AuthUserAddRequest.hashedPassword', 'AuthUserChangePasswordRequest.hashedPassword'],
];

const served = METHOD_TYPES.filter(({ name }) => SERVICES.test(name) && !AFTER_3_5.has(name));

function findDescriptors(binary: Buffer): readonly (IFileDescriptorProto & { readonly bytes: Buffer })[] {
  const files = [];
  for (let at = binary.indexOf(GZIP_HEADER); at >= 0; at = binary.indexOf(GZIP_HEADER, at + 1)) {
    const bytes = inflateRawSync(binary.subarray(at + GZIP_HEADER.length));
    files.push({ ...(descriptor.FileDescriptorProto.decode(bytes) as IFileDescriptorProto), bytes });
  }
  return files;
}

const files = findDescriptors(readFileSync(await run(ROOT, ['sh', '-c', 'command -v etcd'])));
const messages = new Map<string, IDescriptorProto>();
const enums = new Map<string, Record<string, number>>();

function addTypes(
  scope: string,
  types: readonly IDescriptorProto[] = [],
  ofScope: IDescriptorProto['enumType'] = [],
): void {
  for (const { name, value = [] } of ofScope)
    enums.set(`${scope}.${name}`, Object.fromEntries(value.map((one) => [one.name!, one.number!])));
  for (const type of types) {
    messages.set(`${scope}.${type.name}`, type);
    addTypes(`${scope}.${type.name}`, type.nestedType, type.enumType);
  }
}
for (const file of files) addTypes(`.${file.package}`, file.messageType, file.enumType);

const methods = new Map(
  files
    .flatMap(({ package: scope, service = [], bytes }) =>
      service.flatMap(({ name, method = [] }) =>
        method.map((one) => [`${scope}.${name}/${one.name}`, { ...one, bytes }] as const),
      ),
    )
    .filter(([name]) => SERVICES.test(name)),
);

test('the table of methods has all calls of etcd, with their kinds and paths', (t) => {
  t.deepEqual(served.map(({ name }) => name).sort(), [...methods.keys()].sort());
  for (const { name, isStream, path } of served) {
    const { serverStreaming = false, bytes } = methods.get(name)!;
    t.is(isStream, serverStreaming, name);
    // etcd 3.5 gives it the path of `Hash`, so that it can't be reached; this is that of 3.6.
    if (path !== '/v3/maintenance/hashkv') t.true(bytes.includes(path), path);
  }
});

test('every message has the fields of etcd, with their numbers and types', (t) => {
  const visited = new Set<string>();
  const omitted = new Set<string>();
  const compare = (ours: MessageName, theirs: string): void => {
    if (visited.has(`${ours} ${theirs}`)) return;
    visited.add(`${ours} ${theirs}`);
    const { name: message, field: fields = [] } = messages.get(theirs)!;
    for (const { name } of fields)
      if (!fieldsOf(ours).some((field) => field.name === name)) omitted.add(`${message}.${name}`);
    for (const { name, id, type, isRepeated } of fieldsOf(ours)) {
      const where = `${message}.${name}`;
      if (AFTER_3_5.has(where)) continue;
      const real = fields.find((field) => field.name === name);
      t.deepEqual([id, isRepeated], [real?.number, real?.label === REPEATED], where);
      if (isMessage(type)) compare(type, real!.typeName!);
      else if (isEnum(type)) t.deepEqual<unknown, unknown>(ENUMS[type], enums.get(real!.typeName!), where);
      else t.is(type === 'id64' ? 'int64' : type, SCALARS[real!.type!]!, where);
    }
  };
  for (const { name, request, response } of served) {
    const { inputType, outputType } = methods.get(name)!;
    compare(request, inputType!);
    compare(response, outputType!);
  }
  t.deepEqual([...omitted].sort(), OMITTED.toSorted());
});
