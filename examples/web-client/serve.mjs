// Bundles and serves the page for a local cluster. Requires: npm install musig-paxos esbuild
//
//   musig cluster up
//   musig access add page --role submit --origin http://localhost:8080 --file CLUSTER_FOLDER/access.json
//   node serve.mjs CLUSTER_FOLDER page.token [PORT] [PAGE_FOLDER]
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join, resolve } from 'node:path'
import { build } from 'esbuild'

const [folder, tokenFile, port = '8080', pageFolder = import.meta.dirname] = process.argv.slice(2)
if (!tokenFile) {
  console.error('usage: node serve.mjs CLUSTER_FOLDER TOKEN_FILE [PORT] [PAGE_FOLDER]')
  process.exit(2)
}
const own = (name) => resolve(pageFolder, name)
const read = (name) => JSON.parse(readFileSync(join(folder, name), 'utf8'))

const cluster = read('cluster.json')
const manifest = read(cluster.epochs.at(-1)?.manifest ?? cluster.manifest)
const addresses = manifest.signers.map(
  ({ publicKey }) => cluster.signers.find((one) => one.publicKey === publicKey).url,
)
const token = readFileSync(tokenFile, 'utf8').trim()
// The token is in the HTML and not in the script, because any other page may load a script.
const settings = JSON.stringify({ addresses, manifest, token })
const page = readFileSync(own('page.html'), 'utf8').replace('"SETTINGS"', () => settings.replaceAll('<', '\\u003c'))

const { outputFiles } = await build({
  entryPoints: [own('page.js')],
  bundle: true,
  minify: true,
  platform: 'browser',
  format: 'esm',
  write: false,
})

createServer((request, response) => {
  const { url, headers } = request
  if (headers.host !== `localhost:${port}`) response.writeHead(403).end(`Open http://localhost:${port}`)
  else if (url.split('?')[0] === '/') response.writeHead(200, { 'content-type': 'text/html' }).end(page)
  else if (url === '/page.js') response.writeHead(200, { 'content-type': 'text/javascript' }).end(outputFiles[0].text)
  else response.writeHead(404).end()
}).listen(Number(port), '127.0.0.1', () => console.log(`http://localhost:${port}`))
