package meta

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// saltIDsOfNewCluster gives a salt to a cluster that cannot have assigned a message id yet. An older cluster keeps its
// UUIDs, which no cluster with a salt repeats.
func (s *State) saltIDsOfNewCluster() {
	hadQueues := s.nextQueue > 1 || sortedmap.Len(s.idRanges) > 0 || sortedmap.Len(s.queues)+sortedmap.Len(s.topics) > 0
	if !hadQueues && !s.sites.Linked() && len(s.sites.IDSalts) == 0 {
		s.AddIDRange(api.IDRange{Salt: api.NewIDSalt(s.cluster)})
	}
}

// AddIDRange gives this site's future message ids a new salt, if the level allows it. Apart from a command, only a
// restore may call it.
func (s *State) AddIDRange(r api.IDRange) {
	if s.level >= featureIDSalts {
		r.Site = s.Site()
		s.sites.IDSalts = s.sites.IDSalts.With(r)
	}
}

// newWebhookSalt derives an api.PushAttributes.WebhookSalt, which is never 0, from the random id of the cluster and the
// time of the command. Receivers see the salt, so the id is hashed.
func (s *State) newWebhookSalt() uint64 {
	source := binary.BigEndian.AppendUint64(nil, s.cluster)
	hash := sha256.Sum256(binary.BigEndian.AppendUint64(source, uint64(s.now)))
	return max(1, binary.BigEndian.Uint64(hash[:]))
}
