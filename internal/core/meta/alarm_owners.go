package meta

import (
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta/sortedmap"
)

// Alarm rules, channels and silences belong to the cluster or to an account: see api.OwnedName. In this file, the empty owner is the
// cluster.

func (s *State) mayOwnAlarms(owner string) bool {
	return owner == "" || s.level >= featureAccountAdminInMetadata && s.Account(owner) != nil
}

// ownedBy returns the values of an owner, ordered by name.
func ownedBy[V any](m *sortedmap.Map[string, V], owner string) (list []V) {
	sortedmap.Ascend(m, api.OwnedName(owner, ""), func(name string, v V) bool {
		own := api.OwnerOfName(name) == owner
		if own {
			list = append(list, v)
		}
		return own || owner == "" // the names of one account are adjacent
	})
	return list
}

// AlarmRulesOf returns the stored rules of an owner, ordered by name.
func (t *tables) AlarmRulesOf(owner string) []*api.AlarmRule { return ownedBy(t.alarms.rules, owner) }

// AlarmChannelsOf returns the channels of an owner, ordered by name.
func (t *tables) AlarmChannelsOf(owner string) []*api.AlarmChannel {
	return ownedBy(t.alarms.channels, owner)
}

// AllAlarmChannels returns the channels of all owners.
func (t *tables) AllAlarmChannels() []*api.AlarmChannel { return sortedmap.Values(t.alarms.channels) }

// SilencesOf returns the silences of an owner that have not expired at now, oldest first.
func (t *tables) SilencesOf(owner string, now time.Time) []*api.Silence {
	return slices.DeleteFunc(t.Silences(now), func(s *api.Silence) bool { return api.OwnerOfName(s.Rule) != owner })
}

// AlarmOwners returns the accounts that have a rule or a channel, in ascending order.
func (t *tables) AlarmOwners() (accounts []string) {
	for _, name := range slices.Concat(sortedmap.Keys(t.alarms.rules), sortedmap.Keys(t.alarms.channels)) {
		if owner := api.OwnerOfName(name); owner != "" {
			accounts = append(accounts, owner)
		}
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}

// dropAlarmSettings removes the rules, channels and silences of an account. The next evaluation clears its alarms.
func (s *State) dropAlarmSettings(account string) {
	for _, r := range s.AlarmRulesOf(account) {
		sortedmap.Delete(s.alarms.rules, r.Name)
	}
	for _, ch := range s.AlarmChannelsOf(account) {
		sortedmap.Delete(s.alarms.channels, ch.Name)
	}
	for _, x := range s.SilencesOf(account, time.Time{}) {
		sortedmap.Delete(s.alarms.silences, x.ID)
	}
}
