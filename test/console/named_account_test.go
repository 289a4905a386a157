//go:build integration

package console_test

import (
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAccessPagesNameTheAccountOnWhichTheyAct(t *testing.T) {
	t.Parallel()
	s := open(t)
	operator := s.newKey(`,"operator":true`)
	s.signIn(operator)
	number, _ := s.asAdministratorOf("shop")
	shop := "shop (" + number + ")"
	for _, tab := range []string{"", "/policies", "/trust", "/explain", "/shares", "/quotas"} {
		page := s.page("access" + tab + "?account=" + number)
		require.Contains(t, page, "<h1>Access · account "+shop+"</h1>", tab)
		require.NotContains(t, page, `<select name="account"`, tab)
		require.Contains(t, s.page("access"+tab+"?account=1"), "access"+tab+"?account="+number+`">`+shop, tab)
	}
	at := "access?account=" + number
	for _, review := range []string{
		s.pressAccepted(s.form(at, "Revoke")),
		s.postAccepted(at, "do", "user disable", "user", "lead"),
		s.postAccepted("access/quotas?account="+number, "queues", "3"),
	} {
		require.Contains(t, review, "<b>Account: "+shop+"</b>")
	}
	require.NotContains(t, s.postAccepted(at, "do", "key disable", "id", operator.ID), "Account: ")
	require.NotContains(t, s.postAccepted("access/accounts", "do", "disable", "number", number), "Account: ")

	s.postAccepted("look", "lang", "zh", "next", at)
	require.Contains(t, s.page(at), "账号 "+shop+"</h1>")
	require.Contains(t, s.postAccepted(at, "do", "user disable", "user", "lead"), "账号："+shop)
}

func TestFormKeepsItsAccountAfterASignInInAnotherTab(t *testing.T) {
	t.Parallel()
	s := open(t)
	s.signIn(s.newKey(`,"operator":true`))
	number, _ := s.asAdministratorOf("shop")
	f := s.form("access", "Create user and key", "user", "newcomer")
	s.signIn(s.newKey(`,"account":"shop","user":"lead"`))
	s.pressAccepted(f)
	require.Contains(t, s.pageWithStatus(http.StatusOK, "access?account=1"), "newcomer")
	require.NotContains(t, s.page("access?account="+number), "newcomer")
}

func TestOperatorKeyThatIsUsedOnlyInTheConsoleHasALastUse(t *testing.T) {
	t.Parallel()
	s := open(t)
	operator := s.newKey(`,"operator":true`)
	s.signIn(operator)
	lastUse := regexp.MustCompile(`<code>` + operator.ID + `</code>.*\n.*</time></td>\n`)
	require.Eventually(t, func() bool { return lastUse.MatchString(s.page("access")) }, waitTimeout, time.Second/10)
}
