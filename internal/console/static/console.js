// Keeps the numbers of a page fresh, and copies commands. Pages work without it.

const said = document.getElementById('fresh')
const every = 5000 // milliseconds between two looks
let last = Date.now()
let stopped = false

// busy reports whether somebody reads or marks what would be replaced.
function busy(part) {
  const marked = getSelection()
  return part.matches(':hover') || part.contains(document.activeElement) || !marked.isCollapsed && marked.containsNode(part, true)
}

function say(text, lost) {
  said.hidden = false
  said.textContent = text
  said.classList.toggle('lost', lost)
}

// look asks for the page again and takes over the parts that are marked as live.
async function look() {
  const parts = [...document.querySelectorAll('[data-live]')]
  if (parts.length === 0 || document.hidden || stopped) return
  if (parts.some(busy)) {
    say(said.dataset.paused, false)
    return
  }
  try {
    const answer = await fetch(location.href, { headers: { 'Cmq-Live': '1' }, signal: AbortSignal.timeout(9000) })
    if (answer.status === 401) { // the session has ended, or its key
      stopped = true
      say(said.dataset.out, true)
      return
    }
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html')
    if (!answer.ok) { // what is looked at may be gone: the page says so
      if (answer.status === 404) document.getElementById('main').replaceChildren(...page.getElementById('main').childNodes)
      else say(said.dataset.lost.replace('%s', ago()), true)
      return
    }
    for (const part of parts) {
      const now = page.getElementById(part.id)
      if (now && now.outerHTML !== part.outerHTML && !busy(part)) part.replaceWith(now)
    }
    last = Date.now()
    say(said.dataset.now, false)
  } catch {
    say(said.dataset.lost.replace('%s', ago()), true)
  }
}

function ago() { return new Date(last).toLocaleTimeString() }

if (document.querySelector('[data-live]')) {
  setInterval(look, every)
  document.addEventListener('visibilitychange', look)
}

// Commands get a button that copies them.
for (const text of document.querySelectorAll('pre.copy')) {
  const copied = text.textContent
  const button = document.createElement('button')
  button.type = 'button'
  button.textContent = said.dataset.copy
  button.addEventListener('click', async () => {
    await navigator.clipboard.writeText(copied)
    button.textContent = said.dataset.copied
    setTimeout(() => { button.textContent = said.dataset.copy }, 1500)
  })
  if (navigator.clipboard) text.append(button)
}

// Times are shown in the zone of whoever reads them.
for (const time of document.querySelectorAll('time[datetime]')) time.title = new Date(time.dateTime).toLocaleString(undefined, { timeZoneName: 'short' })

// What is gone for good is asked about once more.
document.addEventListener('submit', (event) => {
  const question = event.submitter?.dataset.sure
  if (question && !confirm(question)) event.preventDefault()
})

// A slash leads to the search.
document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.closest('input, textarea, select')) return
  const search = document.querySelector('input[type=search]')
  if (search) {
    event.preventDefault()
    search.focus()
  }
})
