// runs in CI
/** Nobody reads or acts as another account, whatever an issuer or a device sends. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppTestKit, publicKeyOf } from '../../src/app-testing.js'
import { outcomeOf } from '../../src/lib/app/machine/failures.js'
import type { TestKit } from '../../src/lib/tools/test-kit/test-kit.js'
import { codeOf, idsOf, initialValues, notesFile, openNotes } from './notes-kit.js'

/** Sends what a login server would, with a login that is later than every sign-out of the kit. */
function send(kit: TestKit, key: string, op: string, fields: object): string {
  const payload = { op: `account.${op}`, signedInAtMs: 1000, atMs: 500, ...fields }
  return codeOf(outcomeOf(kit.submit(payload, { as: key })))
}

test('a second device is the same account, and no other key is', async () => {
  const { app, ann, bob } = await openNotes()
  ann.submit('write', { id: 'a' })
  const phone = app.signIn('ann@north', { device: 'phone' })
  assert.equal(phone.submit('whoAmI', {}), { ok: true, result: 'ann@north' })
  assert.is(phone.get('note', ['ann@north', 'a'])?.id, 'a')
  const others = [bob, app.signIn('ann@south'), app.signIn('an@north'), app.stranger('eve')]
  for (const other of [...others, app.stranger('north-login')]) {
    assert.throws(() => other.get('note', ['ann@north', 'a']), /not granted/)
    assert.throws(() => other.list('note.byRank', ['ann@north']), /not granted/)
    assert.throws(() => other.list('counter', ['private']), /not granted/)
  }
  assert.is(codeOf(app.stranger('eve').submit('whoAmI', {})), 'SIGNED_OUT')
})

test('a lying issuer has power only over its own accounts and their keys', async () => {
  const { kit, ann } = await openNotes()
  const device = publicKeyOf('eve')
  for (const key of ['south-login', 'ann@north', 'eve'])
    for (const op of ['enrol', 'forget', 'ban', 'unban']) {
      assert.is(send(kit, key, op, { account: ann.account, device }), 'NOT_ISSUER')
      assert.equal(kit.findKeys({ op: `account.${op}`, account: ann.account }, { as: key }), ['issuer:north'])
    }
  const enrol = (fields: object) => send(kit, 'south-login', 'enrol', { account: 'x@south', device, ...fields })
  for (const account of ['ann@north@south', 'ann@north:note@south', 'team/red@south', '@south', 'public', 1])
    assert.is(enrol({ account }), 'INVALID_INPUT')
  assert.is(enrol({ account: 'x@nobody' }), 'NOT_ISSUER')
  assert.is(enrol({ device: 'all' }), 'INVALID_INPUT')
  assert.is(enrol({ signedInAtMs: 'now' }), 'INVALID_INPUT')
  assert.is(enrol({ device: ann.publicKey }), 'KEY_REFUSED')
  assert.is(send(kit, 'north-login', 'enrol', { account: 'bob@north', device: ann.publicKey }), 'KEY_REFUSED')
  send(kit, 'south-login', 'forget', { account: 'x@south', device: ann.publicKey })
  assert.equal(ann.submit('whoAmI', {}), { ok: true, result: ann.account })
  assert.is(enrol({}), 'ok')
  assert.ok(kit.get('account:north:ann', { as: 'north-login' }))
  assert.throws(() => kit.get('account:north:ann', { as: 'south-login' }), /not granted/)
})

test('a key that has grants of its own cannot be enrolled, and so cannot lose them', async () => {
  const kiosk = publicKeyOf('kiosk')
  const { kit } = await AppTestKit.open(notesFile(2), {
    initialValues: { ...initialValues(), [`musig:reader:${kiosk}`]: ['in:public:*'] },
  })
  for (const device of [kiosk, publicKeyOf('north-login')])
    assert.is(send(kit, 'south-login', 'enrol', { account: 'x@south', device }), 'KEY_REFUSED')
  send(kit, 'south-login', 'forget', { account: 'x@south' })
  assert.equal(kit.get(`musig:reader:${kiosk}`), ['in:public:*'])
})

test('a lost device stays out, with its old key and with its old login', async () => {
  const { app, kit, ann } = await openNotes()
  const phone = app.signIn(ann.account, { device: 'phone' })
  ann.submit('join', { team: 'red' })
  const asIssuer = (op: string, fields: object) => send(kit, 'north-login', op, { account: ann.account, ...fields })
  asIssuer('forget', { device: phone.publicKey, atMs: 500 })
  assert.is(codeOf(phone.submit('whoAmI', {})), 'SIGNED_OUT')
  assert.is(kit.get(`musig:reader:${phone.publicKey}`), undefined)
  assert.is(asIssuer('enrol', { device: phone.publicKey }), 'KEY_REFUSED')
  asIssuer('forget', { device: phone.publicKey, atMs: 100 })
  assert.is(asIssuer('enrol', { device: publicKeyOf('new'), signedInAtMs: 500 }), 'SIGNED_OUT')
  assert.is(asIssuer('enrol', { device: publicKeyOf('new'), signedInAtMs: 501 }), 'ok')
  assert.is(codeOf(ann.submit('whoAmI', {})), 'ok')
  asIssuer('forget', { atMs: Number.MAX_SAFE_INTEGER })
  assert.is(codeOf(ann.submit('whoAmI', {})), 'SIGNED_OUT')
  assert.is(asIssuer('enrol', { device: publicKeyOf('later'), signedInAtMs: kit.timeMs + 600_001 }), 'ok')
})

test('a ban stops all devices, and the account keeps its groups', async () => {
  const { app, kit, ann, bob } = await openNotes()
  const phone = app.signIn(ann.account, { device: 'phone' })
  ann.submit('join', { team: 'red' })
  app.ban(ann.account)
  bob.submit('invite', { account: ann.account, group: 'team/blue' })
  assert.throws(() => app.signIn(ann.account, { device: 'new' }), /BANNED/)
  app.unban(ann.account)
  for (const device of [ann, phone]) {
    assert.is(codeOf(device.submit('whoAmI', {})), 'SIGNED_OUT')
    assert.is(kit.get(`musig:reader:${device.publicKey}`), undefined)
  }
  assert.equal(app.signIn(ann.account, { device: 'new' }).list('note', ['team/red']).rows, [])
})

test('a sixth device displaces the first, whose key no account can use again', async () => {
  const { app, ann } = await openNotes()
  for (const i of [1, 1, 2, 3, 4, 4]) app.signIn(ann.account, { device: `device ${i}` })
  assert.is(codeOf(ann.submit('whoAmI', {})), 'ok')
  app.signIn(ann.account, { device: 'device 5' })
  assert.is(codeOf(ann.submit('whoAmI', {})), 'SIGNED_OUT')
  assert.throws(() => ann.list('note', [ann.account]), /not granted/)
  for (const account of ['eve@south', ann.account] as const)
    assert.throws(() => app.signIn(account, { device: ann.account }), /KEY_REFUSED/)
})

test('a group holds for present and later devices, until the account leaves it', async () => {
  const { app, ann, bob } = await openNotes()
  bob.submit('join', { team: 'red' })
  bob.submit('write', { team: 'red', id: 'plan' })
  assert.is(codeOf(ann.submit('write', { team: 'red', id: 'x' })), 'FORBIDDEN')
  for (const account of [ann.account, 'new@south'] as const) bob.submit('invite', { account, group: 'team/red' })
  const devices = [ann, app.signIn(ann.account, { device: 'phone' })]
  for (const device of [...devices, app.signIn('new@south')])
    assert.equal(idsOf(device.list('note', ['team/red'])), ['plan'])
  ann.submit('leave', { team: 'red' })
  for (const device of [...devices, app.signIn(ann.account, { device: 'tablet' })])
    assert.throws(() => device.list('note', ['team/red']), /not granted/)
})

test('no name of a group reaches another scope, or spoils later enrolments', async () => {
  const { app, bob } = await openNotes()
  for (const group of ['ann@north', 'private', '', 'team/a:note', 'team/*', 'team/e\u0301', `team/${'x'.repeat(128)}`])
    assert.is(codeOf(bob.submit('invite', { account: 'new@north', group })), 'INVALID_INPUT')
  app.signIn('new@north')
})

test('five devices with 100 groups fit the budget of a new project', async () => {
  const { app, kit, ann } = await openNotes()
  const deps = [`device:${ann.publicKey}`, 'account:north:ann', `musig:reader:${ann.publicKey}`]
  function join(i: number): string {
    const group = `${'x'.repeat(16)}/${`${i}`.padStart(64, 'x')}`
    return codeOf(outcomeOf(kit.submit({ op: 'invite', account: ann.account, group }, { as: ann.account, deps })))
  }
  for (let i = 0; i < 100; i++) assert.is(join(i), 'ok')
  assert.is(join(100), 'TOO_MANY_GROUPS')
  for (let i = 0; i < 5; i++) app.signIn(ann.account, { device: `device ${i}` })
  app.ban(ann.account)
})

test('an issuer’s key can be replaced', async () => {
  const { app, kit, ann } = await openNotes()
  assert.is(codeOf(ann.submit('setIssuer', { name: 'north', publicKey: ann.publicKey })), 'FORBIDDEN')
  app.service('admin').submit('setIssuer', { name: 'north', publicKey: publicKeyOf('new') })
  assert.throws(() => app.signIn('cy@north'), /NOT_ISSUER/)
  assert.throws(() => kit.get('account:north:ann', { as: 'north-login' }), /not granted/)
  assert.ok(kit.get('account:north:ann', { as: 'new' }))
  app.signIn('cy@north', { issuerKey: 'new' })
})

test.run()
