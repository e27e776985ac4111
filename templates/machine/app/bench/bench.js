/** `npm run bench` measures the application on a temporary cluster, with keys of its own. */
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BIN, KEYS, NEW_CLUSTER } from '../dev/settings.js'

const home = mkdtempSync(join(tmpdir(), 'musig-bench-keys-'))
process.on('exit', () => rmSync(home, { recursive: true, force: true }))
// Ctrl-C reaches the benchmark too, which needs time to stop its signers.
process.on('SIGINT', () => {})

function musig(args, stdio) {
  const env = { ...process.env, MUSIG_HOME: home, MUSIG_CLUSTER: undefined }
  const { status, stderr } = spawnSync(process.execPath, [BIN, ...args], { env, stdio })
  if (status === 0) return
  process.stderr.write(stderr ?? '')
  process.exit(status ?? 1)
}

for (const key of KEYS) musig(['keys', 'gen', '--kind', 'client', '--insecure', '--name', key], 'pipe')
musig(['bench', '-n', '4', ...NEW_CLUSTER, '--workload', 'bench/workload.js', ...process.argv.slice(2)], 'inherit')
