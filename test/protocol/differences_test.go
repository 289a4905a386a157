package protocol

import (
	"slices"
	"strings"
)

// sample names the tests that continuous integration runs on the deployments of package deployments.
var sample = []string{"TestHTTPDeadLetter", "TestHTTPTopicResponses", "TestSNSUnsubscribeWithTheLinkCanBeUndone"}

var (
	twoSites = []string{"standby", "switchover"}
	split    = []string{"split"}
)

// differences lists the tests whose expectations do not hold on a deployment, and which therefore do not run there. Each
// comment gives the reason and the page of the manual that states it.
var differences = []struct{ on, tests []string }{
	// A message for a missing queue waits, because the other site may have created that queue (docs/reference/sns/delivery.md).
	{twoSites, []string{
		"TestDeadLettersOfSubscriptionsKeepTheDeduplicationID",
		"TestSubscriberOfASharedTopicHasItsOwnDeadLetters",
	}},
	// A page of PeekMessage covers one shard, so it may be empty (docs/operate/placement.md).
	{split, []string{"TestEachCopyOfAPublishHasItsOwnMessageID"}},
	// A receive returns messages of one shard, and there is no order across shards (docs/operate/placement.md).
	{split, []string{
		"TestHTTPResponses",
		"TestSQSTypedAndSystemAttributes",
	}},
}

func differs(test, deployment string) bool {
	for _, d := range differences {
		if slices.Contains(d.on, deployment) && slices.Contains(d.tests, test) {
			return true
		}
	}
	return false
}

// withoutSitePolicy hides one more difference: with two sites, attributes include the default of sitePolicy
// (docs/reference/cmq/queues.md).
func (s *server) withoutSitePolicy(response string) string {
	if !slices.Contains(twoSites, s.deployment) {
		return response
	}
	return strings.ReplaceAll(response, `,"sitePolicy":"async"`, "")
}
