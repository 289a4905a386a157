package recovery

import (
	"fmt"
	"strings"
	"time"

	"github.com/opencmq/cmq/internal/api"
)

// Text describes the plan for the operator: first the effect on queues and topics, and then the state of each replica set.
func (p *Plan) Text() string {
	var b strings.Builder
	format := "Cluster %q. Surviving nodes: %s. Lost nodes: %s.\n"
	if p.fromCopies {
		format = "Cluster %q. Nodes with a copy: %s. Nodes without a copy: %s.\n"
	}
	fmt.Fprintf(&b, format, p.Cluster, list(p.Survivors), list(p.Lost))
	if len(p.Silent) > 0 {
		fmt.Fprintf(&b, "No answer came from %s within %v. That does not prove that the data is lost: check the machines.\n",
			nodes(p.Silent), probeTimeout)
	}
	p.writeAffected(&b)
	p.writeRelocated(&b)
	if len(p.Credentials) > 0 {
		b.WriteString("\nThese access keys and trust rules are valid after the recovery. " +
			"If you have revoked or blocked any of them, do so again:\n")
		for _, credential := range p.Credentials {
			fmt.Fprintf(&b, "  %s\n", credential)
		}
	}
	if p.fromCopies && p.linked {
		b.WriteString("\nThe cluster is linked with another site, which may have newer messages. After the restore, it serves nothing\n" +
			"until you end the link: see \"One of two sites\" in docs/operate/backup.md.\n")
	}
	b.WriteString("\nDetails by replica set:\n")
	for i := range p.Sets {
		s := &p.Sets[i]
		contents := ""
		if s.ID == api.ControllerSet {
			contents = " (metadata)"
		}
		fmt.Fprintf(&b, "  set %d%s: replicas on %s; surviving: %s", s.ID, contents, nodes(s.Voters), list(s.Left))
		if len(s.Repairing) > 0 {
			fmt.Fprintf(&b, "; emptied or damaged: %s", list(s.Repairing))
		}
		b.WriteString("\n")
		for _, line := range s.details() {
			fmt.Fprintf(&b, "    %s\n", line)
		}
	}
	return b.String()
}

// writeAffected names the queues and topics of every set that has lost its majority, below the effect on them.
func (p *Plan) writeAffected(b *strings.Builder) {
	for i := range p.Sets {
		switch s := &p.Sets[i]; {
		case s.Outcome == Kept:
		case s.ID == api.ControllerSet:
			fmt.Fprintf(b, "\n%s\n", s.effectOnMetadata())
		case len(s.Affected) > 0:
			fmt.Fprintf(b, "\n%s\n", s.effectOnMessages())
			for _, r := range s.Affected {
				fmt.Fprintf(b, "  %s\n", r)
			}
		case !p.hasMetadata:
			fmt.Fprintf(b, "\n%s\n  all queues and topics of replica set %d; to see their names, also pass a data directory that contains set-000\n",
				s.effectOnMessages(), s.ID)
		}
		if c := p.Sets[i].Successor; c != nil && c.Missing > 0 {
			fmt.Fprintf(b, "Replica set %d also loses %d older messages, which are in none of these directories.\n"+
				"If you have another data directory with this set, pass it too. A backup may have them.\n", p.Sets[i].ID, c.Missing)
		}
	}
}

// effectOnMessages returns the heading for the queues and topics of a data set that has lost its majority.
func (s *Set) effectOnMessages() string {
	switch {
	case s.Outcome == Lost:
		return "These queues and topics have lost their messages and are unavailable, because no replica survives:"
	case s.Successor == nil:
		return fmt.Sprintf("These queues and topics may have lost messages, which cannot be checked without the data of %s:", nodes(s.Others))
	case s.Successor.Refused != "":
		return "These queues and topics cannot be recovered yet, because their surviving replica cannot be used (see the details below):"
	case s.Successor.Old:
		return fmt.Sprintf("These queues and topics have only an outdated replica. With it, messages sent after %s are lost,\n"+
			"and messages deleted after that time are delivered again:", s.Successor.lastWrite())
	}
	return fmt.Sprintf("In these queues and topics, messages sent after %s may be missing,\n"+
		"and messages deleted after that time may be delivered again:", s.Successor.lastWrite())
}

// effectOnMetadata describes the effect on the controller's set, if it has lost its majority.
func (s *Set) effectOnMetadata() string {
	const metadata = "The metadata (the definitions of all queues, topics and access keys)"
	switch {
	case s.Outcome == Lost:
		return metadata + " is lost, because no replica survives."
	case s.Successor == nil:
		return fmt.Sprintf("%s cannot be checked without the data of %s.", metadata, nodes(s.Others))
	case s.Successor.Refused != "":
		return metadata + " cannot be recovered yet, because its surviving replica cannot be used."
	case s.Successor.Old:
		return fmt.Sprintf("%s has only an outdated replica, without the changes made after %s.", metadata, s.Successor.lastWrite())
	}
	return fmt.Sprintf("%s may be missing the changes made after %s.", metadata, s.Successor.lastWrite())
}

// lastWrite returns the time of the copy's last entry, or a description of it if the time is unknown.
func (c *Copy) lastWrite() string {
	if c.Time == 0 {
		return fmt.Sprintf("the last write that node %d stored", c.Node)
	}
	return time.UnixMilli(c.Time).UTC().Format(time.RFC3339)
}

// writeRelocated describes the decisions about queues and topics that were moved, split or merged.
func (p *Plan) writeRelocated(b *strings.Builder) {
	for _, v := range p.Relocated {
		fmt.Fprintf(b, "\n%s:\n", resourceName(v.Topic, v.Name, v.Owner))
		for _, line := range v.Done {
			fmt.Fprintf(b, "  %s\n", line)
		}
		for _, line := range v.Unresolved {
			fmt.Fprintf(b, "  Not resolved: %s\n", line)
		}
	}
	if p.Unchecked {
		b.WriteString("\nQueues have moved to or from these replica sets, and these directories do not have the metadata that records where they are now.\n" +
			"Also pass a data directory that contains set-000. Otherwise a queue may be served by two replica sets, or by none.\n")
	}
}

func nodes(ids []api.NodeID) string {
	if len(ids) == 1 {
		return "node " + list(ids)
	}
	return "nodes " + list(ids)
}

func list[ID api.NodeID | api.SetID](ids []ID) string {
	if len(ids) == 0 {
		return "none"
	}
	return api.JoinIDs(ids)
}

// details says what the recovery does with the set, or what the operator must do.
func (s *Set) details() []string {
	switch s.Outcome {
	case Kept:
		return []string{"The set still has a majority of its replicas and is not changed."}
	case Elsewhere:
		return []string{fmt.Sprintf("The set's surviving data is on another machine: also run cmq recover on %s.", nodes(s.Others))}
	case Unclear:
		return []string{fmt.Sprintf("The set has lost its majority, and %s may have a newer replica: copy all surviving data directories to one machine, and pass them all.", nodes(s.Others))}
	case Lost:
		return []string{"These directories have no replica of the set. If you find the data directory of a lost node, or a copy of it, pass that directory too."}
	}
	return s.successorDetails()
}

// successorDetails describes the copy that becomes the set's only voter.
func (s *Set) successorDetails() []string {
	c := s.Successor
	var lines []string
	for _, problem := range c.Problems {
		lines = append(lines, "Damaged: "+problem)
	}
	if c.Refused != "" {
		return append(lines, fmt.Sprintf("The replica on node %d cannot be used: %s", c.Node, c.Refused))
	}
	if c.InDoubt {
		lines = append(lines, fmt.Sprintf("The replica on node %d may be incomplete, because it was damaged or copied from another node. If you have another data directory with this set, pass it too.", c.Node))
	}
	if len(c.lacking) > 0 {
		lines = append(lines, fmt.Sprintf("The replica on node %d lacks %d messages, and gets %d of them from the other directories.",
			c.Node, len(c.lacking), c.Supplied))
	}
	if !c.Old {
		return append(lines, fmt.Sprintf("Node %d has the log up to entry %d, and becomes the only voting member.", c.Node, c.Index))
	}
	lines = append(lines, fmt.Sprintf("The only current replica was on %s. Node %d has an outdated replica, with the log up to entry %d.", nodes(s.Voters), c.Node, c.Index))
	if s.Outcome == Outdated {
		return append(lines, "The outdated replica is used only with --old-replicas.")
	}
	return append(lines, fmt.Sprintf("The set restarts from the outdated replica, and node %d becomes the only voting member.", c.Node))
}
