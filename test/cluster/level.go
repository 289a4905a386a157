package cluster

import (
	"encoding/json"
	"fmt"
	"time"
)

// AwaitNewestLevel waits until the newest format level that the node at this admin URL knows is in force in all sets. A new cluster of one
// node raises its level shortly after it is ready, and refuses the features of that level until then.
func AwaitNewestLevel(admin string, limit time.Duration) error {
	return Eventually(limit, func() error {
		text, err := Get(admin + "/cluster/levels")
		if err != nil {
			return err
		}
		var levels struct {
			Level  int
			Nodes  []struct{ Level int }
			Behind []int
		}
		if err := json.Unmarshal([]byte(text), &levels); err != nil {
			return err
		}
		if len(levels.Nodes) == 0 || levels.Level < levels.Nodes[0].Level || len(levels.Behind) > 0 {
			return fmt.Errorf("the newest level is not in force: %s", text)
		}
		return nil
	})
}
