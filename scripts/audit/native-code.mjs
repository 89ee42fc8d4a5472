/**
 * The C and C++ code that is compiled into the binaries of `dist/vendor/`. No manifest names it, so
 * this list follows the build files of each package and the symbols of its binaries. It leaves out
 * Node.js itself and the runtime libraries of the compilers.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

const MODULES = path.join(import.meta.dirname, '../../node_modules');

/** Undefined if the file is missing, as after an update that was not checked yet. */
function read(file, encoding = 'utf8') {
  const absolute = path.resolve(MODULES, file);
  return existsSync(absolute) ? readFileSync(absolute, encoding) : undefined;
}

const readTerms = (license) => read(path.join(import.meta.dirname, `licenses/${license}.txt`));
const readVersion = (file, pattern) =>
  pattern
    .exec(read(file, 'latin1') ?? '')
    ?.slice(1)
    .join('.');

const APACHE = read('rocksdb-native/LICENSE');
const LEVELDB_FOLDER = readdirSync(path.join(MODULES, 'classic-level/deps/leveldb')).find((name) =>
  name.startsWith('leveldb-'),
);
const LEVELDB_LICENSE = read(`classic-level/deps/leveldb/${LEVELDB_FOLDER}/LICENSE`);

function describeHolepunch(name, pin) {
  return {
    name,
    repository: `holepunchto/${name}`,
    version: pin && readVersion('rocksdb-native/CMakeLists.txt', pin),
    license: 'Apache-2.0',
    copyright: 'Copyright Holepunch Inc',
    text: APACHE,
  };
}

/** Headers from npm. The binary was compiled elsewhere, with a version that is not known. */
function describeHeaders(name, repository, licenseFile) {
  return { name, repository, license: 'MIT', text: read(`${name}/${licenseFile}`) };
}

/**
 * A test fails once a package has another version than `checked`. Check its list again then, and
 * the versions that are written out in it. `product` is the vendor and the product of a CPE, by
 * which scanners find the advisories for C and C++ code.
 */
export const NATIVE_CODE = {
  'rocksdb-native': {
    checked: '3.18.1',
    parts: [
      {
        name: 'RocksDB',
        repository: 'facebook/rocksdb',
        product: 'facebook:rocksdb',
        tagPrefix: 'v',
        version: readVersion(
          'rocksdb-native/prebuilds/linux-x64/rocksdb-native.node',
          /rocksdb_build_git_tag:v([\d.]+)/,
        ),
        license: 'Apache-2.0',
        copyright: 'Copyright (c) 2011-present, Facebook, Inc.',
        description: 'It is offered under GPL-2.0 or Apache-2.0, and distributed here under Apache-2.0.',
        text: APACHE,
      },
      {
        name: 'LevelDB in RocksDB',
        repository: 'google/leveldb',
        license: 'BSD-3-Clause',
        description: 'RocksDB began as a fork of LevelDB, and keeps parts of it.',
        text: LEVELDB_LICENSE,
      },
      {
        name: 'xxHash',
        repository: 'Cyan4973/xxHash',
        product: 'cyan4973:xxhash',
        tagPrefix: 'v',
        // The function ROCKSDB_XXH_versionNumber of the binary returns 801.
        version: '0.8.1',
        license: 'BSD-2-Clause',
        copyright: 'Copyright (C) Yann Collet',
        description: 'RocksDB has a copy of it.',
        text: readTerms('BSD-2-Clause'),
      },
      {
        name: 'MurmurHash',
        repository: 'aappleby/smhasher',
        license: 'MIT',
        description:
          'RocksDB has a copy of it. Austin Appleby released it to the public domain, and under MIT.',
        text: readTerms('MIT'),
      },
      describeHolepunch('librocksdb', /librocksdb#(\w+)/),
      describeHolepunch('libjstl', /libjstl#(\w+)/),
      describeHolepunch('bare-compat-napi'),
    ],
  },
  'classic-level': {
    checked: '3.0.0',
    parts: [
      {
        name: 'LevelDB',
        repository: 'google/leveldb',
        product: 'google:leveldb',
        tagPrefix: 'v',
        version: LEVELDB_FOLDER?.replace('leveldb-', ''),
        license: 'BSD-3-Clause',
        text: LEVELDB_LICENSE,
      },
      {
        name: 'Snappy',
        repository: 'google/snappy',
        product: 'google:snappy',
        // The headers that classic-level has generated for it still say 1.1.4.
        version: '1.1.7',
        license: 'BSD-3-Clause',
        text: read('classic-level/deps/snappy/snappy/COPYING'),
      },
      describeHeaders('napi-macros', 'mafintosh/napi-macros', 'LICENSE'),
    ],
  },
  '@photostructure/sqlite': {
    checked: '1.2.1',
    parts: [
      {
        name: 'SQLite',
        repository: 'sqlite/sqlite',
        product: 'sqlite:sqlite',
        tagPrefix: 'version-',
        version: readVersion(
          '@photostructure/sqlite/src/upstream/sqlite3.h',
          /define SQLITE_VERSION +"([\d.]+)"/,
        ),
        // SPDX's name for the words with which SQLite is placed in the public domain.
        license: 'blessing',
        text: /The author disclaims[^]*?you give\./
          .exec(read('@photostructure/sqlite/src/upstream/sqlite3.h') ?? '')?.[0]
          .replaceAll(/^\*\* ?/gm, ''),
      },
      {
        name: 'node:sqlite',
        repository: 'nodejs/node',
        license: 'MIT',
        copyright: 'Copyright Node.js contributors',
        description: 'The binding is derived from this module of Node.js.',
        text: readTerms('MIT'),
      },
      describeHeaders('node-addon-api', 'nodejs/node-addon-api', 'LICENSE.md'),
      {
        name: 'tsup',
        repository: 'egoist/tsup',
        license: 'MIT',
        copyright: 'Copyright (c) EGOIST',
        description: 'This bundler has put a few lines of its own into the JavaScript of the binding.',
        text: readTerms('MIT'),
        inFiles: /\.mjs$/,
      },
    ],
  },
};
