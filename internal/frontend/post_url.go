package frontend

// The parts of the paths of package plainpost.
const (
	QueuesPath   = "/queues/"
	TopicsPath   = "/topics/"
	MessagesPath = "/messages"
)

// PostPath returns the path at which a plain POST sends to a queue or publishes to a topic. name is the one that the
// sender's account uses.
func (b *Backend) PostPath(isTopic bool, name string) string {
	if isTopic {
		return TopicsPath + name + MessagesPath
	}
	return QueuesPath + name + MessagesPath
}
