/** Installs the Python client into a virtual environment, without a package index. */
import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** The system's own Python, because only it sees the packages that `apt-get` installs. */
const SYSTEM_PYTHON = '/usr/bin/python3'
const FIND_PACKAGES = `from importlib.util import find_spec
assert all(map(find_spec, ['cryptography', 'pip', 'setuptools', 'venv', 'wheel']))`

/** Why the client cannot be installed on this machine, if it cannot. */
export const pythonProblem =
  spawnSync(SYSTEM_PYTHON, ['-c', FIND_PACKAGES]).status === 0
    ? undefined
    : 'Python lacks packages (apt-get install python3-cryptography python3-pip python3-setuptools python3-wheel)'

/** The environment in which pip uses only what the system has. */
export const OFFLINE_PIP = { PIP_NO_INDEX: '1', PIP_DISABLE_PIP_VERSION_CHECK: '1' }

/** Creates a virtual environment in `folder`, installs `source`, and returns its Python. */
export async function installClient(folder: string, source: string): Promise<string> {
  const run = promisify(execFile)
  const python = join(folder, 'bin', 'python3')
  await run(SYSTEM_PYTHON, ['-m', 'venv', '--system-site-packages', '--without-pip', folder])
  await run(python, ['-m', 'pip', 'install', '--no-build-isolation', source], {
    env: { ...process.env, ...OFFLINE_PIP },
  })
  return python
}
