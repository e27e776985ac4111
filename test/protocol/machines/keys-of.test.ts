/**
 * The keys that a path depends on. A linearizable read waits only for these keys, so none may be
 * missing.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'

const PATHS: [machine: string, path: string, keys: string[] | undefined][] = [
  ['ledger', 'acct:alice', ['acct:alice']],
  ['ledger', 'accounts', undefined],
  ['documents', 'doc:1', ['doc:1']],
  ['documents', 'doc:1,2', ['doc:1', 'doc:2']],
  ['documents', 'version:1', ['doc:1']],
  ['documents', 'docs:o', undefined],
  ['documents', 'documents', undefined],
  ['append', 'log:a:b', ['a:b']],
  ['append', 'logs', undefined],
]

for (const [machine, path, keys] of PATHS)
  test(`${machine}: ${path}`, () => assert.equal(machineByName(machine).keysOf?.(path), keys))

test.run()
