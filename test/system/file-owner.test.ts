/** What root gives to the owner of a folder, and with which rights it continues as that owner. */
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { giveToOwnerOfFolder } from '../../src/lib/system/file-owner.js'
import { skipped } from '../skip.js'

const BECOME_OWNER = new URL('../../src/lib/tools/cli/become-owner.ts', import.meta.url)
const NOBODY = 65_534

if (process.getuid?.() === 0 && process.platform === 'linux') {
  const root = fs.mkdtempSync(join(tmpdir(), 'musig-owner-'))
  test.after(() => fs.rmSync(root, { recursive: true }))

  test('a link that takes the place of a user’s folder does not get that user a file of root', () => {
    const [users, moved, roots] = [join(root, 'user'), join(root, 'moved'), join(root, 'root')]
    for (const folder of [users, roots]) {
      fs.mkdirSync(folder, { mode: 0o700 })
      fs.writeFileSync(join(folder, 'file'), '')
    }
    fs.chownSync(users, NOBODY, NOBODY)
    const { lchownSync } = fs
    fs.lchownSync = (...given) => {
      fs.renameSync(users, moved)
      fs.symlinkSync(roots, users)
      lchownSync(...given)
    }
    try {
      syncBuiltinESMExports()
      giveToOwnerOfFolder(join(users, 'file'))
    } finally {
      fs.lchownSync = lchownSync
      syncBuiltinESMExports()
    }
    assert.equal([fs.statSync(join(roots, 'file')).uid, fs.statSync(join(moved, 'file')).uid], [0, NOBODY])
  })

  test('root continues with the groups of the owner, and not with the group of the folder', () => {
    const folder = join(root, 'home')
    fs.mkdirSync(folder, { mode: 0o700 })
    fs.chownSync(folder, NOBODY, 0)
    // Whether that user can read this installation does not matter here.
    const program = `
      const { becomeOwnerOf } = await import('${BECOME_OWNER}')
      try { becomeOwnerOf(process.argv[1]) } catch {}
      console.log(process.getgroups().sort().join(' '))`
    const output = (command: string, ...args: string[]) =>
      execFileSync(command, args, { encoding: 'utf8', stdio: 'pipe' }).trim().split(' ').sort()
    const groups = output(process.execPath, '--import', 'tsx', '--input-type=module', '--eval', program, folder)
    assert.equal(groups, output('id', '-G', `${NOBODY}`))
  })
} else skipped(2, 'it needs root on Linux')

test.run()
