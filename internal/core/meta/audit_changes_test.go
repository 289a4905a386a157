package meta

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/opencmq/cmq/internal/api"
)

// audited returns a state with an audit ledger and the account of addSecondAccount.
func audited(t *testing.T, level api.ClusterLevel) *State {
	s := cluster(t)
	require.Nil(t, s.Apply(&RaiseLevel{level}, start).Err)
	require.Nil(t, s.Apply(&SetQuotas{1, Quotas{Queues: 9, Topics: 9, Subscriptions: 9, Audit: time.Hour}}, start).Err)
	addSecondAccount(t, s)
	return s
}

// recordOf applies a command as the user anna, and returns its audit record.
func recordOf(t *testing.T, s *State, c Command) (record api.Audited, line string) {
	t.Helper()
	require.Nil(t, s.Apply(&WithActor{api.Actor{Account: "20", User: "21"}, c}, start+30).Err, "%T", c)
	_, list := s.Records(api.AuditLedger, 1<<30)
	record, err := api.ReadPayload[api.Audited](list[len(list)-1].Body)
	require.NoError(t, err)
	return record, string(list[len(list)-1].Body)
}

func TestAuditRecordsHaveOldAndNewValues(t *testing.T) {
	s := audited(t, featureAuditDetails)
	recordOf(t, s, &CreateQueue{Owner: "20", Name: "orders", Shards: 1})
	for _, row := range []struct {
		command Command
		want    string
	}{
		{&SetQueue{"20", "orders", api.QueueSettings{MsgRetentionSeconds: new(int64(60))}}, "[{retentionSeconds 345600 60}]"},
		{&SetGrant{"21", api.Grant{Policy: "manager", Preset: true, Queue: "sandbox"}, true}, "[{preset  manager} {queues  sandbox}]"},
		{&SetGrant{"21", api.Grant{Policy: "manager", Preset: true}, true}, "[{preset  manager} {queues  *} {topics  *}]"},
		{&SetGrant{"21", api.Grant{Policy: "orders"}, false}, "[{policy orders }]"},
		{&PutPolicy{api.Policy{Account: "20", Name: "orders", Document: "[\n  1 ]", Lenient: true, Version: 3}}, "[{document { } [ 1 ]}]"},
		{&SetAccountQuotas{"20", api.AccountQuotas{Queues: 2, Topics: 1}}, "[{maxRequests 3 0}]"},
		{&EnableKey{ID: "of anna"}, "[{enabled true false}]"},
		{&PutShare{api.Sharing{With: "1", As: "x", Owner: "20", Name: "orders", Preset: "viewer"}}, "[{queue  orders} {with  1} {as  x} {preset  viewer}]"},
		{&DeleteUser{"22"}, "[{name guest } {enabled true } {guestOf 1 }]"},
	} {
		r, _ := recordOf(t, s, row.command)
		require.Equal(t, row.want, fmt.Sprint(r.Changes))
		require.Equal(t, []string{"shop", "anna", "20", "shop"}, []string{r.AccountName, r.UserName, r.Owner, r.OwnerName})
	}
	r, _ := recordOf(t, s, &DeleteUser{"21"})
	require.Equal(t, []string{"anna", "anna"}, []string{r.UserName, r.TargetUser}, "a user has deleted itself")
}

func TestAuditRecordsOfRelocationsHaveOldAndNewValues(t *testing.T) {
	s := audited(t, featureAuditDetails)
	q := s.Apply(&CreateQueue{Owner: "20", Name: "orders", Shards: 1}, start).Queue
	require.Nil(t, s.Apply(&CompleteTask{Shard: q.Shards[0].ID, Version: q.Version}, start).Err)
	orders, from := Subject{Owner: "20", Name: "orders"}, q.Shards[0].Set
	to := from%2 + 1
	check := func(c Command, want string, values ...any) {
		t.Helper()
		r, _ := recordOf(t, s, c)
		require.Equal(t, fmt.Sprintf(want, values...), fmt.Sprint(r.Changes))
	}
	check(&Relocate{Subject: orders, Epoch: 1, Way: api.Copying, Sets: []api.SetID{to}}, "[{sets %d %d}]", from, to)
	check(&CancelRelocation{orders}, "[{sets %d %d}]", to, from)
	require.Nil(t, s.Apply(&ReportRelocation{Of: q.ID, Epoch: 2, Stage: api.Aborted}, start).Err)
	check(&Relocate{Subject: orders, Epoch: 2, Way: api.Sealing, Sets: []api.SetID{to}}, "[{sets %d %d} {sealedSets  %[1]d}]", from, to)
	check(&Pin{orders, true}, "[{pinned false true}]")
}

func TestAuditRecordsOfSiteLinksHaveOldAndNewValues(t *testing.T) {
	s := audited(t, featureAuditDetails)
	change := func(sites api.Sites) []api.ValueChange {
		sites.Revision = s.sites.Revision
		r, line := recordOf(t, s, &PutSites{Sites: sites, Action: "Change"})
		require.NotContains(t, line, "hidden")
		return r.Changes
	}
	link := api.Sites{Other: api.Site{Number: 2, Name: "south"}, MetadataOwner: 1, Secret: "hidden"}
	require.Contains(t, change(link), api.ValueChange{Field: "otherSite", New: "south"})
	link.Paused, link.Witness = true, "w:1"
	require.Equal(t, "[{paused false true} {witness  w:1}]", fmt.Sprint(change(link)))
	require.Contains(t, change(api.Sites{}), api.ValueChange{Field: "otherSite", Old: "south"})
}

func TestAuditRecordsHaveNoSecrets(t *testing.T) {
	s := audited(t, featureAuditDetails)
	recordOf(t, s, &CreateTopic{Owner: "20", Name: "news"})
	subscription := func(endpoint string) api.SubscriptionSettings {
		return api.SubscriptionSettings{Protocol: new(api.ProtocolHTTP), Endpoint: &endpoint}
	}
	for _, c := range []Command{
		&AddKey{api.AccessKey{ID: "k", Secret: "hidden", Owner: "20", User: "21", Enabled: true}}, &DeleteKey{"k"},
		&PutAlarmChannel{api.AlarmChannel{Name: "c", Target: "example.com", Secret: "hidden"}},
		&PutAlarmChannel{api.AlarmChannel{Name: "c", Target: "example.com", Secret: "hidden too"}}, &DeleteAlarmChannel{"c"},
		&Subscribe{"20", "news", "s", subscription("https://hidden:hidden@example.com/hidden?x=hidden")},
		&SetSubscription{"20", "news", "s", api.SubscriptionSettings{Secret: new("hidden signing secret")}},
		&Unsubscribe{Owner: "20", Topic: "news", Name: "s"},
	} {
		r, line := recordOf(t, s, c)
		require.NotEmpty(t, r.Changes, "%T", c)
		require.NotContains(t, line, "hidden")
	}
	require.Equal(t, api.Mask, endpointForAudit("\x00\x01encrypted"))
}

func TestAuditRecordsOfLevel2AreUnchanged(t *testing.T) {
	s := audited(t, api.Level2)
	_, line := recordOf(t, s, &DeleteUser{"22"})
	require.True(t, strings.HasSuffix(line, `"account":"20","user":"21","action":"DeleteUser","on":"user 22"}`), line)
	require.Empty(t, s.UserName("22"))
	require.NotNil(t, s.Apply(&PutAlarmChannel{api.AlarmChannel{Name: "20/c"}}, start).Err)
}

func TestAuditRecordsAreBounded(t *testing.T) {
	s := audited(t, featureAuditDetails)
	r, line := recordOf(t, s, &PutPolicy{api.Policy{Account: "20", Name: "long", Document: strings.Repeat("<é", maxDocument/3), Version: 1}})
	require.LessOrEqual(t, len(line), maxAuditRecord)
	require.True(t, strings.HasSuffix(r.Changes[0].New, "…"))
	many := api.Audited{Changes: make([]api.ValueChange, 10_000)}
	require.LessOrEqual(t, len(encodeAuditRecord(&many)), maxAuditRecord)
}

// TestNamesAndAlarmOwnersAgainstModel creates and deletes accounts with users and alarm settings, and restarts from snapshots.
func TestNamesAndAlarmOwnersAgainstModel(t *testing.T) {
	s, rng := audited(t, api.NewestLevel), rand.New(rand.NewPCG(3, 4))
	accounts, users, channels := map[string]string{}, map[string]string{}, map[string]int{}
	for i := range 600 {
		account, number := fmt.Sprint(1000+i/20+rng.IntN(3)), fmt.Sprint(5000+i)
		exists := s.Account(account) != nil
		switch rng.IntN(8) {
		case 0, 1:
			if accounts[account] == "" {
				accounts[account] = "a" + account
				require.Nil(t, s.Apply(&CreateAccount{api.Account{Number: account, Name: accounts[account]}}, start).Err)
			}
		case 2:
			if s.Apply(&CreateUser{api.User{Number: number, Account: account, Name: "u" + number}}, start).Err == nil {
				users[number] = "u" + number
			}
		case 3:
			for _, u := range s.Users(account) {
				require.Nil(t, s.Apply(&DeleteUser{u.Number}, start).Err)
			}
		case 4:
			if rng.IntN(4) == 0 {
				require.Equal(t, exists, s.Apply(&DeleteAccount{account}, start).Err == nil)
				delete(channels, account)
			}
		default:
			fits := exists && channels[account] < api.MaxAccountAlarmChannels
			name := api.OwnedName(account, "c"+number)
			require.Equal(t, fits, s.Apply(&PutAlarmChannel{api.AlarmChannel{Name: name}}, start).Err == nil)
			require.NotNil(t, s.Apply(&PutAlarmRule{api.AlarmRule{Name: "r", Channels: []string{name}}}, start).Err, "the cluster cannot use it")
			require.NotNil(t, s.Apply(&PutAlarmRule{api.AlarmRule{Name: api.OwnedName(account, "r")}}, start).Err, "it would watch all accounts")
			if fits {
				channels[account]++
			}
		}
		if i%25 == 0 {
			restored, err := DecodeState(s.Encode())
			require.NoError(t, err)
			require.Equal(t, s.Digest(), restored.Digest())
			s = restored
		}
	}
	for number, name := range accounts {
		require.Equal(t, name, s.AccountName(number))
		require.Len(t, s.AlarmChannelsOf(number), channels[number])
	}
	for number, name := range users {
		require.Equal(t, name, s.UserName(number))
	}
	require.Len(t, s.AlarmOwners(), len(channels))
	require.Empty(t, s.AlarmChannels())
}

func TestNamesOfUsersAreDiscardedBeforeNamesOfAccounts(t *testing.T) {
	s := audited(t, api.NewestLevel)
	s.keepName("30", formerName{Name: "oldest", Account: true})
	for i := range maxFormerNames {
		s.now++
		s.keepName(fmt.Sprint(100_000+i), formerName{Name: "u"})
	}
	require.Equal(t, []string{"oldest", "", "u"}, []string{s.AccountName("30"), s.UserName("100000"), s.UserName("100001")})
}
