package policy

import "regexp"

// AWSActionKey is the condition key for the action of an SQS or SNS request, such as "sqs:TagQueue". It tells apart the
// actions that need the same permission. Requests in other protocols do not have the key.
const AWSActionKey = "cmq:aws_action"

var (
	ownFormat = regexp.MustCompile(`(?i)"\s*version\s*"\s*:\s*"2\.0"|"(name/)?(cmqqueue|cmqtopic|tdmq):`)
	awsFormat = regexp.MustCompile(`Statement|20(08|12)-10-17|arn:aws`)
)

// LooksLikeAWS reports whether a text seems to be or to contain a policy of AWS IAM. The text need not be valid.
func LooksLikeAWS(text string) bool {
	return !ownFormat.MatchString(text) && awsFormat.MatchString(text)
}

func (p *parser) refuseAWS(at int) {
	p.refuse(at, badDocument, "this is the format of AWS IAM; to convert an IAM policy, save it unchanged in a file, "+
		"and run: cmq policy import NAME FILE")
}

func awsActionOf(c *RequestContext) []contextValue {
	if c.AWSAction == "" {
		return nil
	}
	return []contextValue{{text: c.AWSService + ":" + c.AWSAction}}
}
