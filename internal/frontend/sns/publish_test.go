package sns

import ()

// message returns the parameters of Publish for the topic "t".
func message(text string, more ...string) []string {
	return append([]string{"TopicArn", topicT, "Message", text}, more...)
}
