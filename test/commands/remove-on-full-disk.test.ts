// runs in CI
/** Users remove a cluster when their disk is full, and its client key must still be kept. */
import { spawnSync } from 'node:child_process'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'
import { Bench, BIN } from './musig.js'

const bench = new Bench()
const SCRIPT = `set -e
mount -t tmpfs -o size=20m none "$1"
export MUSIG_HOME="$1/home"
"$2" "$3" cluster up -n 1
"$2" "$3" tx open alice 1 || true
"$2" "$3" cluster down
rm "$MUSIG_HOME"/clusters/default/logs/*
cat /dev/zero > "$1/filler" 2> /dev/null || true
"$2" "$3" cluster rm
test -s "$MUSIG_HOME"/kept-keys/*.json
test -s "$MUSIG_HOME"/kept-keys/.gitignore`

test.after(() => bench.remove())

if (spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'none', bench.folder]).status === 0)
  test('cluster rm works on a full disk, and keeps the client key', () => {
    const args = ['-rm', 'sh', '-c', SCRIPT, 'sh', bench.folder, process.execPath, BIN]
    const { status, stderr } = spawnSync('unshare', args, { encoding: 'utf8' })
    assert.is(status, 0, stderr)
  })
else skipped(1, 'it needs a mount namespace')

test.run()
