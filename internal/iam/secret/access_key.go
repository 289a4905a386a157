package secret

import "fmt"

const (
	// minAccessKeyLength is the minimum length of a secret that an operator chooses. One signed request lets an
	// eavesdropper test guesses offline.
	minAccessKeyLength = 16
	// publishedExample is the secret that the manuals up to release 0.9.0 print.
	publishedExample = "choose-a-long-random-text"
)

// AccessKeyWeakness says why others could guess or know the secret of an access key, or returns "".
func AccessKeyWeakness(secret string) string {
	switch {
	case len(secret) < minAccessKeyLength:
		return fmt.Sprintf("has fewer than %d characters", minAccessKeyLength)
	case secret == publishedExample:
		return "is the example from an earlier manual"
	}
	return ""
}
