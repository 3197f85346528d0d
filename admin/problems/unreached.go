package problems

import (
	"fmt"
	"strings"
)

// unreached finds nodes that are up while their tasks do not answer this one.
func unreached(f Facts) []Problem {
	if len(f.Machine.Unreached) == 0 {
		return nil
	}
	var nodes []string
	for _, addr := range f.Machine.Unreached {
		nodes = append(nodes, addr.String())
	}
	return []Problem{{
		What: fmt.Sprintf("the tasks on %s do not answer this node, although the managers have them as running", strings.Join(nodes, ", ")),
		Hint: "skep network check ingress  # or another network; see that firewalls pass the data port, UDP 4789 by default",
	}}
}
