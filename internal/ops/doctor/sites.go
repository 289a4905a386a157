package doctor

import "github.com/opencmq/cmq/internal/api/adminapi"

// judgeSite reports problems between a node and the other site.
func judgeSite(node string, health *adminapi.SiteHealth) (list []Finding) {
	if health == nil {
		return nil
	}
	for _, t := range health.Troubles() {
		if t.Kind == adminapi.TroubleSaturated {
			continue // see noticeSaturatedLinks
		}
		level := Warning
		if t.Severe {
			level = Error
		}
		list = append(list, Finding{level, node, t.What, t.Means, t.Do})
	}
	return list
}
