/** The package installs beside any React, and a framework can bundle its hooks for a server. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { packageFolder } from '../../src/lib/system/package-folder.js'

async function bundleHooks(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(packageFolder, 'dist/node/app-react.js')],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    external: ['react', '@chainsafe/*', 'sodium-native', 'koffi'],
    write: false,
    logLevel: 'silent',
  })
  return outputFiles[0]?.text ?? ''
}

test('npm accepts any React beside the package, also in a project that uses no hook', () => {
  const { peerDependencies } = JSON.parse(readFileSync(join(packageFolder, 'package.json'), 'utf8'))
  assert.equal(peerDependencies, { react: '*' })
})

test('with a React that is too old, a hook says which one it needs', async () => {
  const require = createRequire(import.meta.url)
  const oldReact = { version: '17.0.2', useState: (create: () => unknown) => [create()] }
  const module = { exports: { useConnection() {} } }
  const load = new Function('module', 'require', await bundleHooks())
  load(module, (name: string) => (name === 'react' ? oldReact : require(name)))
  assert.throws(() => module.exports.useConnection(), /need React 18 or later, not 17\.0\.2/)
})

// Next.js follows such a call, and cannot bundle what it finds.
test('the hooks reach no call that requires a native module by its name', async () => {
  assert.equal((await bundleHooks()).match(/(\)|require|import)\("(@chainsafe\/blst|sodium-native|koffi)"\)/g), null)
})

test.run()
