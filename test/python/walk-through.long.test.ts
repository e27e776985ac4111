// time limit: 400 s
/** The walk-through with Python prints what its page says. */
import { chmodSync, mkdirSync, symlinkSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { BIN } from '../commands/musig.js'
import { blocksOf, pageText, runShell, succeeds } from '../docs/shell-examples.js'
import { Project } from '../package/packed.js'
import { skipped } from '../skip.js'
import { OFFLINE_PIP, pythonProblem } from './installed-client.js'

if (pythonProblem) skipped(1, pythonProblem, 'python3')
else if (!succeeds('/usr/bin/python3 -c "import ensurepip"'))
  skipped(1, 'venv has no pip (apt-get install python3-venv)', 'python3')
else
  test('Python submits a signed transaction, reads, follows a stream across a restart and verifies a proof', () => {
    const sections = pageText('reference/client-walk-throughs.md').split(/^## /m)
    const section = sections.find((one) => one.startsWith('Walk-through with Python')) ?? ''
    const project = new Project()
    const { folder } = project
    try {
      // The project stands in for a global installation.
      mkdirSync(join(folder, 'lib'))
      symlinkSync(join(folder, 'node_modules'), join(folder, 'lib', 'node_modules'))
      chmodSync(project.write('bin/musig', `#!/bin/sh\nexec '${process.execPath}' '${BIN}' "$@"\n`), 0o755)
      project.write('walk.py', blocksOf(section, 'python').join(''))
      const commands = `trap 'musig cluster rm --cluster api >&2' EXIT
        ${blocksOf(section, 'sh').join('')}
        echo ---; venv/bin/python3 walk.py
        musig verify proof payment.json --manifest $MUSIG_HOME/clusters/api/manifest.json >&2`
      const PATH = `${join(folder, 'bin')}${delimiter}${process.env['PATH']}`
      const output = runShell(commands, folder, { ...OFFLINE_PIP, PATH, HOME: folder, npm_config_prefix: folder })
      assert.is(output.split('---\n').at(-1), blocksOf(section, 'text').join(''))
    } finally {
      project.remove()
    }
  })

test.run()
