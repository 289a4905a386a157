package browser

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// allInView is true if no table has to be scrolled sideways.
const allInView = `[...document.querySelectorAll('.table')].every(table => table.scrollWidth <= table.clientWidth)`

func TestLongTextsPushNoButtonOutOfView(t *testing.T) {
	endpoint := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(endpoint.Close)
	_, b := begin(t, `cmq topic create payments
cmq subscription create payments accounting --filter-policy '{"department":["accounting_and_controlling"]}' \
  --http `+endpoint.URL+`/integrations/accounting/webhooks/payments_received/version_2`)
	b.resize(1280)
	b.goTo("topic/payments")
	b.wait(allInView)
	b.screenshot("long-subscription")
	b.press("accounting")
	b.press("Pause")
	b.awaitText("Resume")
	b.screenshot("subscription-actions")

	b.resize(phone)
	for _, page := range []string{"audit", "access"} {
		b.goTo(page)
		b.wait(`(table => table.scrollWidth <= table.clientWidth)(document.querySelector('.table:has(#audit, #keys)'))`)
		b.screenshot("phone-" + page)
	}
}

func TestLongErrorLeavesRoomForTheBodyOfADeadLetter(t *testing.T) {
	_, b := begin(t, `cmq queue create failed; cmq queue create orders --dead-letter failed --max-receives 5
cmq send orders '{"order":17,"customer":"anna","items":["book","pen"],"total":17.5}'
handle=$(cmq receive orders -o json | sed 's/.*"receiptHandle": *"\([0-9]*\)".*/\1/')
cmq dead-letter orders $handle --error 'the payment provider has refused the card, because it has expired'
until cmq queue peek failed --body | grep -q 1; do sleep 0.1; done`)
	b.resize(1280)
	b.goTo("queue/failed/dead-letters")
	b.wait(allInView)
	b.wait(matching("#held td.preview") + `.offsetWidth > 250`)
}
