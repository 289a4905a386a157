package roles

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/opencmq/cmq/internal/api"
	"github.com/opencmq/cmq/internal/iam/oidc"
)

// Limits of a rule. Together they keep its claims below the size of a text in the metadata.
const (
	maxClaims     = 8
	maxClaimName  = 128
	maxValue      = 350  // of a claim or an audience
	maxExternalID = 1224 // as at AWS
)

// Check returns an error if a rule with these conditions must not be stored. See also IsOpen.
func Check(t *api.Trust) error {
	for _, text := range []string{t.Audience, t.ExternalID} {
		if !printable(text) {
			return fmt.Errorf("%.40q contains a character that cannot be printed", text)
		}
	}
	switch forTokens := t.Issuer != "" || t.Audience != "" || t.Claims != ""; {
	case forTokens && t.FromAccount+t.ExternalID != "":
		return errors.New("a rule trusts either the tokens of an issuer or the callers of AssumeRole; add one rule for each")
	case forTokens:
		return checkTokenConditions(t)
	case t.FromAccount == "":
		return errors.New("the rule trusts nobody; give an issuer with an audience and a claim, or the user or account that may call AssumeRole")
	case len(t.ExternalID) > maxExternalID || len(t.ExternalID) == 1:
		return fmt.Errorf("the external id has %d bytes; it must have 2 to %d", len(t.ExternalID), maxExternalID)
	}
	return nil
}

func checkTokenConditions(t *api.Trust) error {
	claims := t.Claims.Map()
	switch {
	case t.Issuer == "":
		return errors.New("the rule needs an issuer")
	case t.Audience == "" || len(t.Audience) > maxValue || strings.Contains(t.Audience, "*"):
		return fmt.Errorf("the rule needs an audience of at most %d bytes without *, such as cmq; otherwise a token for another service would be accepted", maxValue)
	case len(claims) > maxClaims:
		return fmt.Errorf("the rule has %d claims; the limit is %d", len(claims), maxClaims)
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		pattern := claims[name]
		if name == "" || len(name) > maxClaimName || pattern == "" || len(pattern) > maxValue || !printable(name+pattern) {
			return fmt.Errorf("claim %.40q needs a name of 1 to %d bytes and a value of 1 to %d bytes, without control characters", name, maxClaimName, maxValue)
		}
		if stars := strings.Count(pattern, "*"); stars > 1 || stars == 1 && !strings.HasSuffix(pattern, "*") && !strings.HasPrefix(pattern, "*@") {
			return fmt.Errorf("claim %s is %q; a value may have one *, at its end or in the form *@example.com", name, pattern)
		}
	}
	return nil
}

func printable(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// CheckLimit returns an error unless a rule can limit its credentials to this duration.
func CheckLimit(seconds int64) error {
	if seconds < int64(MinDuration.Seconds()) || seconds > int64(MaxDuration.Seconds()) {
		return api.Errorf("the maximum duration is %d seconds; it must be from 15 minutes to 12 hours", seconds)
	}
	return nil
}

// Includes reports whether the conditions wide admit every token and caller that narrow admits.
func Includes(wide, narrow *api.Trust) bool {
	claims, wideClaims := narrow.Claims.Map(), wide.Claims.Map()
	for name, pattern := range claims {
		if oidc.NamesParty(name) && wideClaims[name] != pattern { // matchToken may need exactly this condition
			return false
		}
	}
	for name, pattern := range wideClaims {
		if other, has := claims[name]; !has || !matches(pattern, other) { // only the * of pattern can match the * of other
			return false
		}
	}
	return wide.Issuer == narrow.Issuer && wide.Audience == narrow.Audience && wide.FromAccount == narrow.FromAccount &&
		(wide.FromUser == "" || wide.FromUser == narrow.FromUser) && (wide.ExternalID == "" || wide.ExternalID == narrow.ExternalID)
}

func matches(pattern, value string) bool {
	before, after, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return value == pattern
	}
	return strings.HasPrefix(value, before) && strings.HasSuffix(value, after)
}

// mismatch says why a rule does not apply. The zero value means that it applies.
type mismatch struct {
	text   string
	passed int // grows with the checks that have succeeded; a refusal names the rule that came closest
}

// allClaimsPassed is more than the mismatch.passed of any rule whose claims differ.
const allClaimsPassed = 1 + 2*maxClaims

func matchToken(t *api.Trust, token *oidc.Token) mismatch {
	if t.Issuer != token.Issuer {
		return mismatch{"it does not trust the issuer " + token.Issuer, 0}
	}
	claims, hasAudience := t.Claims.Map(), slices.Contains(token.Audiences, t.Audience)
	for passed, name := range slices.Sorted(maps.Keys(claims)) {
		values := token.Values(name)
		if !slices.ContainsFunc(values, func(value string) bool { return matches(claims[name], value) }) {
			if hasAudience { // a rule for another audience was hardly meant
				passed += maxClaims
			}
			return mismatch{describeClaim(name, values, claims[name]) + adviceOn(token, name), 1 + passed}
		}
	}
	// Some providers let people enter any address.
	if verified := token.EmailVerified(); claims["email"] != "" && !slices.Contains(verified, "true") {
		return mismatch{describeClaim("email_verified", verified, "true") + adviceOn(token, "email_verified"), allClaimsPassed}
	}
	if !hasAudience {
		return mismatch{describeClaim("aud", token.Audiences, t.Audience), allClaimsPassed + 1}
	}
	if claim, party := token.OtherParty(t.Audience); claim != "" && claims[claim] != party {
		const text = "claim %s is %.100q, so the token belongs to another application; a rule for a workload must name that claim"
		return mismatch{fmt.Sprintf(text, claim, party), allClaimsPassed + 1}
	}
	return mismatch{}
}

func describeClaim(name string, values []string, wanted string) string {
	if len(values) == 0 {
		return fmt.Sprintf("claim %s is missing, and must be %q", name, wanted)
	}
	return fmt.Sprintf("claim %s is %.200q, and must be %q", name, strings.Join(values, ", "), wanted)
}

func matchCaller(t *api.Trust, caller *Caller) mismatch {
	switch {
	case t.FromAccount != caller.Account:
		return mismatch{"it does not trust account " + caller.Account, 0}
	case t.FromUser != "" && t.FromUser != caller.User:
		return mismatch{"it does not trust user " + caller.User, 1}
	case t.ExternalID != "" && subtle.ConstantTimeCompare([]byte(t.ExternalID), []byte(caller.ExternalID)) != 1:
		return mismatch{"ExternalId is wrong or missing", 2}
	}
	return mismatch{}
}
