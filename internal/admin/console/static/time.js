// Shows times in the reader's zone, or in UTC. The server writes UTC.

// remembered returns a control of the bar above the page, whose value the browser stores.
export function remembered(name, first) {
  const choice = document.querySelector(`#fresh [name=${name}]`)
  choice.value = localStorage.getItem(`cmq.${name}`) ?? first
  choice.addEventListener('change', () => localStorage.setItem(`cmq.${name}`, choice.value))
  return choice
}

const zone = remembered('zone', '')
const clock = { hour: '2-digit', minute: '2-digit', hourCycle: 'h23', timeZoneName: 'short' }
const day = { ...clock, month: 'short', day: 'numeric' }
const moment = { ...day, second: '2-digit' }
const styles = { clock, day, moment, step: { ...moment, fractionalSecondDigits: 3 }, exact: { ...moment, year: 'numeric', fractionalSecondDigits: 3 } }
const formats = {}

export function written(at, style) {
  formats[style + zone.value] ??= new Intl.DateTimeFormat(document.documentElement.lang, { ...styles[style], timeZone: zone.value || undefined })
  return formats[style + zone.value].format(new Date(at))
}

export function showTimes(part) {
  for (const time of part.querySelectorAll('time[datetime]')) {
    time.title = written(time.dateTime, 'exact')
    if (time.dataset.show) time.textContent = written(time.dateTime, time.dataset.show)
  }
}

// A time that is typed without a zone is in the zone in which the page shows times.
document.addEventListener('formdata', ({ formData }) => {
  for (const name of ['since', 'until', 'back']) {
    const typed = /^\s*(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?\s*$/.exec(formData.get(name))
    if (!typed || zone.value) continue
    const clock = typed[2] ?? '00:00'
    const ahead = -new Date(`${typed[1]}T${clock}`).getTimezoneOffset()
    if (Number.isNaN(ahead)) continue
    const offset = new Date(Math.abs(ahead) * 60_000).toISOString().slice(11, 16)
    formData.set(name, `${typed[1]} ${clock} ${ahead < 0 ? '-' : '+'}${offset}`)
  }
})

zone.addEventListener('change', () => showTimes(document))
