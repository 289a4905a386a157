package doctor

import (
	"fmt"
	"strings"

	"github.com/opencmq/cmq/internal/api/adminapi"
)

// judgeStorageEncryption reports a conversion of the node's files that has not finished, refused keys and damaged headers.
func judgeStorageEncryption(node string, e *adminapi.StorageEncryption) (list []Finding) {
	if e == nil {
		return nil
	}
	if e.RefusedReload != "" {
		list = append(list, Finding{Warning, node, "the node could not start with its changed storage keys: " + e.RefusedReload,
			"The node still has the keys that it read before, perhaps as their last copy.",
			"Do not stop the node. Correct the key file or the key command. " +
				"If a missing key has no copy, add the line '# lost-key: FINGERPRINT' to convert the files to the first key."})
	}
	if e.DamagedHeaders > 0 {
		what := fmt.Sprintf("damaged encryption headers found since the node started: %d", e.DamagedHeaders)
		list = append(list, Finding{Warning, node, what,
			"The disk may be failing, unless a power cut caused the damage. The node repairs a header from its other copy.",
			"Check the disk (dmesg, smartctl). The node's log names the files, and says whether they were repaired."})
	}
	if !e.Converting && e.Problem == "" {
		return list
	}
	f := Finding{Warning, node, fmt.Sprintf("the node is converting its files to the configured encryption; files left: %d, with %d bytes", e.FilesLeft, e.BytesLeft),
		fmt.Sprintf("The node needs these keys until it has finished: %s.", strings.Join(e.Needed, ", ")), "Wait. The node serves clients meanwhile."}
	if e.HasPlaintext {
		f.Means = "Some of the node's files are not encrypted."
	}
	if e.Problem != "" {
		f.What, f.Do = "the node cannot convert its files to the configured encryption: "+e.Problem, "Remove the cause. The node keeps trying."
	}
	return append(list, f)
}

// judgeRestart reports why a node could not start again, except for what judgeStorageEncryption reports.
func judgeRestart(node string, s *adminapi.State) (list []Finding) {
	for _, why := range s.RestartProblems {
		if e := s.StorageEncryption; e != nil && e.RefusedReload != "" && strings.HasSuffix(why, e.RefusedReload) {
			continue
		}
		list = append(list, Finding{Warning, node, "the node could not start again: " + why,
			"The node runs with what it read earlier. After a restart or a crash it would not serve.",
			"Do not stop the node. Repair the file, and confirm that with cmq node can-stop."})
	}
	return list
}

// judgeUnmetEncryption reports the queues and topics that ask for encryption which some nodes do not provide. settings may be nil.
func judgeUnmetEncryption(settings *adminapi.Settings, level Level) []Finding {
	if settings == nil || settings.UnmetEncryption == nil {
		return nil
	}
	u := settings.UnmetEncryption
	names := strings.Join(u.Names, ", ")
	if len(u.Names) < u.Count {
		names = strings.TrimSpace(fmt.Sprintf("%s (%d in all)", names, u.Count))
	}
	what := fmt.Sprintf("the files of %s are not encrypted, but queues or topics ask for encryption: %s", strings.Join(u.Nodes, ", "), names)
	if len(u.Nodes) == 0 {
		what = fmt.Sprintf("the files of %s may not be encrypted (no answer), but queues or topics ask for encryption: %s",
			strings.Join(u.Unknown, ", "), names)
	}
	return []Finding{{level, "cluster", what,
		"SqsManagedSseEnabled and KmsMasterKeyId encrypt nothing by themselves. Anyone who gets such a node's disk can read the messages.",
		"Set storage.key_file or storage.key_command on every node of both sites: docs/operate/encryption.md. Or remove these attributes."}}
}
