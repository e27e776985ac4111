// runs in CI
/**
 * The pure entry point bundles for a browser without Node modules, and gives the same results there
 * as in Node. To print sizes and times: `node --import tsx test/package/browser.test.ts`.
 */
// time limit: 300 s
import { fileURLToPath } from 'node:url'
import { type BuildOptions, build } from 'esbuild'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import * as pure from '../../src/pure.js'
import { longTest } from '../long-run.js'
import { skipped } from '../skip.js'
import { chromiumPath, withChromium } from './chromium.js'
import { INPUT } from './documents.js'
import { everything } from './everything.js'
import { Project } from './packed.js'

/** The dependencies that the bundle may contain. Adding one must be a deliberate decision. */
const PACKAGES = [
  '@noble/curves',
  '@noble/hashes',
  'cborg',
  'd3-hierarchy',
  'd3-path',
  'd3-shape',
  'fast-string-truncated-width',
  'fast-string-width',
  'tinyqueue',
]

const project = new Project()
test.after(() => project.remove())

/**
 * Bundles a program for a browser, using the packed package. Throws if the program needs Node or a
 * package that is not listed.
 */
async function bundle(source: string, options: BuildOptions = {}): Promise<string> {
  const { outputFiles, metafile } = await build({
    stdin: { contents: source, resolveDir: project.folder },
    bundle: true,
    minify: true,
    platform: 'browser',
    target: 'es2022',
    format: 'esm',
    write: false,
    metafile: true,
    logLevel: 'silent',
    ...options,
  })
  const packages = Object.keys(metafile?.inputs ?? {}).map(
    (path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1],
  )
  assert.equal(
    [...new Set(packages)].filter((name) => name !== undefined && name !== 'musig-paxos' && !PACKAGES.includes(name)),
    [],
  )
  return outputFiles?.[0]?.text ?? ''
}

test('the whole pure entry point bundles without Node modules', async () => {
  const code = await bundle("export * from 'musig-paxos/pure'")
  assert.not.match(code, /require\("(node:)?(fs|crypto|http|path|buffer|stream)"\)|from"node:/)
})

test('the client bundles for a browser, and uses nothing of Node', async () => {
  const code = await bundle("export { Client, newTransaction, readManifest } from 'musig-paxos/browser'")
  assert.equal(code.match(/(?<![.\w])(Buffer\.\w+|process\.\w+|setImmediate)|\.(unref|refresh)\(\)/g), null)
})

test('the entry for Node does not bundle for a browser: the check above can fail', async () => {
  const reason = await bundle("export { Client } from 'musig-paxos'").then(
    () => 'it was bundled',
    (error: unknown) => String(error),
  )
  assert.match(reason, /Could not resolve "node:/)
})

if (chromiumPath === undefined) {
  skipped(
    1,
    'no chromium on this machine: the pure entry was bundled for a browser and not run in one (apt-get install chromium)',
    'chromium',
  )
} else {
  longTest('the library gives the same results in a browser as in Node, and its diagrams render', async () => {
    const program = fileURLToPath(new URL('everything.ts', import.meta.url))
    const source = `export * from 'musig-paxos/pure'\nexport { everything } from ${JSON.stringify(program)}`
    const code = await bundle(source, { format: 'iife', globalName: 'library' })
    await withChromium(async (browser) => {
      const page = await browser.newPage()
      const errors: string[] = []
      page.on('pageerror', (error) => errors.push(String(error)))
      await page.addScriptTag({ content: code })
      const there = await page.evaluate(`library.everything(library, ${JSON.stringify(INPUT)})`)
      const here = JSON.parse(JSON.stringify(everything(pure, INPUT)))
      assert.equal(JSON.parse(JSON.stringify(there)), here)
      assert.equal(
        here.verdicts.map(({ valid, path }: pure.CertificateVerdict) => [valid, path]),
        [
          [true, 'fast'],
          [true, 'slow'],
          [false, 'slow'],
        ],
      )
      const drawn = `(() => { document.body.innerHTML = ${JSON.stringify(here.svg[0])}; return [...document.querySelectorAll('svg text')].filter((text) => text.getBoundingClientRect().width > 0).length })()`
      assert.ok(Number(await page.evaluate(drawn)) > 20, 'the texts of the line diagram take room')
      const times = `(() => {
        const time = (work) => { const begun = performance.now(); work(); return Math.round(performance.now() - begun) }
        const input = ${JSON.stringify(INPUT)}
        let manifest
        const load = time(() => { manifest = library.loadManifest(input.manifest) })
        const all = [input.fast, input.slow].map((one) => Array.from({ length: 5 }, () => time(() => library.verifyCertificate(manifest, one))).sort((a, b) => a - b)[2])
        return \`manifest of 5 signers \${load} ms, fast certificate of two messages \${all[0]} ms, slow one \${all[1]} ms (medians of 5)\`
      })()`
      process.stdout.write(`in the browser: ${await page.evaluate(times)}\n`)
      assert.equal(errors, [])
    })
  })
}

test.run()
