/**
 * The browser script of the explorer's pages. It reloads the main part of a live page every two
 * seconds (up to ten under load), while the page is visible and has no selected or typed text.
 * Focus and scroll positions are preserved. The script also verifies certificates and receipts,
 * replays the arrival of votes, and fills each form's command with the user's input.
 *
 * The secret for actions is in the URL fragment, which browsers never send to a server. The script
 * keeps the secret in the tab's session storage. Without the secret, the page hides its forms.
 */
export const LIVE_SCRIPT = `
const showStatus = (text) => { document.querySelector('[role=status]').textContent = text }

let worker
let checks = 0
const unverified = new Map()
const showVerdict = ({ number, text, tone }) => {
  Object.assign(unverified.get(number), { textContent: text, className: tone })
  unverified.delete(number)
}
const verify = (target) => {
  worker ??= Object.assign(new Worker('/certificate-worker.js'), {
    onmessage: ({ data }) => showVerdict(data),
    onerror: () => {
      for (const [number, { dataset }] of unverified)
        showVerdict({ number, text: dataset.name + ': this browser could not check it.', tone: 'warn' })
      worker = undefined
    },
  })
  unverified.set(++checks, target)
  worker.postMessage({ number: checks, check: JSON.parse(target.dataset.check) })
  target.textContent = target.dataset.name + ': being checked in this browser …'
}
const replay = (tree) => {
  const all = [...tree.querySelectorAll('[data-voted]')]
  const votes = all.filter((vote) => vote.dataset.voted !== '')
  const more = all.length - votes.length
  if (votes.length === 0) return
  const last = Math.ceil(Math.max(...votes.map((vote) => Number(vote.dataset.voted))))
  const label = document.createElement('label')
  const slider = document.createElement('input')
  const output = document.createElement('output')
  Object.assign(slider, { type: 'range', min: 0, max: last, value: last })
  const show = () => {
    const isThere = (vote) => Number(vote.dataset.voted) <= Number(slider.value)
    for (const vote of votes) vote.classList.toggle('to-come', !isThere(vote))
    output.textContent = slider.value + ' ms: ' + votes.filter(isThere).length + ' of ' + votes.length + ' votes cast' +
      (more > 0 ? '; ' + more + ' more at unknown times' : '')
  }
  label.className = 'votes'
  label.append('Votes over time', slider, output)
  slider.addEventListener('input', show)
  show()
  tree.append(label)
}
const activate = (main) => {
  main.querySelectorAll('[data-check]').forEach(verify)
  main.querySelectorAll('figure').forEach(replay)
}

const isInUse = (main) =>
  document.hidden || getSelection().toString() !== '' ||
  main.querySelector(':is(input, select):focus, input[placeholder]:not(:placeholder-shown), details[open]') !== null
// Returns the element to focus in the new page. A focused form is moved there unchanged.
const keepFocus = (main, next) => {
  const focused = document.activeElement
  if (!main.contains(focused)) return undefined
  const twinOf = (part, name) =>
    next.querySelector(part.localName + '[' + name + '="' + CSS.escape(part.getAttribute(name)) + '"]')
  if (focused.hasAttribute('href')) return twinOf(focused, 'href')
  if (focused.form) {
    twinOf(focused.form, 'action')?.replaceWith(focused.form)
    return focused
  }
  const [before, after] = [main, next].map((page) => [...page.querySelectorAll('summary, [tabindex]')])
  return after[before.indexOf(focused)]
}
let hasEnded = false
const refresh = async () => {
  const main = document.querySelector('main')
  if (!main.hasAttribute('data-live') || isInUse(main)) return
  let next
  try {
    const response = await fetch(location.href)
    next = new DOMParser().parseFromString(await response.text(), 'text/html').querySelector('main')
  } catch {
    hasEnded = true
    return showStatus('The explorer has stopped: start it again with musig explorer.')
  }
  if (hasEnded) showStatus('')
  hasEnded = false
  if (isInUse(main)) return
  const focusAgain = keepFocus(main, next)
  const scrolled = [...main.querySelectorAll('.wide')].map((part) => part.scrollLeft)
  main.replaceWith(next)
  activate(next)
  next.querySelectorAll('.wide').forEach((part, i) => { part.scrollLeft = scrolled[i] ?? 0 })
  focusAgain?.focus({ preventScroll: true })
}
// Poll less often when responses are slow: wait 30 times the last duration, up to 10 s.
const refreshLoop = async () => {
  const began = performance.now()
  await refresh()
  setTimeout(refreshLoop, Math.min(10_000, Math.max(2_000, 30 * (performance.now() - began))))
}
setTimeout(refreshLoop, 2_000)
activate(document)

if (location.hash.startsWith('#secret=')) {
  sessionStorage.setItem('secret', location.hash.slice(8))
  history.replaceState(null, '', location.pathname)
}
const secret = sessionStorage.getItem('secret')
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
document.addEventListener('submit', async (event) => {
  const form = event.target
  if (!form.matches('.act')) return
  event.preventDefault()
  showStatus('Working …')
  const response = await fetch(form.action, {
    method: 'POST',
    headers: { authorization: 'Bearer ' + secret, 'content-type': 'application/json' },
    body: JSON.stringify(Object.fromEntries(new FormData(form))),
  }).catch(() => undefined)
  const result = await response?.json()
  if (!response?.ok) return showStatus(result?.error.message ?? 'The explorer does not respond.')
  if (result.path === location.pathname) { showStatus('Done.'); form.reset(); document.activeElement?.blur(); refresh() }
  else location.assign(result.path)
})
`
