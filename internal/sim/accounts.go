package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/core/meta"
)

// This file changes and checks what account administrators manage. Shares and offers are global metadata, which the sites must agree on.
// Alarm settings belong to one site, and must stay there until the site learns that their account was deleted.

// accountLedger tracks the accounts that a run creates in addition to the first account.
type accountLedger struct {
	w       *world
	rng     stream
	created int

	// alarmSettings has the result that alarmSettingsOf must have for each state. A restored site has another state.
	alarmSettings map[*meta.State][]alarmSetting
}

// alarmSetting identifies a rule, a channel, or the silences of a rule.
type alarmSetting struct{ kind, name string }

// change sends a few commands about a second account to a site.
func (l *accountLedger) change(at *site) {
	table := at.metadata.table()
	others := slices.DeleteFunc(table.Accounts(), func(a *api.Account) bool { return a.Number == owner })
	if len(others) == 0 {
		l.created++
		account := api.Account{Number: sprint(500 + l.created), Name: sprint("team", l.created), Enabled: true}
		commands := []meta.Command{&meta.CreateAccount{Account: account}, l.offer(account.Number)}
		commands = append(commands, l.subscriberCommands(table, account.Number)...)
		l.w.operations().change(at, slices.Concat(commands, l.alarmCommands(account.Number), l.alarmCommands(owner))...)
		return
	}
	account := pick(l.rng, others).Number
	commands := append(l.alarmCommands(account), l.subscriberCommands(table, account)...)
	for _, x := range table.SharedWith(account) {
		if x.Topic {
			continue
		}
		commands = append(commands, &meta.DropShare{With: x.With, As: x.As})
		if x.IsOffer() && l.rng.chance(70) { // the account accepts the offer
			commands = append(commands, &meta.PutShare{Share: api.Sharing{With: x.With, As: x.Name, Owner: x.Owner, Name: x.Name, Preset: x.GrantedPreset()}})
		}
	}
	commands = append(commands, l.offer(account))
	if l.rng.chance(40) {
		commands = append(commands, &meta.DeleteAccount{Number: account})
	}
	l.w.operations().change(at, commands...)
}

func (l *accountLedger) offer(with string) meta.Command {
	share := api.Sharing{With: with, Owner: owner, Name: pick(l.rng, []string{plainQueue, temporaryQueue}), Preset: "consumer"}
	return &meta.PutShare{Share: *share.Offer()}
}

func (l *accountLedger) alarmCommands(account string) []meta.Command {
	name := api.OwnedName(account, pick(l.rng, []string{"backlog", "errors"}))
	commands := []meta.Command{
		&meta.PutAlarmChannel{Channel: api.AlarmChannel{Name: name}},
		&meta.PutAlarmRule{Rule: api.AlarmRule{Name: name, Account: account, Channels: []string{name}}},
		&meta.PutSilence{Silence: api.Silence{Rule: name, Until: time.UnixMilli(epoch).AddDate(100, 0, 0)}},
	}
	if l.rng.chance(25) {
		commands = append(commands, &meta.DeleteAlarmRule{Name: name})
	}
	return commands
}

// committed updates the ledger after a site has applied a command, and checks the site.
func (l *accountLedger) committed(s *site, command meta.Command) {
	state, table := s.metadata.state, s.metadata.table()
	want, tracked := l.alarmSettings[state]
	if !tracked {
		want = alarmSettingsOf(table)
	}
	switch c := command.(type) {
	case *meta.PutAlarmChannel:
		want = append(want, alarmSetting{"channel", c.Channel.Name})
	case *meta.PutAlarmRule:
		l.w.stats.hit("alarm rules of accounts set")
		want = append(want, alarmSetting{"rule", c.Rule.Name})
	case *meta.PutSilence:
		want = append(want, alarmSetting{"silence", c.Silence.Rule})
	case *meta.DeleteAlarmRule:
		want = slices.DeleteFunc(want, func(x alarmSetting) bool { return x == alarmSetting{"rule", c.Name} })
	case *meta.PutShare:
		if !c.Share.Topic {
			l.w.stats.hit(map[bool]string{true: "shares offered", false: "offers accepted"}[c.Share.IsOffer()])
		}
	case *meta.DeleteAccount:
		l.w.stats.hit("accounts deleted")
	}
	want = slices.DeleteFunc(want, func(x alarmSetting) bool { return table.Account(api.OwnerOfName(x.name)) == nil })
	l.alarmSettings[state] = sortedSettings(want)
	if got := alarmSettingsOf(table); !slices.Equal(got, l.alarmSettings[state]) {
		l.w.violation("wrong alarm settings", "after %T, site %d has the alarm settings %v instead of %v", command, s.id, got, l.alarmSettings[state])
	}
	l.checkSubscribers(s, command)
	for _, x := range table.Shares() {
		if table.Account(x.With) == nil || !x.Topic && table.Queue(x.Owner, x.Name) == nil {
			l.w.violation("share outlives its queue or account", "after %T, site %d has the share %+v", command, s.id, *x)
		}
	}
}

// alarmSettingsOf lists the alarm settings of all accounts, including deleted accounts.
func alarmSettingsOf(table *meta.Table) (list []alarmSetting) {
	for _, account := range table.AlarmOwners() {
		for _, r := range table.AlarmRulesOf(account) {
			list = append(list, alarmSetting{"rule", r.Name})
		}
		for _, ch := range table.AlarmChannelsOf(account) {
			list = append(list, alarmSetting{"channel", ch.Name})
		}
	}
	for _, x := range table.Silences(time.Time{}) {
		list = append(list, alarmSetting{"silence", x.Rule})
	}
	return sortedSettings(list)
}

func sortedSettings(list []alarmSetting) []alarmSetting {
	slices.SortFunc(list, func(a, b alarmSetting) int { return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name)) })
	return slices.Compact(list)
}

// checkFinal checks at the end of the run that both sites have the same shares, offers and subscribers.
func (l *accountLedger) checkFinal() {
	a, b := l.w.sites[0].metadata.table().Shares(), l.w.sites[1].metadata.table().Shares()
	if !slices.EqualFunc(a, b, func(x, y *api.Sharing) bool { return *x == *y }) {
		l.w.violation("shares differ", "the sites have the shares %s and %s in the end", api.Payload(a), api.Payload(b))
	}
	if a, b := subscribersOf(l.w.sites[0].metadata.table()), subscribersOf(l.w.sites[1].metadata.table()); !slices.Equal(a, b) {
		l.w.violation("subscribers differ", "the sites have the subscribers %v and %v in the end", a, b)
	}
}
