/**
 * The browser script of the explorer's pages. It reloads the content of a live page every two
 * seconds (up to ten under load), while the page is visible and has no selected text. Focus, scroll
 * positions and open folds are preserved. The script also verifies certificates and receipts,
 * replays the arrival of votes, copies ids, and runs the forms.
 *
 * Actions need the secret that the sign-in page has stored (`sign-in.tsx`). Without it, the page hides
 * its forms.
 */
import { BASE_PATTERN } from './base-path.js'

export const LIVE_SCRIPT = `
const base = ${BASE_PATTERN}.exec(location.pathname)?.[0] ?? ''
let worker
let checks = 0
const unverified = new Map()
const showVerdict = ({ number, text, tone }) => {
  Object.assign(unverified.get(number), { textContent: text, className: tone })
  unverified.delete(number)
}
const verify = (target) => {
  worker ??= Object.assign(new Worker(base + '/certificate-worker.js'), {
    onmessage: ({ data }) => showVerdict(data),
    onerror: () => {
      for (const number of unverified.keys()) showVerdict({ number, text: 'This browser could not check it.', tone: 'warn' })
      worker = undefined
    },
  })
  unverified.set(++checks, target)
  worker.postMessage({ number: checks, check: JSON.parse(target.dataset.check) })
  target.textContent = 'Being checked in this browser …'
}
const replay = (tree) => {
  const all = [...tree.querySelectorAll('[data-voted]')]
  const votes = all.filter((vote) => vote.dataset.voted !== '')
  const more = all.length - votes.length
  const signers = tree.querySelectorAll('[data-state]').length
  const uncounted = tree.querySelectorAll('[data-state=silent], [data-state=late]').length
  if (votes.length === 0) return
  const last = Math.ceil(Math.max(...votes.map((vote) => Number(vote.dataset.voted))))
  const label = document.createElement('label')
  const slider = document.createElement('input')
  const output = document.createElement('output')
  Object.assign(slider, { type: 'range', min: 0, max: last, value: last })
  const show = () => {
    const isThere = (vote) => Number(vote.dataset.voted) <= Number(slider.value)
    for (const vote of votes) vote.classList.toggle('to-come', !isThere(vote))
    output.textContent = slider.value + ' ms: ' + votes.filter(isThere).length + ' of ' + signers + ' signers had voted' +
      (more > 0 ? ', and ' + more + ' more at unknown times' : '') +
      (uncounted > 0 ? '; the decision counted no vote of ' + uncounted + (uncounted > 1 ? ' signers' : ' signer') : '')
  }
  label.className = 'votes row'
  label.append('Votes over time', slider, output)
  slider.addEventListener('input', show)
  show()
  tree.append(label)
}
const activate = (main) => {
  main.querySelectorAll('[data-check]').forEach(verify)
  main.querySelectorAll('#tree').forEach(replay)
}

const isInUse = () => document.hidden || (getSelection().toString() !== '' && !document.activeElement.form)
const partsOf = (content) => [...content.querySelectorAll('a, button, details, summary, [tabindex]')]
// Identifies a part across refreshes: by its kind and target, and by its rank among equal ones.
const keysOf = (parts, seen = {}) => parts.map((part) => {
  const key = [part.closest('[id]').id, part.localName, part.getAttribute('href')].join()
  return key + (seen[key] = (seen[key] ?? 0) + 1)
})
const replaceContent = (content, next) => {
  const [before, after] = [content, next].map(partsOf)
  const states = new Map(keysOf(before).map((key, i) => {
    const { open, scrollLeft, scrollTop } = before[i]
    return [key, { open, scrollLeft, scrollTop, isFocused: before[i] === document.activeElement }]
  }))
  content.replaceWith(next)
  activate(next)
  keysOf(after).forEach((key, i) => {
    const { isFocused, ...state } = states.get(key) ?? {}
    if (state.open || state.scrollLeft || state.scrollTop) Object.assign(after[i], state)
    if (isFocused) after[i].focus({ preventScroll: true })
  })
}
// Any user can take the port of an explorer that has stopped. A page that it got into this tab or into
// the cache could steal the secret of the next explorer at that port.
const runOf = (page) => page.getElementById('content')?.dataset.run
const refresh = async () => {
  if (!document.querySelector('[data-live]') || isInUse()) return
  const response = await fetch(location.href, { redirect: 'error', cache: 'no-store' }).catch(() => undefined)
  const html = (await response?.text().catch(() => '')) ?? ''
  const next = new DOMParser().parseFromString(html, 'text/html')
  const isRunning = runOf(next) !== undefined && runOf(next) === runOf(document)
  const alarm = isRunning ? '' : response?.status === 401
    ? 'The explorer was restarted, so this page is out of date. Open the new address that musig explorer has printed.'
    : 'The explorer has stopped, so this page is out of date. Start it again with musig explorer.'
  const stopped = document.getElementById('stopped')
  if (stopped.textContent !== alarm) stopped.textContent = alarm
  if (!isRunning || isInUse()) return
  document.title = next.title
  replaceContent(document.getElementById('content'), next.getElementById('content'))
  // The forms stay, with their input and outcomes. Only their consequences depend on the cluster.
  if (!document.getElementById('actions')) document.querySelector('main').append(...next.querySelectorAll('#actions'))
  for (const { id, textContent, parentElement } of next.querySelectorAll('.confirm p')) {
    const shown = document.getElementById(id)
    shown?.replaceChildren(textContent)
    shown?.parentElement.setAttribute('class', parentElement.className)
  }
}
// Poll less often when responses are slow: wait 30 times the last duration, up to 10 s.
const refreshLoop = async () => {
  const began = performance.now()
  await refresh()
  setTimeout(refreshLoop, Math.min(10_000, Math.max(2_000, 30 * (performance.now() - began))))
}
setTimeout(refreshLoop, 2_000)
activate(document)

// This is read only once. With the secret of a later explorer, an outdated page could change another cluster.
const secret = localStorage.getItem('secret')
document.documentElement.toggleAttribute('data-able', secret !== null)

const quoted = (value) => /^[\\w.,:/-]+$/.test(value) ? value : "'" + value.replaceAll("'", "'\\\\''") + "'"
document.addEventListener('input', ({ target: { form } }) => {
  const command = form?.querySelector('[data-command]')
  if (!command) return
  const typed = new FormData(form)
  command.textContent = command.dataset.command.replace(/\\b[A-Z]{2,}\\b/g, (name) => {
    const value = typed.get(name.toLowerCase())
    return value ? quoted(value) : name
  })
})
for (const select of document.querySelectorAll('select')) select.dispatchEvent(new Event('input', { bubbles: true }))
document.addEventListener('click', async ({ target }) => {
  const copy = target.closest('[data-copy]')
  if (copy) {
    await navigator.clipboard.writeText(copy.dataset.copy)
    copy.toggleAttribute('data-copied', true)
    setTimeout(() => copy.removeAttribute('data-copied'), 1_500)
  }
  if (target.matches('.confirm [type=button]')) ask(target.form, false)
})
const ask = (form, isAsking) => {
  form.querySelector('.confirm').hidden = !isAsking
  form.querySelector(isAsking ? '.confirm [type=button]' : 'button').focus()
}
const showOutcome = (form, tone, ...parts) => {
  const status = form.querySelector('[role=status]')
  status.className = tone && 'notice ' + tone
  status.replaceChildren(...parts)
}
document.addEventListener('submit', async (event) => {
  const form = event.target
  if (!form.matches('.act')) return
  event.preventDefault()
  if (form.ariaBusy) return
  if (form.querySelector('.confirm')) {
    const isConfirmed = event.submitter?.closest('.confirm')
    showOutcome(form, '')
    ask(form, !isConfirmed)
    if (!isConfirmed) return
  }
  form.ariaBusy = 'true'
  showOutcome(form, 'faint', 'Working …')
  const result = await fetch(form.action, {
    method: 'POST',
    headers: { authorization: 'Bearer ' + secret, 'content-type': 'application/json' },
    body: JSON.stringify(Object.fromEntries(new FormData(form))),
  }).then((response) => response.json()).catch(() => ({ error: { message: 'The explorer does not respond.' } }))
  form.ariaBusy = null
  if (result.error) return showOutcome(form, 'bad', result.error.message)
  const link = Object.assign(document.createElement('a'), { href: base + result.path, textContent: 'Show the result' })
  showOutcome(form, result.ok ? 'good' : 'bad', result.message, ...(base + result.path === location.pathname ? [] : [' ', link]))
  refresh()
})
`
