/**
 * A signer that sends itself SIGKILL at the first step of installing a snapshot that is not in a
 * list, and prints that step. Its arguments are its configuration and the list, as JSON.
 */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename } from 'node:path'
import type { ClusterFiles } from '../../node/cluster-fixture.js'
import { startLives } from '../../node/signers-fixture.js'

const [config, survived] = process.argv.slice(2).map((text) => JSON.parse(text))
const isInstalling = () => fs.readdirSync(config.store).some((name) => name.startsWith('incoming'))

function reach(action: string, path: unknown): void {
  const file = basename(String(path)).replace(/-[0-9a-f]+/, '-N')
  const step = `${action} ${file}`
  if (!/^(base|checkpoint$|incoming-|outlines|values)/.test(file) || survived.includes(step)) return
  if (!isInstalling() && !file.startsWith('incoming')) return
  fs.writeSync(1, step)
  process.kill(process.pid, 'SIGKILL')
}

const { openSync, mkdirSync, rmSync } = fs
const { rename, rm } = fs.promises
Object.assign(fs, {
  openSync(path: string, flags: string, mode: number) {
    const descriptor = openSync(path, flags, mode)
    if (flags === 'w+') reach('created', path)
    return descriptor
  },
  mkdirSync(path: string, options: fs.MakeDirectoryOptions) {
    const created = mkdirSync(path, options)
    if (created) reach('created', path)
    return created
  },
  rmSync(path: string, options: fs.RmOptions) {
    const existed = fs.existsSync(path)
    rmSync(path, options)
    if (existed) reach('deleted', path)
  },
})
fs.promises.rename = (from, to) => rename(from, to).then(() => reach('renamed', from))
fs.promises.rm = async (path, options) => {
  const existed = fs.existsSync(path)
  await rm(path, options)
  if (existed) reach('deleted', path)
}
syncBuiltinESMExports()

await startLives({ configs: [config] } as ClusterFiles, 0)
