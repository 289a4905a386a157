package sim

import (
	"github.com/opencmq/cmq/internal/core/meta"
	"github.com/opencmq/cmq/internal/site/globalmeta"
)

// In the single-site workload the first site's metadata takes all changes, even after that site is lost. The second site adopts the
// global metadata with a delay, while the link is up.

// scheduleAdoption makes the second site adopt the latest changes after a delay.
func (p *sitePair) scheduleAdoption() {
	if p.adopted {
		p.adopted = false
		p.w.after(p.wan.base+p.rng.skewedLow(0, p.w.knobs.metadataLag), p.adopt)
	}
}

func (p *sitePair) adopt() {
	home := p.w.home()
	m := home.other.metadata
	if !p.linked || !p.wan.up(home.other) && !home.lost {
		p.w.after(wanHeartbeat, p.adopt)
		return
	}
	if steps := globalmeta.Steps(viewOf(m.table()), viewOf(home.metadata.table())); len(steps) > 0 {
		m.must(&meta.AdoptRecords{After: m.table().Adoptions(), Records: steps})
		m.runTasks()
	}
	p.adopted = true
}

func viewOf(table *meta.Table) globalmeta.View {
	view, _ := new(globalmeta.Viewer).View(table, func(x meta.GlobalRecord) (meta.GlobalRecord, error) { return x, nil })
	return view
}
