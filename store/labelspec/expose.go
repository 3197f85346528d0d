package labelspec

import (
	"strings"

	"github.com/moby/moby/api/types/network"
)

// Exposes reports whether the label [Expose] has a TCP port. Its value is a list such as "8000,9000-9010/tcp".
func Exposes(labels map[string]string, port uint16) bool {
	for entry := range strings.SplitSeq(labels[Expose], ",") {
		r, err := network.ParsePortRange(entry)
		if err == nil && r.Proto() == network.TCP && r.Start() <= port && port <= r.End() {
			return true
		}
	}
	return false
}
